import ClusterModel
import Raft

// The way back of a node that has lost its term and vote (`Rejoin` and Consensus+Repair.swift say why it is safe).
// It asks every half second; whoever leads makes it a learner, tells it once that is committed, and makes it a voter
// again when it has caught up. The question names the life of the node, so that the answer to an earlier life, which
// may have voted since, counts for nothing; and the leader makes sure, as for a read, that a majority is still behind
// it, since a later one may have made the node a voter meanwhile. Nothing is done that would leave no majority to be
// reached.

/// Between a node that has lost its votes and the leader.
package enum RejoinMessage: Hashable, Sendable, Codable {
    /// "I have lost my votes": nothing of the sender's may be counted.
    case votesLost(life: UInt64)
    /// "The configuration that is committed at the index, in my term at the latest, does not count you."
    case demoted(life: UInt64, term: Term, index: LogIndex)
    /// "I take part as a learner and want to vote again."
    case wantsPromotion
    /// "My disk is empty. Is your log, too?"
    case diskEmpty(life: UInt64)
    /// "It is, and this is my term." There is no answer from a node with a log: that it has one shows by itself.
    case logEmpty(life: UInt64, term: Term)
}

extension BuiltinLog {
    mutating func askToRejoin(isRemoved: Bool, at moment: Moment, _ effects: inout NodeEffects) {
        noticeEmptyDisk(&effects)
        guard raft.rejoin != nil || raft.founding != nil else { return }
        if let last = askedToRejoinAt, moment.now - last < rejoinPeriod { return }
        askedToRejoinAt = moment.now
        for peer in raft.founding?.unheard ?? [] where linkedPeers.contains(peer) {
            askWhetherLogIsEmpty(peer, &effects)
        }
        switch raft.rejoin {
        case nil: break
        case .demotion:
            // It hears no leader, so it asks everybody, also after it was removed: it may be added again.
            for peer in linkedPeers.sorted() {
                effects.send.append(PeerEnvelope(to: peer, message: .rejoin(.votesLost(life: life))))
            }
        case .promotion:
            // A voter whose vote is needed before it can give one would be in the way.
            guard let leader = raft.leader, !isRemoved, raft.knowsItsVotes else { return }
            effects.send.append(PeerEnvelope(to: leader, message: .rejoin(.wantsPromotion)))
        }
    }

    private mutating func noticeEmptyDisk(_ effects: inout NodeEffects) {
        let wasFounding = isFounding
        isFounding = raft.founding != nil
        if isFounding, !wasFounding {
            effects.notice(
                .info, "this node has no stored state: asking its peers whether the cluster is new")
        } else if wasFounding, !isFounding, raft.rejoin == nil {
            effects.notice(.info, "no node has stored state: bootstrapping a new cluster")
        } else if wasFounding, !isFounding {
            effects.notice(
                .alarm,
                "this node has lost its state in an existing cluster: waiting to rejoin as a learner "
                    + "and resynchronize")
        }
    }

    func askWhetherLogIsEmpty(_ peer: NodeID, _ effects: inout NodeEffects) {
        effects.send.append(PeerEnvelope(to: peer, message: .rejoin(.diskEmpty(life: life))))
    }

    mutating func take(_ message: RejoinMessage, from peer: NodeID, _ effects: inout NodeEffects) {
        switch message {
        case .diskEmpty(let asked):
            guard raft.hasEmptyLog else { return }
            let answer = RejoinMessage.logEmpty(life: asked, term: raft.term)
            effects.send.append(PeerEnvelope(to: peer, message: .rejoin(answer)))
        case .logEmpty(let asked, let term):
            if asked == life { step(.emptyLogHeard(of: peer, term: term)) }
        case .votesLost(let life):
            deferred.append(.report(.memberLostState(peer, incarnation: life)))
        case .wantsPromotion: deferred.append(.report(.memberCaughtUp(peer)))
        case .demoted(let asked, let term, let index):
            guard asked == life, raft.rejoin == .demotion else { return }
            effects.notice(
                .info, "this node rejoined as a learner and accepts log entries again",
                ["leader": "\(peer)", "index": "\(index)"])
            step(.demoted(by: peer, term: term, index: index))
        }
    }
}
