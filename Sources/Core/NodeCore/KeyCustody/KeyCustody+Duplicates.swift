// Importing an old master key again would make it the active one. The check values usually reveal that before the
// import begins. If one of the two keys has none, the new key is given the challenge of the old one on its first HSM,
// and the probes are compared.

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
        let masterKeys: [ManagedKey] = catalog.masterKeysInOrder
        if KeyProof.isSubstitute(imported), let checkValue = proof.knownCheckValue,
            let objection = masterKeys.objection(
                toImporting: key.algorithm, checkValue: checkValue, requestID: key.requestID)
        {
            return recordGenerated(operation, .failKey(operation, reason: objection))
        }
        let undecided: [MasterKey] = masterKeys.possibleOriginals(of: key.algorithm, requestID: key.requestID)
            .filter { other in
                guard let known = other.generated?.proof else { return false }
                return (known.knownCheckValue == nil || proof.knownCheckValue == nil)
                    && !(KeyProof.isSubstitute(imported)
                        && KeyProof.isSubstitute(other.importedCheckValue ?? ""))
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
            guard let other, let probe = reply.keyProof?.probe, probe == other.generated?.proof.probe else {
                return compareNext(rest)
            }
            recordGenerated(operation, .failKey(operation, reason: ImportObjection.duplicate(of: other)))
        case .failure(let failure): attemptFailed(operation, rest.attempt.endpoint, failure)
        }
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
