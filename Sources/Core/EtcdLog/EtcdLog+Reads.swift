import ClusterModel
import LogModel
import NodeCore

// A poll is a linearizable read of the end of the log, so it confirms reads on any node. Reads therefore continue while
// the lease of a failed leader runs out.

/// The tokens of the reads that wait for a poll.
struct PendingReads: Sendable {
    /// Those that the poll in flight confirms.
    var confirming: [UInt64] = []
    /// Those that arrived after it was sent.
    var waiting: [UInt64] = []

    mutating func beginConfirmation() {
        confirming += waiting
        waiting = []
    }
}

extension EtcdLog {
    package var confirmsReadsAsFollower: Bool {
        leadership == nil && sharesHistory && condition.outage == nil
    }

    mutating func confirmRead(_ token: UInt64) {
        guard role == .leader || confirmsReadsAsFollower else {
            return events.append(.confirmed(.notLeader(leader: leader), token: token))
        }
        guard reads.confirming.count + reads.waiting.count < settings.raft.maxPendingReads else {
            return events.append(.confirmed(.tooManyPending, token: token))
        }
        reads.waiting.append(token)
        poll()
    }

    /// Followers may have applied an append whose response has not arrived here, so the index is etcd's.
    mutating func completeReads(at head: Head) {
        for token in reads.confirming { events.append(.confirmed(.ready(head.end.index), token: token)) }
        reads.confirming = []
    }

    /// The end of a log that was restored or replaced says nothing about the changes that were acknowledged.
    mutating func completeFollowerReads(_ state: PrefixState) {
        guard let head = state.head, head.cluster == cluster, head.generation == generation, !local.isEmpty,
            !state.isHeld, state.contains(endAtPoll)
        else { return rejectReads() }
        sharesHistory = true
        completeReads(at: head)
    }

    mutating func rejectReads() {
        for token in reads.confirming + reads.waiting {
            events.append(.confirmed(.notLeader(leader: nil), token: token))
        }
        (reads, sharesHistory) = (PendingReads(), false)
    }
}
