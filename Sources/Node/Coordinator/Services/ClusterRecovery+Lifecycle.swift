import ClusterModel
import Foundation
import KeyCatalog
import ManagementModel
import NodeCore

// Key states and signed key histories.

extension ClusterRecovery {
    /// Purged application keys accumulate without limit, so only those with an unconfirmed destruction are listed.
    func keyStates() async throws(ManagementError) -> [KeyLifecycleInfo] {
        let catalog = try await currentNode().catalog
        return catalog.keysInOrder.filter { key in
            key.state == .usable || key.isQuarantined
                || key.isDestroyed && (key.application == nil || !catalog.unconfirmedHolders(of: key).isEmpty)
        }.map { KeyLifecycleInfo($0, in: catalog) }
    }

    func changeState(_ request: ChangeKeyState, requestID: RequestID) async throws(ManagementError)
        -> KeyLifecycleInfo
    {
        let wantsDeleted = request.action == .undelete || request.action == .purge
        let before = try await currentNode().catalog
        let key = try Self.key(named: request.key, in: before, prefersDeleted: wantsDeleted)
        try await submit(
            .transition(
                key.operation, request.action, reason: request.reason ?? "", isForced: request.force == true),
            requestID)
        // Token hosts reread the key policy every 100 ms. A script's next call should find the new state in force.
        try? await Task.sleep(for: .milliseconds(300))
        let catalog = try await currentNode().catalog
        var info = KeyLifecycleInfo(catalog.keys[key.operation] ?? key, in: catalog)
        if key.application == nil, info.state != KeyState.active.rawValue {
            info.warning = ChangeKeyState.unknownCardsWarning
        }
        return info
    }

    private static func key(named name: String, in catalog: Catalog, prefersDeleted: Bool = false)
        throws(ManagementError) -> ManagedKey
    {
        let (number, operation) = (UInt64(name), OperationID(name))
        let named = catalog.keysInOrder.filter { key in
            (key.state == .usable || key.isDestroyed || key.isQuarantined)
                && (key.number == number || key.operation == operation || key.displayName == name)
        }
        let preferred = named.filter { $0.state == .usable && $0.isDeleted == prefersDeleted }
        let matches = preferred.isEmpty ? named : preferred
        guard let key = matches.first else {
            throw ManagementError(
                .keyUnknown, detail: "No key has the label or number '\(name.quotable)'.",
                whatToDo: "See 'hsmcluster keys states'.")
        }
        guard matches.count == 1 else {
            throw ManagementError(
                .keyAmbiguous, detail: "\(matches.count) keys are named '\(name.quotable)'.",
                whatToDo: "Use a key number: \(Catalog.summary(matches.map { "\($0.number)" })).")
        }
        return key
    }

    func history(ofKey name: String) async throws(ManagementError) -> SignedKeyHistory {
        let node = try await currentNode()
        let key = try Self.key(named: name, in: node.catalog)
        var report = KeyHistoryReport(
            cluster: configuration.cluster,
            issuedAt: Timestamp.text(secondsSince1970: Clock.wallClockSeconds),
            key: KeyLifecycleInfo(key, in: node.catalog),
            events: node.catalog.history(of: key).map(KeyEventInfo.init))
        report.kcv = key.generated?.proof.keyCheckValue
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        let signer = try await auditKey(of: node)
        guard let text = try? encoder.encode(report),
            let pem = signer.application?.publicAttributes.value(CKA.EC_POINT).flatMap(
                AuditSigner.pem)
        else { throw ManagementError(.internalError, detail: "The report cannot be encoded.") }
        var signed = SignedKeyHistory(
            report: String(decoding: text, as: UTF8.self), signature: "", signer: pem)
        guard let signature = await sign(signed.message, with: signer, node) else {
            throw ManagementError(
                .notReady, detail: "No HSM that holds the audit key is available to sign the report.")
        }
        signed.signature = Hex.encode(signature)
        return signed
    }
}

extension KeyEventInfo {
    fileprivate init(_ event: KeyEvent) {
        self.init(event: event.kind.rawValue, subject: event.subject)
        serialNumber = event.serialNumber
        at = event.cause.map { Timestamp.text(secondsSince1970: $0.at) }
        (actor, approvedBy, reason) = (event.cause?.actor, event.cause?.approvers, event.cause?.reason)
    }
}
