import ClusterModel
import KeyCatalog
import LogModel

// The interface between a node and the engine that orders its changes. An engine performs no I/O. It is responsible for
// bootstrap, leader election and transfer, replication, snapshots, and the return of a node that has lost its disk.

/// A replicated log. Every engine guarantees the following:
///
/// - All nodes see the same entries in the same order, each after it is durable on the node itself.
/// - A proposal is reported as `proposed` before its entry is reported as `committed`.
/// - Terms increase. Each has at most one leader, which commits an entry without being asked.
/// - The index of a confirmed read includes everything that any node had seen before the read was requested.
package protocol ReplicatedLog: Sendable {
    /// Handles a request. Writes, messages and notices go to `effects`; the node then calls `nextEvents`.
    mutating func take(_ request: LogRequest, at moment: Moment, into effects: inout NodeEffects)
    /// Returns what the node must handle before it calls again, or nothing if there is no more.
    /// - Parameter catalog: the result of the entries up to `appliedIndex`, for snapshots.
    mutating func nextEvents(
        catalog: Catalog, appliedIndex: LogIndex, at moment: Moment, into effects: inout NodeEffects
    ) -> [LogEvent]
    /// Returns up to where the local log is to be compacted, if that is due. `snapshotTaken` follows.
    mutating func beginCompaction() -> SnapshotMetadata?

    /// The local log as another engine would continue it. Nil while the disk is in an intermediate state.
    func storedState(appliedIndex: LogIndex) -> RecoveredState?

    var role: LogRole { get }
    var term: Term { get }
    /// The leader as far as this node knows. Only a confirmed read proves it.
    var leader: NodeID? { get }
    var commitIndex: LogIndex { get }
    var lastIndex: LogIndex { get }
    /// The latest membership in the log, committed or not.
    var configuration: VoterConfiguration { get }
    var configurationIndex: LogIndex { get }
    /// On the leader, the other members in ascending order.
    var peers: [PeerStatus] { get }
    /// On the leader, the target of a transfer in progress.
    var transferTarget: NodeID? { get }
    /// Whether the local disk is full or stalled.
    var isImpeded: Bool { get }
    var condition: LogCondition { get }
    /// Whether this node can confirm a read although it does not lead.
    var confirmsReadsAsFollower: Bool { get }
    /// How much longer than `NodeSettings.leaderPatience` it can take to replace a leader.
    var electionDelay: Duration { get }

    /// How many of so many voters must be running for changes to be possible.
    func quorum(of voters: Int) -> Int
    /// Whether a follower has responded recently enough to be counted.
    func isResponsive(_ peer: PeerStatus) -> Bool
    /// Whether a follower has responded to the latest `poll`. Always true if a quorum needs no follower.
    func hasAnsweredPoll(_ peer: NodeID) -> Bool
    /// Nil if the entry is not in memory.
    func entry(at index: LogIndex) -> LogEntry?
    /// Nil if unknown. Always known for the last entry reported.
    func term(at index: LogIndex) -> Term?
}

/// What keeps a node from full participation. Normally all fields are nil.
package struct LogCondition: Hashable, Sendable {
    /// The initial members that must still confirm that the cluster is new.
    package var bootstrapAwaits: [NodeID]?
    /// The progress of a node that has lost its votes.
    package var rejoin: Rejoin?
    /// Where the local log ended before it was damaged.
    package var lostEnd: LogPosition?
    /// Why an external engine cannot be used. Requests then fail at once.
    package var outage: String?

    package init(bootstrapAwaits: [NodeID]? = nil, rejoin: Rejoin? = nil, lostEnd: LogPosition? = nil) {
        self.bootstrapAwaits = bootstrapAwaits
        self.rejoin = rejoin
        self.lostEnd = lostEnd
    }
}

/// A call from an engine to an external service. The node passes calls and results on without inspecting them.
package protocol LogCall: Sendable {}
package protocol LogCallResult: Sendable {}

/// Input to an engine.
package enum LogRequest: Sendable {
    /// Append a command.
    case propose([UInt8], token: UInt64)
    /// Change the members. One voter changes at a time.
    case proposeMembers(VoterConfiguration, token: UInt64)
    /// Obtain the index for a linearizable read. On the leader, this verifies that it still leads.
    case confirmRead(token: UInt64)
    /// Ask every follower for a new response.
    case poll
    case transferLeadership(to: NodeID)
    /// The response to `memberLostState`, once the member is confirmed to be no voter.
    case readmit(NodeID, incarnation: UInt64)
    /// Advances election timers. A removed node does not send it.
    case tick
    /// Advances retries, once per tick.
    case maintain(isRemoved: Bool)
    case received(PeerMessage, from: NodeID)
    case linkChanged(NodeID, isUp: Bool)
    case persisted(PersistToken)
    case snapshotTaken(SnapshotMetadata)
    case snapshotInstalled(SnapshotMetadata)
    case storageImpeded(Bool)
    case completed(any LogCallResult)
    /// Another engine takes over.
    case stop
}

/// Output of an engine. A response carries the token of its request.
package enum LogEvent: Sendable {
    /// A proposal takes effect if an entry with the same index and term is committed.
    case proposed(ProposalOutcome, token: UInt64)
    case committed(LogEntry)
    /// The index that the catalog must reach before the read is served.
    case confirmed(ReadOutcome, token: UInt64)
    /// The pending proposals of a former leader may or may not be committed.
    case roleChanged(RoleChange)
    /// A snapshot has replaced all entries up to its index.
    indirect case restored(Catalog, SnapshotMetadata)
    /// A member must be demoted before it can follow again.
    case memberLostState(NodeID, incarnation: UInt64)
    /// A learner can become a voter again, if it was one.
    case memberCaughtUp(NodeID)
}
