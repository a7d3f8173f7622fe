import ClusterModel
import KeyCatalog
import NodeCore
import Raft
import Testing

// Node 1 is restored from a disk image that lacks a key, while node 3 leads.

@Suite struct RollbackTests {
    private let follower = NodeID(1)

    private func rolledBack(beforeKey prepare: (TestCluster) -> Void = { _ in }) throws -> TestCluster {
        let cluster = try TestCluster.placed([[3], [3], [3]])
        let image = try #require(cluster.nodes[follower]).disk
        prepare(cluster)
        _ = try cluster.keyGenerated(1)
        cluster.run(milliseconds: 500)
        cluster.crash(follower)
        cluster.nodes[follower]?.disk = image
        cluster.restart(follower)
        return cluster
    }

    @Test func theFollowerCatchesUpInTheSameTerm() throws {
        let cluster = try rolledBack()
        let term = try cluster.member(3).raft.term
        cluster.run(milliseconds: 2_000)
        let node = try cluster.member(1)
        #expect(node.catalog.keys.count == 1 && node.raft.term == term && !node.raft.isUnderRepair)
        cluster.crash(NodeID(2))
        #expect(try cluster.keyGenerated(2).label == "CMS MK 4100")
    }

    @Test func itElectsNobodyWhoLacksWhatItAcknowledged() throws {
        let cluster = try rolledBack { cluster in
            cluster.loses = { envelope in
                guard case .raft(.appendRequest(let request)) = envelope.message else { return false }
                return envelope.to == NodeID(2) && !request.entries.isEmpty
            }
        }
        cluster.loses = { envelope in
            guard case .raft(.appendRequest(let request)) = envelope.message else { return false }
            return !request.entries.isEmpty
        }
        try #require(cluster.run(until: { cluster.nodes[follower]?.node.raft.lostEnd != nil }, atMost: 2_000))
        cluster.crash(NodeID(3))
        cluster.loses = nil
        #expect(!cluster.run(until: { cluster.leader != nil }, atMost: 5_000))
        cluster.restart(NodeID(3))
        #expect(cluster.run(until: { cluster.nodes.values.allSatisfy { $0.node.catalog.keys.count == 1 } }))
    }

    @Test func repairWaitsUntilAnotherVoterConfirmsTheLeader() throws {
        let cluster = try rolledBack()
        cluster.crash(NodeID(2))
        cluster.run(milliseconds: 2_000)
        #expect(try cluster.member(1).catalog.keys.isEmpty)
        cluster.restart(NodeID(2))
        #expect(cluster.run(until: { cluster.nodes[follower]?.node.catalog.keys.count == 1 }, atMost: 2_000))
    }
}
