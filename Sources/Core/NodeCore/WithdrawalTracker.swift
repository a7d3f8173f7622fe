import ClusterModel

// A withdrawal is a log entry that takes access away (`AccessBaseline`), and is identified by its index. Nodes tell
// each other about withdrawals and confirmations outside the log, so this also works for a node that cannot store
// entries, and does not depend on the leader.

/// The part of a `RouteReport` that concerns withdrawals.
struct WithdrawalReport: Hashable, Sendable, Codable {
    struct Confirmation: Hashable, Sendable, Codable {
        var node: NodeID
        var index: UInt64
    }

    var lineage: UInt64
    /// The last withdrawal that the sender has applied.
    var applied: UInt64
    /// Includes those of other nodes, which the receiver may be unable to reach.
    var confirmations: [Confirmation]
    /// The sender knows that it was removed, and its token hosts have stopped serving.
    var hasStopped: Bool
}

/// What a node knows about withdrawals. Time is counted in ticks, like that of `HealthMonitor`.
package struct WithdrawalTracker: Sendable {
    /// How long a node may take to enforce a withdrawal. Until then, its delay is ordinary replication lag.
    package static let patience = Duration.seconds(2)

    /// The indexes below belong to this lineage.
    package private(set) var lineage: UInt64 = 0
    /// The last withdrawal that this node or a peer has applied.
    package private(set) var latest: UInt64 = 0
    /// The last withdrawal that is known to be in this node's catalog.
    package private(set) var applied: UInt64 = 0
    /// The last withdrawal that has been known for `patience`. A node that does not enforce it must not serve.
    package private(set) var due: UInt64 = 0
    /// For each node, the index up to which it enforces all withdrawals.
    private(set) var confirmations: [NodeID: UInt64] = [:]
    /// At most one for each tick of `patience`.
    private var pending: [(index: UInt64, since: Duration)] = []
    private var now = Duration.zero

    init(lineage: UInt64 = 0) { self.lineage = lineage }

    /// Continues with what an earlier run knew.
    init(lineage: UInt64, due: UInt64) { (self.lineage, self.due, latest) = (lineage, due, due) }

    mutating func note(_ index: UInt64, appliedIndex: UInt64) {
        latest = max(latest, index)
        if index <= appliedIndex { applied = max(applied, index) }
    }

    mutating func confirm(_ index: UInt64, by node: NodeID) {
        confirmations[node] = max(index, confirmations[node] ?? 0)
    }

    mutating func tick(_ length: Duration, appliedIndex: UInt64) {
        now += length
        if latest > pending.last?.index ?? due { pending.append((latest, now)) }
        while let first = pending.first, now - first.since >= Self.patience {
            due = pending.removeFirst().index
        }
        // A snapshot does not say which withdrawals it contains.
        note(due, appliedIndex: appliedIndex)
        note(latest, appliedIndex: appliedIndex)
    }

    /// Forgets entries that the cluster has lost, which no node could ever enforce.
    mutating func truncate(after index: UInt64) {
        (latest, applied, due) = (min(latest, index), min(applied, index), min(due, index))
        pending.removeAll { $0.index > index }
        confirmations = confirmations.filter { $0.value <= index }
    }
}
