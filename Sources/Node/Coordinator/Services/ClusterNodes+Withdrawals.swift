import ClusterModel
import ManagementModel
import NodeCore

// Every change through the API ends here, so no operation has to declare that it withdraws access. A repeated request,
// which changes nothing, also learns which nodes have still not confirmed.

extension ClusterNodes: AccessEnforcement {
    /// By then, a connected node that is behind has stopped serving, and providers avoid one that is cut off.
    private static let confirmationLimit = WithdrawalTracker.patience + .seconds(1)
    private static let pollInterval = Duration.milliseconds(10)

    func admit(_ operation: OperationInfo) throws(ManagementError) {
        // Operators need the status to find out why a node does not serve.
        let isDiagnostic = operation.options.contains(.local) && operation.id != API.getBackup.info.id
        guard !isDiagnostic, operation.permission != .everybody, let outage = loop.serviceGuard.outage else {
            return
        }
        // Backups and stale reads need no leader, and the caller may have been revoked since the removal.
        if outage == .removed, operation.method == .get {
            throw ManagementError(ClientRefusal.nodeRemoved, requestID: nil)
        }
        // A node that is behind would authenticate a revoked caller and forward its request to the leader.
        guard outage == .behind || operation.options.contains(.cryptographic) else { return }
        throw ManagementError(
            .notReady, detail: "This node serves no requests: \(outage.description(of: configuration.node)).")
    }

    func unconfirmedNodes(after writes: RequestWrites.Summary, within limit: Duration) async -> [NodeID] {
        let end = Clock.moment.now + min(limit, Self.confirmationLimit)
        let committed = await commitIndex(by: end)
        // Fixed once it is known, so that later withdrawals do not prolong the wait.
        var target: (index: UInt64, isOld: Bool)?
        while true {
            if target == nil {
                target = await onLoop { loop in
                    let node = loop.snapshot
                    // A removed node hears no more confirmations, and can only wait for its own.
                    if node.isRemoved { return (0, false) }
                    guard let committed, node.knowsWithdrawals(through: committed) else { return nil }
                    return (node.withdrawals.latest, node.withdrawals.due == node.withdrawals.latest)
                }
            }
            let nodes: [NodeID] = await onLoop { [index = target?.index] loop in
                let node = loop.snapshot
                let removed = [writes.removedNode].compactMap(\.self).filter { !node.hasStopped($0) }
                return Set(node.members(notEnforcing: index ?? .max) + removed).sorted()
            }
            if nodes.isEmpty || target?.isOld == true || Clock.moment.now >= end { return nodes }
            guard (try? await Task.sleep(for: Self.pollInterval)) != nil else { return nodes }
        }
    }

    /// An index at or after the request's entries; nil if no quorum has confirmed one in time.
    private func commitIndex(by end: Instant) async -> LogIndex? {
        await withTaskGroup(of: LogIndex?.self) { group in
            group.addTask { try? await readBarrier() }
            group.addTask {
                try? await Task.sleep(for: end - Clock.moment.now)
                return nil
            }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
    }
}
