// A follower whose disk was restored from an older image. The image is consistent, so only the leader can notice: the
// follower rejects an entry that it has acknowledged. A delayed rejection looks the same, so the leader states what was
// acknowledged and the follower checks its log. If the entry is missing, the follower is repaired like one with a
// damaged log (Consensus+Repair.swift): it does not campaign, and votes as if it still had the entry.
//
// The follower may also have forgotten that it elected a later leader. The leader therefore first confirms its term
// with enough other voters to rule such an election out.
//
// A rollback goes unnoticed if leadership changes before the follower returns, because a new leader does not know what
// was acknowledged. The follower then catches up like any other, and votes by its restored log until it has.

import ClusterModel

extension Consensus {
    /// Returns whether a response denies an acknowledged entry, and starts a confirmation round the first time.
    mutating func suspectRollback(_ progress: inout Progress, _ outcome: AppendResponse.Outcome) -> Bool {
        guard case .conflict(let rejected, _, _) = outcome, rejected == progress.matchIndex else {
            return false
        }
        if progress.rollbackRound == nil {
            leadership?.reads.round += 1
            progress.rollbackRound = leadership?.reads.round
        }
        return true
    }

    /// Whether a request that follows `index` may tell the follower that it acknowledged this entry.
    func mayRepairRollback(of peer: NodeID, at index: LogIndex) -> Bool {
        guard case .leader(let current) = role, let progress = current.peers[peer],
            let round = progress.rollbackRound, index == progress.matchIndex
        else { return false }
        let couldHaveElected = Quorum.holds(among: configuration.voters) { voter in
            voter == peer || (voter != id && current.peers[voter]?.readRound ?? 0 < round)
        }
        return !couldHaveElected
    }

    /// Records that the log once reached `acknowledged`.
    mutating func acceptRollback(of acknowledged: LogPosition) -> AppendResponse.Outcome {
        lostEnd = max(lostEnd ?? acknowledged, acknowledged)
        // A vote in this term may be among what was lost.
        votedFor = votedFor ?? leader
        // The image may end with entries that were overwritten since; only committed ones are known to match.
        return .lost(after: commitIndex)
    }
}
