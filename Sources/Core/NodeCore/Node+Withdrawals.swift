import ClusterModel

// Connects `WithdrawalTracker` to the log, the peers and the runtime, which alone knows what token hosts enforce.

extension Node {
    /// The members that are not known to enforce the withdrawal at this index.
    package func members(notEnforcing index: UInt64) -> [NodeID] {
        log.configuration.members.filter { withdrawals.confirmations[$0] ?? 0 < index }.sorted()
    }

    /// The index up to which all members enforce the withdrawals.
    package var enforcedByAll: UInt64 {
        log.configuration.members.map { withdrawals.confirmations[$0] ?? 0 }.min() ?? 0
    }

    /// Whether `withdrawals.latest` takes all entries up to this index into account.
    package func knowsWithdrawals(through index: LogIndex) -> Bool {
        appliedIndex >= index
            || routeReports.received.values.contains {
                $0.withdrawals != nil && $0.appliedIndex ?? 0 >= index.rawValue
            }
    }

    /// Whether a removed node has confirmed that it serves nothing.
    package func hasStopped(_ node: NodeID) -> Bool {
        node == settings.id
            ? hasStoppedServing == true : routeReports.received[node]?.withdrawals?.hasStopped == true
    }

    /// Restores what the previous run has saved, unless it belongs to another lineage.
    package mutating func restoreWithdrawals(lineage saved: UInt64, due: UInt64, enforcedByAll: UInt64) {
        guard lineage ?? saved == saved else { return }
        withdrawals = WithdrawalTracker(lineage: saved, due: due)
        for member in topologyMembers { withdrawals.confirm(enforcedByAll, by: member) }
    }

    /// Records that this node and its token hosts enforce all withdrawals up to an index, and tells the peers.
    package mutating func confirmWithdrawals(through index: UInt64, hasStopped: Bool) {
        guard index > withdrawals.confirmations[settings.id] ?? 0 || hasStopped != hasStoppedServing else {
            return
        }
        withdrawals.confirm(index, by: settings.id)
        hasStoppedServing = hasStopped
        routeReports.due = nil
    }

    /// Call if a quorum has confirmed a commit index below a withdrawal that was known before.
    package mutating func forgetWithdrawals(after index: LogIndex) {
        withdrawals.truncate(after: max(index, appliedIndex).rawValue)
    }

    /// Call after `appliedIndex` has advanced to a withdrawal.
    mutating func noteWithdrawal() {
        followLineage()
        withdrawals.note(appliedIndex.rawValue, appliedIndex: appliedIndex.rawValue)
        if hasStoppedServing != nil { routeReports.due = nil }
    }

    mutating func checkWithdrawals() {
        followLineage()
        withdrawals.tick(settings.tick, appliedIndex: appliedIndex.rawValue)
    }

    var withdrawalReport: WithdrawalReport? {
        guard let hasStoppedServing else { return nil }
        let confirmations = topologyMembers.compactMap { node in
            withdrawals.confirmations[node].map { WithdrawalReport.Confirmation(node: node, index: $0) }
        }
        return WithdrawalReport(
            lineage: withdrawals.lineage, applied: withdrawals.applied, confirmations: confirmations,
            hasStopped: hasStoppedServing)
    }

    mutating func take(_ report: WithdrawalReport, from peer: NodeID) {
        followLineage()
        guard report.lineage == withdrawals.lineage, !isFormer(peer) else { return }
        withdrawals.note(report.applied, appliedIndex: appliedIndex.rawValue)
        let members = topologyMembers
        for confirmation in report.confirmations where members.contains(confirmation.node) {
            withdrawals.confirm(confirmation.index, by: confirmation.node)
        }
    }

    private mutating func followLineage() {
        guard let lineage, lineage != withdrawals.lineage else { return }
        withdrawals = WithdrawalTracker(lineage: lineage)
    }
}
