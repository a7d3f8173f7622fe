import ClusterModel
import KeyCatalog
import Raft
import TestSelection
import Testing

@testable import NodeCore

// A node that has lost its votes comes back by itself, and gives no vote before it may.

@Suite struct RejoinTests {
    private func forget(_ id: NodeID, _ cluster: TestCluster) {
        cluster.crash(id)
        var disk = ModelDisk()
        disk.hardState = RecoveryPlan.startingOver().state.hardState
        cluster.nodes[id]?.disk = disk
        cluster.forgetful.insert(id)
        cluster.restart(id)
    }

    private func isVoter(_ id: NodeID, in cluster: TestCluster) -> Bool {
        guard let leader = cluster.leader, let node = cluster.nodes[leader]?.node else { return false }
        return node.raft.configuration.isVoter(id) && node.raft.commitIndex == node.raft.lastIndex
    }

    @Test(arguments: TestSelection.cases(1...6 as ClosedRange<UInt64>, first: 1))
    func nodeWithoutItsVotesIsDemotedRepairedAndPromoted(seed: UInt64) throws {
        let cluster = TestCluster.ready(seed: seed)
        _ = cluster.generate(1, of: NodeID(1))
        let leader = try #require(cluster.leader)
        let victim = NodeID(leader.rawValue % 3 + 1)
        forget(victim, cluster)
        let isBack = cluster.run(until: {
            cluster.nodes[victim]?.node.raft.isUnderRepair == false && self.isVoter(victim, in: cluster)
        })
        #expect(isBack)
        #expect(cluster.nodes[victim]?.node.catalog.keys.count == 1)
        // It can stand in for another node again.
        cluster.crash(leader)
        guard case .key? = cluster.generate(2, of: victim) else {
            Issue.record("no key without node \(leader)")
            return
        }
        #expect(cluster.catalogsAgree)
    }

    @Test func nodeWithoutItsVotesElectsNobody() throws {
        let cluster = TestCluster.ready()
        let leader = try #require(cluster.leader)
        let victim = NodeID(leader.rawValue % 3 + 1)
        let third = NodeID(6 - leader.rawValue - victim.rawValue)
        cluster.crash(third)
        forget(victim, cluster)
        // The two that are left are no majority of voters that know what they promised.
        cluster.run(milliseconds: 5_000)
        #expect(cluster.leader == nil)
        #expect(cluster.nodes[victim]?.node.raft.term == .zero)
        cluster.restart(third)
        #expect(cluster.run(until: { self.isVoter(victim, in: cluster) }))
        #expect(cluster.run(until: { cluster.nodes[victim]?.node.raft.rejoin == nil }))
    }

    /// Another leader may have made a voter of it meanwhile, and counted the vote that it has forgotten.
    @Test func aLeaderThatHasLostItsMajorityDemotesNobody() throws {
        let cluster = TestCluster.ready()
        let leader = try #require(cluster.leader)
        let learner = NodeID(4)
        let record = NodeRecord(
            id: learner, peerAddress: "10.0.0.4:7100", apiAddress: "https://10.0.0.4:7200")
        cluster.join(learner)
        #expect(cluster.reply(cluster.ask(.addNode(record), of: leader), of: leader) == .done)
        cluster.run { cluster.nodes[learner]?.node.catalog.membership != nil }
        for id in (1...3).map({ NodeID($0) }) where id != leader {
            cluster.cut.insert([id, leader])
            cluster.cut.insert([leader, id])
        }
        forget(learner, cluster)
        cluster.run(milliseconds: 200)
        #expect(cluster.nodes[leader]?.node.isLeader == true)
        #expect(cluster.nodes[learner]?.node.raft.rejoin == .demotion)
        cluster.cut = []
        #expect(cluster.run(until: { cluster.nodes[learner]?.node.raft.rejoin != .demotion }))
    }

    // MARK: Empty disks

    private func empty(_ id: NodeID, _ cluster: TestCluster) {
        cluster.crash(id)
        cluster.nodes[id]?.disk = ModelDisk()
        cluster.restart(id)
    }

    /// Of a key that nodes 1 and 2 hold, node 2 alone is left, and node 3 knows an older state.
    @Test func aKeyOutlivesTheEmptiedDiskOfANodeAndTheAbsenceOfAnother() throws {
        let cluster = TestCluster.ready()
        cluster.crash(NodeID(3))
        guard case .key? = cluster.generate(1, of: NodeID(1)) else {
            Issue.record("no key with two of three nodes")
            return
        }
        cluster.crash(NodeID(2))
        empty(NodeID(1), cluster)
        cluster.restart(NodeID(3))
        cluster.run(milliseconds: 5_000)
        #expect(cluster.leader == nil)
        #expect(cluster.nodes[NodeID(1)]?.node.isForgetful == true)
        cluster.restart(NodeID(2))
        #expect(
            cluster.run(until: {
                self.isVoter(NodeID(1), in: cluster) && cluster.nodes[NodeID(1)]?.node.raft.rejoin == nil
            }))
        for number in 1...3 as ClosedRange<UInt64> {
            #expect(cluster.run(until: { cluster.nodes[NodeID(number)]?.node.catalog.keys.count == 1 }))
        }
    }

    @Test func twoEmptiedNodesFoundNoSecondClusterWhileTheThirdIsAway() throws {
        let cluster = TestCluster.ready()
        _ = cluster.generate(1, of: NodeID(1))
        cluster.crash(NodeID(3))
        empty(NodeID(1), cluster)
        empty(NodeID(2), cluster)
        cluster.run(milliseconds: 5_000)
        #expect(cluster.leader == nil)
        #expect(cluster.nodes[NodeID(1)]?.node.raft.founding?.unheard == [NodeID(3)])
    }

    /// Its configuration file says that it joins, as it did once.
    @Test func aVoterThatHadJoinedAndLostItsDiskVotesAgainOnlyWhenItIsFilled() throws {
        let cluster = TestCluster.ready()
        let joined = NodeID(4)
        let record = NodeRecord(
            id: joined, peerAddress: "10.0.0.4:7100", apiAddress: "https://10.0.0.4:7200")
        cluster.join(joined)
        #expect(cluster.reply(cluster.ask(.addNode(record), of: NodeID(1)), of: NodeID(1)) == .done)
        var reply: ClientReply?
        cluster.run {
            reply = cluster.reply(cluster.ask(.promoteNode(joined), of: NodeID(1)), of: NodeID(1))
            return reply == .done
        }
        #expect(cluster.run(until: { cluster.nodes[joined]?.node.raft.rejoin == nil }))
        _ = cluster.generate(1, of: NodeID(1))
        empty(joined, cluster)
        #expect(cluster.nodes[joined]?.node.raft.rejoin == .demotion)
        #expect(
            cluster.run(until: {
                self.isVoter(joined, in: cluster) && cluster.nodes[joined]?.node.raft.rejoin == nil
            }))
        #expect(cluster.nodes[joined]?.node.catalog.keys.count == 1)
    }

    @Test func questionsAndAnswersCrossTheWire() throws {
        for message: RejoinMessage in [
            .votesLost(life: 7), .demoted(life: 7, term: Term(3), index: LogIndex(9)), .wantsPromotion,
            .diskEmpty(life: 7), .logEmpty(life: 7, term: Term(1)),
        ] {
            let (kind, payload) = try PeerMessage.rejoin(message).encoded()
            #expect(try PeerMessage.decode(kind: kind, payload: payload) == .rejoin(message))
        }
    }
}
