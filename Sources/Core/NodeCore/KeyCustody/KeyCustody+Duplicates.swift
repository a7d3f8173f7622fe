// Importing an old master key again would make it the active one. The check values usually reveal that before the
// import begins. They are compared again when the new key is on its first HSM, because imports can overlap. If one of
// two keys has none, the new key is given the challenge of the old one, and the probes are compared.

import ClusterModel
import KeyCatalog

/// An imported key whose proof is not recorded until it has been compared with other master keys.
struct ImportComparison: Sendable {
    var operation: OperationID
    var attempt: ManagedKey.Attempt
    var proof: KeyProof
    /// The first is being compared.
    var others: [OperationID] = []
}

extension KeyCustody {
    /// Each comparison takes several HSM requests, and the import has a deadline.
    private static let comparisonLimit: Int = 8

    /// Records the proof of a new key, or fails the key if it is an imported master key that the cluster has already.
    mutating func recordUnlessDuplicate(
        _ operation: OperationID, _ attempt: ManagedKey.Attempt, _ proof: KeyProof
    ) {
        var comparison: ImportComparison = ImportComparison(
            operation: operation, attempt: attempt, proof: proof)
        guard let key = catalog.keys[operation]?.master, key.adopted == nil,
            let imported = key.importedCheckValue
        else { return compareNext(comparison) }
        // Front ends that import the same key under the same label have been told that the label is taken.
        let masterKeys: [ManagedKey] = catalog.masterKeysInOrder.filter { $0.label != key.label }
        let originals: [MasterKey] = masterKeys.possibleOriginals(of: key.algorithm, requestID: key.requestID)
        let objection: String? =
            masterKeys.objection(
                toImporting: key.algorithm, checkValue: proof.keyCheckValue, requestID: key.requestID)
            ?? originals.first { other in
                self.proof(of: other.operation).map {
                    $0.keyCheckValue == proof.keyCheckValue || other.importedCheckValue == imported
                } == true
            }.map { ImportObjection.duplicate(of: $0.record) }
        if let objection { return reject(operation, objection) }
        works[operation]?.importedProof = proof
        let undecided: [MasterKey] = originals.filter { other in
            guard let known = self.proof(of: other.operation) else { return false }
            return (known.knownCheckValue == nil || proof.knownCheckValue == nil)
                && !(KeyProof.isSubstitute(imported) && KeyProof.isSubstitute(other.importedCheckValue ?? ""))
        }
        func priority(_ key: MasterKey) -> (Int, UInt64) {
            (key.lifecycle?.state == .compromised ? 1 : 0, key.order)
        }
        comparison.others = undecided.sorted { priority($0) > priority($1) }.prefix(Self.comparisonLimit)
            .map(\.operation)
        compareNext(comparison)
    }

    mutating func comparisonAnswered(
        _ comparison: ImportComparison, _ result: Result<EndpointReply, EndpointFailure>
    ) {
        var rest: ImportComparison = comparison
        let (operation, other): (OperationID, ManagedKey?) = (
            rest.operation, catalog.keys[rest.others.removeFirst()]
        )
        switch result {
        case .success(let reply):
            guard let other, let probe = reply.keyProof?.probe, probe == proof(of: other.operation)?.probe
            else {
                return compareNext(rest)
            }
            reject(operation, ImportObjection.duplicate(of: other))
        case .failure(let failure): attemptFailed(operation, rest.attempt.endpoint, failure)
        }
    }

    /// The objection to an import into the software key store. Without one, the import counts until it is applied.
    mutating func claimSealedImport(_ request: ClientRequest.SealKey) -> String? {
        guard request.isImported, catalog.key(ofRequest: request.requestID) == nil else { return nil }
        let checkValue: String = request.proof.keyCheckValue
        if let objection = catalog.masterKeysInOrder.objection(
            toImporting: request.algorithm, checkValue: checkValue, requestID: request.requestID)
        {
            return objection
        }
        sealedImports = sealedImports.filter { moment.now - $0.value.at < settings.requestDeadline }
        guard
            !sealedImports.contains(where: {
                $0.key != request.requestID && $0.value.checkValue == checkValue
            })
        else { return "Another request is importing this key" }
        sealedImports[request.requestID] = (checkValue, moment.now)
        return nil
    }

    /// Of two overlapping imports, the one that is proved first counts, although its proof may not be committed yet.
    private func proof(of operation: OperationID) -> KeyProof? {
        catalog.keys[operation]?.generated?.proof ?? works[operation]?.importedProof
    }

    private mutating func reject(_ operation: OperationID, _ objection: String) {
        works[operation]?.importedProof = nil
        recordGenerated(operation, .failKey(operation, reason: objection))
    }

    private mutating func compareNext(_ comparison: ImportComparison) {
        let (operation, attempt): (OperationID, ManagedKey.Attempt) = (
            comparison.operation, comparison.attempt
        )
        guard let other = comparison.others.first, let key = catalog.keys[operation] else {
            return recordGenerated(
                operation,
                .recordGenerated(
                    operation, identity: attempt.identity, endpoint: attempt.endpoint,
                    proof: comparison.proof,
                    at: moment.wallClock))
        }
        call(
            attempt.endpoint,
            .verify(key.specification(attempt.identity).reference, challenge: other.challenge),
            for: .compareImported(comparison))
    }
}
