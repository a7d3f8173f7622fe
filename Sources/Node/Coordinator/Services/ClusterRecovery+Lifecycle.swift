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
        return catalog.keysInOrder.filter(catalog.listsState).map { catalog.lifecycle(of: $0) }
    }

    func changeState(_ request: ChangeKeyState, requestID: RequestID) async throws(ManagementError)
        -> KeyLifecycleInfo
    {
        let scope: KeyScope =
            request.masterKeyOnly == true
            ? .masterKeys : request.action == .undelete || request.action == .purge ? .deletedKeys : .keys
        let before = try await currentNode().catalog
        let key = try before.key(KeySelector(request.key, in: request.partition), among: scope)
        let sideEffect = before.sideEffect(of: request.action, on: key)
        try await submit(
            .transition(
                key.operation, request.action, reason: request.reason ?? "", isForced: request.force == true),
            requestID)
        // Token hosts reread the key policy every 100 ms. A script's next call should find the new state in force.
        try? await Task.sleep(for: .milliseconds(300))
        let catalog = try await currentNode().catalog
        var info = catalog.lifecycle(of: catalog.keys[key.operation] ?? key)
        if key.application == nil, info.state != KeyState.active.rawValue {
            info.warning = ChangeKeyState.unknownCardsWarning
        }
        if let sideEffect { info.warning = "This \(sideEffect)." + (info.warning.map { " " + $0 } ?? "") }
        return info
    }

    func history(ofKey name: KeySelector) async throws(ManagementError) -> SignedKeyHistory {
        let node = try await currentNode()
        let key = try node.catalog.key(name, among: .keys)
        var report = KeyHistoryReport(
            cluster: configuration.cluster,
            issuedAt: Timestamp.text(secondsSince1970: Clock.wallClockSeconds),
            key: node.catalog.lifecycle(of: key),
            events: node.catalog.history(of: key).map(KeyEventInfo.init))
        // For an application key, the proof holds a digest instead.
        report.kcv = key.master?.generated?.proof.knownCheckValue
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        let signer = try await auditKey(of: node)
        guard let text = try? encoder.encode(report),
            let pem = signer.application?.publicAttributes.value(CKA.EC_POINT).flatMap(
                AuditSigner.pem)
        else { throw ManagementError(.internalError, detail: "The report cannot be encoded.") }
        var signed = SignedKeyHistory(
            report: String(decoding: text, as: UTF8.self), signature: "", signer: pem)
        guard let signature = await sign(signed.message, with: signer) else {
            throw ManagementError(
                .notReady, detail: "No HSM that holds the audit key is available to sign the report.")
        }
        signed.signature = Hex.encode(signature)
        return signed
    }
}

extension Catalog {
    func lifecycle(of key: ManagedKey) -> KeyLifecycleInfo {
        var info = KeyLifecycleInfo(key, in: self)
        info.partition = partitions.name(of: key.partition)
        return info
    }
}

extension KeyEventInfo {
    fileprivate init(_ event: KeyEvent) {
        self.init(event: event.kind.rawValue, subject: event.subject)
        serialNumber = event.serialNumber
        count = event.count
        lastAt = event.lastAt.map { Timestamp.text(secondsSince1970: $0) }
        at = event.cause.map { Timestamp.text(secondsSince1970: $0.at) }
        (actor, approvedBy, reason) = (event.cause?.actor, event.cause?.approvers, event.cause?.reason)
    }
}

extension Catalog {
    func listsState(of key: ManagedKey) -> Bool {
        key.state == .usable || key.isQuarantined
            || key.isDestroyed && (key.application == nil || !unconfirmedHolders(of: key).isEmpty)
    }
}
