// The machine's two sides: events go in, effects come out (the shape is that of etcd-io/raft's Ready, with
// the rule "durable before sent" made a type). Whatever may leave only after something is durable sits inside
// the batch that must become durable; everything else may leave at once.

import ClusterModel
@_exported import LogModel

/// A write, with the Raft messages that wait for it.
package typealias PersistBatch = LogWrite<Envelope>

/// A snapshot that the leader's shell shall bring to a follower: first the data, then `request` as a message.
/// It answers with `Event.snapshotSendFinished` or `snapshotSendFailed`.
package struct SnapshotTransfer: Hashable, Sendable {
    package var to: NodeID
    /// The message to deliver after the data. A newer snapshot may be sent instead, with its own metadata.
    package var request: SnapshotRequest
}

extension Consensus {
    /// Something that happened outside the machine.
    package enum Event: Sendable {
        /// One tick of time has passed.
        case tick
        /// A message came from an authenticated peer.
        case received(Message, from: NodeID)
        /// Someone wants a command in the log. The token comes back in `Effects.proposals`.
        case proposed([UInt8], token: UInt64)
        /// Someone wants a linearizable read. The token comes back in `Effects.reads`.
        case readRequested(token: UInt64)
        /// All batches up to this token are durable.
        case persisted(through: PersistToken)
        /// Asks every follower for a new response; see `hasAnsweredPoll`. Ignored unless this node leads.
        case pollRequested
        /// An operator wants another voter to lead. Ignored unless this node leads and the target votes.
        case transferRequested(to: NodeID)
        /// Someone wants this configuration in the log. The token comes back in `Effects.proposals`.
        case configurationProposed(VoterConfiguration, token: UInt64)
        /// The shell has stored a snapshot of the applied state; entries up to it may be forgotten.
        case snapshotTaken(SnapshotMetadata)
        /// The snapshot of `Effects.installSnapshot` is durably in place of state and log.
        case snapshotInstalled(SnapshotMetadata)
        /// The snapshot of `Effects.installSnapshot` could not be installed; state and log are untouched.
        case snapshotInstallFailed(SnapshotMetadata)
        /// A snapshot and its request have been delivered to the follower.
        case snapshotSendFinished(to: NodeID)
        /// A snapshot could not be delivered; the machine will ask again.
        case snapshotSendFailed(to: NodeID)
        /// The link to a peer has broken or is a new one: what answers next may be another life of it.
        case linkChanged(NodeID, isUp: Bool)
        /// The disk has no room, or has room again.
        case storageImpeded(Bool)
        /// To a node whose state is `Rejoin.demotion`: a leader says that it has committed a configuration, at or
        /// before the index, in which this node does not vote. Must be an answer to a question of this life.
        case demoted(by: NodeID, term: Term, index: LogIndex)
        /// To a node that `founding` keeps back: a founder, whose term this is, has nothing in its log. Must be an
        /// answer to a question of this life.
        case emptyLogHeard(of: NodeID, term: Term)
    }

    /// What the shell shall do. Steps append, so several steps may share one value; carry out and clear it.
    package struct Effects: Sendable {
        /// Writes, in order. Their messages wait for them.
        package var persist: [PersistBatch] = []
        /// Messages that may leave at once, even before the writes of the same step are durable.
        package var send: [Envelope] = []
        /// Entries to apply, in order; each appears once in a process life, and only when it is durable here.
        package var committed: [LogEntry] = []
        /// Answers to read requests.
        package var reads: [(token: UInt64, outcome: ReadOutcome)] = []
        /// Answers to proposals.
        package var proposals: [(token: UInt64, outcome: ProposalOutcome)] = []
        /// The node's role, when it has changed.
        package var roleChange: RoleChange?
        /// Snapshots to bring to followers.
        package var snapshotNeeded: [SnapshotTransfer] = []
        /// A received snapshot to install after all earlier batches: it replaces the state machine's state
        /// and the *whole* stored log. Answer with `Event.snapshotInstalled` or `snapshotInstallFailed`.
        package var installSnapshot: SnapshotMetadata?

        /// No effects.
        package init() {}
        /// Whether there is nothing to do.
        package var isEmpty: Bool {
            persist.isEmpty && send.isEmpty && committed.isEmpty && reads.isEmpty && proposals.isEmpty
                && roleChange == nil && snapshotNeeded.isEmpty && installSnapshot == nil
        }
    }
}
