import ClusterModel
import KeyCatalog
import Raft
import Testing

@testable import NodeCore

// A node that does not lead answers reads from its own catalog, after the leader has said how far that has to be.

@Suite struct ReadTests {
    /// Requests on their way to the leader, by kind.
    private final class Traffic {
        var questions = 0
        var forwarded = 0
        var losesNext = false

        func sees(_ envelope: PeerEnvelope) -> Bool {
            guard case .request(let forwarded) = envelope.message else { return false }
            guard case .confirmRead = forwarded.request else {
                self.forwarded += 1
                return false
            }
            questions += 1
            defer { losesNext = false }
            return losesNext
        }
    }

    private func cluster(
        adjust: @escaping (inout NodeSettings) -> Void = { _ in }
    ) throws -> (TestCluster, follower: NodeID, Traffic) {
        let cluster = TestCluster.ready(adjust: adjust)
        let leader = try #require(cluster.leader)
        let follower = try #require([1, 2, 3].map { NodeID($0) }.first { $0 != leader })
        let traffic = Traffic()
        cluster.loses = { traffic.sees($0) }
        return (cluster, follower, traffic)
    }

    @Test func oneQuestionDoesForAllReadsThatCameBeforeIt() throws {
        let (cluster, follower, traffic) = try cluster()
        let requests = (0..<20).map { _ in cluster.ask(.readCatalog, of: follower) }
        for request in requests {
            guard case .catalog(let view)? = cluster.reply(request, of: follower) else {
                Issue.record("no answer")
                return
            }
            #expect(view.keyStores.map(\.name) == ["store"])
        }
        #expect(traffic.questions <= 2)
        #expect(traffic.forwarded == 0)
    }

    @Test func aReadShowsWhatWasAcknowledgedBeforeIt() throws {
        let (cluster, follower, _) = try cluster()
        let leader = try #require(cluster.leader)
        for number in 1...5 as ClosedRange<UInt64> {
            guard case .key(let key)? = cluster.generate(number, of: leader),
                case .catalog(let view)? = cluster.reply(
                    cluster.ask(.readCatalog, of: follower), of: follower)
            else {
                Issue.record("no key or no answer")
                return
            }
            #expect(view.keys.contains { $0.operation == key.operation && $0.state == .usable })
        }
    }

    @Test(arguments: [true, false])
    func readBarrierReturnsAnIndexThatTheNodeHasApplied(onLeader: Bool) throws {
        let (cluster, follower, traffic) = try cluster()
        let leader = try #require(cluster.leader)
        let id = onLeader ? leader : follower
        try #require(cluster.generate(1, of: leader) != nil)
        let written = try #require(cluster.nodes[leader]).node.appliedIndex
        for request in (0..<20).map({ _ in cluster.ask(.confirmRead, of: id) }) {
            guard case .committed(let index)? = cluster.reply(request, of: id) else {
                Issue.record("no index")
                return
            }
            #expect(index >= written)
            #expect(try #require(cluster.nodes[id]).node.appliedIndex >= index)
        }
        #expect(traffic.questions <= 2)
    }

    @Test func aLostQuestionIsAskedAgain() throws {
        let (cluster, follower, traffic) = try cluster()
        traffic.losesNext = true
        let begin = cluster.now
        let first = cluster.ask(.readCatalog, of: follower)
        cluster.run(milliseconds: 10)
        let second = cluster.ask(.readCatalog, of: follower)
        for request in [first, second] {
            guard case .catalog? = cluster.reply(request, of: follower) else {
                Issue.record("no answer")
                return
            }
        }
        #expect(cluster.now - begin < 1_500)
    }

    /// The answer to the first question comes when a second one is under way, for a read that came after a write.
    @Test func aLateAnswerSaysNothingAboutLaterReads() throws {
        let (cluster, follower, _) = try cluster()
        let leader = try #require(cluster.leader)
        var late: PeerEnvelope?
        cluster.loses = { envelope in
            guard case .answer(let answer) = envelope.message, case .committed? = answer.reply, late == nil
            else {
                return false
            }
            late = envelope
            return true
        }
        let first = cluster.ask(.readCatalog, of: follower)
        #expect(cluster.run(until: { late != nil }))
        guard case .key(let key)? = cluster.generate(1, of: leader), let late else {
            Issue.record("no key")
            return
        }
        let second = cluster.ask(.readCatalog, of: follower)
        cluster.run(until: { cluster.nodes[follower]?.node.desk.readBatch?.members.count == 2 })
        cluster.post(.received(late.message, from: leader), to: follower)
        for request in [first, second] {
            guard case .catalog(let view)? = cluster.reply(request, of: follower) else {
                Issue.record("no answer")
                return
            }
            #expect(view.keys.contains { $0.operation == key.operation })
        }
    }

    /// Found by seeds 236 and 705 of the simulator: nodes were never told what became of their logins.
    @Test func answersToTheNodesOwnRequestsAreNotTakenForThoseAboutReads() throws {
        let (cluster, follower, _) = try cluster()
        let leader = try #require(cluster.leader)
        var node = try #require(cluster.nodes[follower]?.node)
        let own = ForwardedAnswer(life: node.life, sequence: ownRequestBit | 5, reply: .done)
        let client = ForwardedAnswer(life: node.life, sequence: 5, reply: .done)
        for answer in [own, client] {
            var effects: [RequestDesk.Effect] = []
            #expect(!node.desk.takeConfirmation(answer, from: leader, node.standing, &effects))
        }
    }

    @Test func readsSurviveTheLeaderThatWasAsked() throws {
        let (cluster, follower, traffic) = try cluster()
        traffic.losesNext = true
        let request = cluster.ask(.readCatalog, of: follower)
        cluster.run(milliseconds: 10)
        cluster.crash(try #require(cluster.leader))
        guard case .catalog? = cluster.reply(request, of: follower) else {
            Issue.record("no answer")
            return
        }
    }

    @Test func aNodeWhoseDiskIsFullGivesReadsToTheLeader() throws {
        let (cluster, follower, traffic) = try cluster()
        cluster.post(.storageImpeded(true), to: follower)
        cluster.run(milliseconds: 10)
        guard case .catalog? = cluster.reply(cluster.ask(.readCatalog, of: follower), of: follower) else {
            Issue.record("no answer")
            return
        }
        #expect(traffic.questions == 0 && traffic.forwarded == 1)
    }

    /// Its disk has just filled up, say, and nobody has noticed yet.
    @Test func aReadDoesNotWaitForACatalogThatStandsStill() throws {
        let (cluster, follower, _) = try cluster()
        let leader = try #require(cluster.leader)
        cluster.loses = { envelope in
            guard envelope.to == follower, case .raft(.appendRequest(let request)) = envelope.message else {
                return false
            }
            return !request.entries.isEmpty
        }
        guard case .key(let key)? = cluster.generate(1, of: leader) else {
            Issue.record("no key")
            return
        }
        let begin = cluster.now
        guard case .catalog(let view)? = cluster.reply(cluster.ask(.readCatalog, of: follower), of: follower)
        else {
            Issue.record("no answer")
            return
        }
        #expect(view.keys.contains { $0.operation == key.operation })
        #expect(cluster.now - begin < 1_000)
    }
}
