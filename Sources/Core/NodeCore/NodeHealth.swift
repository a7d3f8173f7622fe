import ClusterModel

// Whether a node can do its job. Leadership, readiness, the provider's routing and the status all follow this state.

/// A node with several problems has the first one of this list. The raw values appear in peer messages and in the API.
package enum NodeHealth: String, Sendable {
    /// The cluster was recovered without this node's state.
    case obsolete
    /// The node has stopped after a storage error, or is shutting down.
    case halted
    case removed
    case diskFull = "disk full"
    /// A write to the log has not completed for `NodeSettings.diskPatience`.
    case diskStalled = "disk stalled"
    /// The node has no leader, and it is too late for an ordinary election.
    case noQuorum = "no quorum"
    /// The node lacks entries that a peer applied `NodeSettings.lagPatience` ago.
    case lagging
    case healthy

    /// Whether the node cannot store log entries, and therefore must not lead.
    package var isStorageImpeded: Bool { self == .diskFull || self == .diskStalled }
}

/// The measurements behind `NodeHealth`.
///
/// Time is counted in ticks, so that a pause of the process is not blamed on the disk or on the peers.
struct HealthMonitor: Sendable {
    private struct Goal {
        var index: UInt64
        var since: Duration
    }

    private static let goalLimit = 16

    private var now = Duration.zero
    /// The newest write that is not durable yet, and when the disk last made progress.
    private var pendingWrite: (token: UInt64, since: Duration)?
    private var heardAt: [NodeID: Duration] = [:]
    private var leaderAt = Duration.zero
    /// Indexes that peers have applied and this node has not, in ascending order.
    private var goals: [Goal] = []
    private(set) var isDiskFull = false

    mutating func tick(_ length: Duration, hasLeader: Bool, applied: UInt64) {
        now += length
        if hasLeader { leaderAt = now }
        if !goals.isEmpty { goals.removeAll { $0.index <= applied } }
    }

    mutating func writeBegan(_ token: UInt64) { pendingWrite = (token, pendingWrite?.since ?? now) }

    mutating func writeCompleted(_ token: UInt64) {
        pendingWrite = pendingWrite.flatMap { token < $0.token ? ($0.token, now) : nil }
    }

    mutating func setDiskFull(_ isFull: Bool) {
        isDiskFull = isFull
        // The time that a write waited for space says nothing about the disk's speed.
        pendingWrite?.since = now
    }

    mutating func heard(_ peer: NodeID) { heardAt[peer] = now }

    mutating func peerApplied(_ index: UInt64) {
        guard index > goals.last?.index ?? 0 else { return }
        if goals.count == Self.goalLimit { goals.removeLast() }
        goals.append(Goal(index: index, since: now))
    }

    var writeDelay: Duration { pendingWrite.map { now - $0.since } ?? .zero }
    var timeWithoutLeader: Duration { now - leaderAt }
    func silence(of peer: NodeID) -> Duration { now - (heardAt[peer] ?? .zero) }
    func lag(applied: UInt64) -> Duration {
        goals.first { $0.index > applied }.map { now - $0.since } ?? .zero
    }
}
