// Bugs of consensus that the cluster simulator found, each as the shortest sequence of events that shows it.

import ClusterModel
import Testing

@testable import Raft

@Suite struct FoundBySimulation {
    /// A leader of an earlier term came to lead again. An answer to a heartbeat of its first leadership came late, in
    /// the new term and with the old, higher number of a round of reads; every later read was answered at once,
    /// though another node led already.
    @Test func anAnswerToAnEarlierLeadershipConfirmsNoRead() throws {
        let voters = [1, 2, 3].map { NodeID($0) }
        var consensus = Consensus(
            id: NodeID(1),
            recovered: RecoveredState(
                hardState: HardState(term: Term(4)), initialConfiguration: VoterConfiguration(voters: voters)),
            seed: 42)
        var effects = Consensus.Effects()
        func step(_ event: Consensus.Event) {
            effects = Consensus.Effects()
            consensus.step(event, into: &effects)
            for batch in effects.persist {
                consensus.step(.persisted(through: batch.token), into: &effects)
            }
        }
        func receive(_ message: Message, from sender: UInt64) {
            step(.received(message, from: NodeID(sender)))
        }
        while consensus.role.kind == .follower { step(.tick) }
        receive(.preVoteResponse(VoteResponse(term: consensus.term.next, isGranted: true)), from: 2)
        receive(.voteResponse(VoteResponse(term: consensus.term, isGranted: true)), from: 2)
        try #require(consensus.isLeader)
        let term = consensus.term
        receive(
            .appendResponse(
                AppendResponse(term: term, outcome: .matched(consensus.lastIndex), readRound: 0)), from: 2)
        try #require(consensus.commitIndex == consensus.lastIndex)
        receive(
            .appendResponse(AppendResponse(term: term, outcome: .staleTerm, readRound: 100)), from: 3)
        step(.readRequested(token: 7))
        #expect(effects.reads.isEmpty)
        receive(
            .appendResponse(
                AppendResponse(term: term, outcome: .matched(consensus.lastIndex), readRound: 1)), from: 3)
        #expect(effects.reads.map(\.token) == [7])
    }
}
