import ClusterModel

// What an engine reports about proposals, reads, leadership and followers.

/// What became of a read request.
package enum ReadOutcome: Hashable, Sendable {
    /// Leadership is confirmed: a state machine that has applied up to the index serves a linearizable read.
    case ready(LogIndex)
    /// This node does not lead, or ceased to before it could confirm. Ask the other node, if one is known.
    case notLeader(leader: NodeID?)
    /// More reads wait than the engine allows; try again later.
    case tooManyPending
}

/// What became of a proposal.
package enum ProposalOutcome: Hashable, Sendable {
    /// The proposal has a place in this leader's log. It is accepted once an entry with this index *and*
    /// term is committed; if another term's entry is committed there, it is lost.
    case appended(index: LogIndex, term: Term)
    /// The proposal was not appended, so it will never take effect.
    case rejected(ProposalRejection)
}

/// Why a proposal was not appended.
package enum ProposalRejection: Error, Hashable, Sendable {
    /// This node does not lead; ask the other node, if one is known.
    case notLeader(leader: NodeID?)
    /// Leadership is being handed over (by request, or since this leader has been removed): try again
    /// shortly.
    case transferInProgress
    /// This leader's disk has no room.
    case storageFull
    /// Too many bytes are in flight: try again when some are committed.
    case tooManyUncommitted
    /// The command exceeds the engine's size limit.
    case commandTooLarge(limit: Int)
    /// An earlier change of configuration is not committed yet: try again when it is.
    case configurationChangeInProgress
    /// This leader has committed nothing in its term yet, and may not change the configuration before that.
    case currentTermNotCommitted
    /// The configuration has no voter, or differs from the present one by more than one voter.
    case configurationInvalid
}

/// A change of what the node is, what term it is in, or whom it follows.
package struct RoleChange: Hashable, Sendable {
    /// What the node is now.
    package var role: LogRole
    package var term: Term
    /// The leader it knows; itself when it leads.
    package var leader: NodeID?

    package init(role: LogRole, term: Term, leader: NodeID?) {
        self.role = role
        self.term = term
        self.leader = leader
    }
}

/// A node's part in leader election.
package enum LogRole: String, Hashable, Sendable, Codable {
    case follower
    /// Asks for pre-votes.
    case preCandidate
    /// Asks for votes.
    case candidate
    case leader
}

/// A follower as the leader sees it, for status displays.
package struct PeerStatus: Hashable, Sendable {
    /// How the leader sends to a follower.
    package enum Flow: String, Hashable, Sendable, Codable {
        /// Looking for where the logs meet.
        case probe
        /// Sending entries as they come.
        case replicate
        /// Waiting for a snapshot to arrive.
        case snapshot
    }

    package var id: NodeID
    /// How far its durable log is known to equal the leader's.
    package var matchIndex: LogIndex
    /// How the leader sends to it.
    package var flow: Flow
    /// Whether it votes.
    package var isVoter: Bool
    /// Ticks since it was last heard, or, before its first answer, since the leader began with it.
    package var silentTicks: Int
    /// Whether it has answered this leader in its term, over the present link. Until then, it may have lost anything.
    package var hasAnswered: Bool
    /// Whether it has said that its disk has no room, and has taken nothing since.
    package var isFull: Bool

    package init(
        id: NodeID, matchIndex: LogIndex, flow: Flow, isVoter: Bool, silentTicks: Int, hasAnswered: Bool,
        isFull: Bool
    ) {
        self.id = id
        self.matchIndex = matchIndex
        self.flow = flow
        self.isVoter = isVoter
        self.silentTicks = silentTicks
        self.hasAnswered = hasAnswered
        self.isFull = isFull
    }
}
