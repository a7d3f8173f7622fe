// What a node is at a time (Raft figure 4, with the PreCandidate of dissertation §9.6). Each case carries
// just the state that only such a node has, so that nothing of a lost leadership can leak into the next one.

import ClusterModel

/// What a node is, with what only such a node knows.
package enum Role: Hashable, Sendable {
    /// Takes entries from the leader. Becomes preCandidate on timeout, candidate on TimeoutNow.
    case follower(leader: NodeID?)
    /// Asks whether it could win. Becomes candidate on a majority, else follower; asks anew on timeout.
    case preCandidate(Ballot)
    /// Campaigns in its term. Becomes leader on a majority, else follower; asks anew on timeout.
    case candidate(Ballot)
    /// Leads its term. Becomes follower on a higher term, when it hears no quorum, or when it is removed.
    case leader(Leadership)

    /// The case alone.
    package typealias Kind = LogRole

    /// The case alone.
    package var kind: Kind {
        switch self {
        case .follower: .follower
        case .preCandidate: .preCandidate
        case .candidate: .candidate
        case .leader: .leader
        }
    }
}

/// The votes of one campaign.
package struct Ballot: Hashable, Sendable {
    /// Who said yes.
    package internal(set) var granted: Set<NodeID> = []
    /// Who said no.
    package internal(set) var refused: Set<NodeID> = []
    /// The candidate's own vote counts once this batch is durable.
    var ownVote: PersistToken?

    mutating func record(_ isGranted: Bool, from voter: NodeID) {
        if isGranted {
            granted.insert(voter)
        } else if !granted.contains(voter) {
            refused.insert(voter)
        }
    }
}

/// What a leader knows of its followers, and what others wait for it to finish.
package struct Leadership: Hashable, Sendable {
    var peers: [NodeID: Progress]
    var heartbeatElapsed = 0
    var uncommittedBytes = 0
    /// Commands that have been told their places at the end of the log, and wait for what is under way.
    var gathered: [[UInt8]] = []
    var transfer: Transfer?
    var reads = ReadQueue()
    /// The read round that the latest poll started.
    var pollRound: UInt64?

    init(peers: [NodeID: Progress]) { self.peers = peers }

    struct Transfer: Hashable, Sendable {
        var target: NodeID
        var elapsedTicks = 0
    }
}
