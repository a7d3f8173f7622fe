import ClusterModel
import LogModel

// How old what this node knows may be. A node without a quorum still answers whoever asks for stale data, and says
// since when nobody with a majority behind him has told it anything.

extension Node {
    /// How long ago this node last heard of a leader: on a follower, a message of the leader it follows; on the leader,
    /// the last sign of life that a majority of the voters has given. Nil when it has not in this life.
    package func leaderAge(at now: Instant) -> Duration? { leaderSeenAt.map { now - $0 } }

    /// A leader is as up to date as the majority that it has heard.
    mutating func noteLeadership() {
        guard isLeader else { return }
        let silences = log.peers.filter(\.isVoter).map(\.silentTicks) + [0]
        // The smallest majority with the shortest silence, this node included, is as silent as its most silent member.
        let longest = silences.sorted()[log.quorum(of: silences.count) - 1]
        let seen = moment.now + settings.tick * -longest
        leaderSeenAt = max(leaderSeenAt ?? seen, seen)
    }
}
