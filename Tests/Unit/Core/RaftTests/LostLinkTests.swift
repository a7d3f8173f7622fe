import ClusterModel
import Testing

@testable import Raft

// What a broken link to the leader does: a killed leader is replaced without waiting for an election timeout, and one
// that lives keeps its place.

@Suite struct LostLinkTests {
    private func cluster(_ count: UInt64, seed: UInt64) -> SimulatedCluster {
        let cluster = SimulatedCluster(count, seed: seed)
        cluster.elect(NodeID(1))
        cluster.tickAll(3)
        return cluster
    }

    @Test(arguments: [3, 5] as [UInt64], 1...20 as ClosedRange<UInt64>)
    func aKilledLeaderIsReplacedAtOnce(count: UInt64, seed: UInt64) {
        let cluster = cluster(count, seed: seed)
        cluster.crash(NodeID(1))
        for id in cluster.ids { cluster.step(id, .linkChanged(NodeID(1), isUp: false)) }
        // Far less than the ten ticks after which silence alone would be noticed.
        cluster.tickAll(2)
        #expect(cluster.leaders.map(\.id) == [NodeID(2)])
        #expect(cluster.leaders.first?.term == Term(2))
        #expect(cluster.monitor.violations.isEmpty)
    }

    @Test func whenTheFirstInLineIsGoneTooTheNextOneFollows() {
        let cluster = cluster(5, seed: 1)
        for dead: UInt64 in [1, 2] { cluster.crash(NodeID(dead)) }
        for id in cluster.ids { cluster.step(id, .linkChanged(NodeID(1), isUp: false)) }
        cluster.tickAll(4)
        #expect(cluster.leaders.map(\.id) == [NodeID(3)])
    }

    @Test(arguments: [2, 3] as [UInt64])
    func oneFollowerWithoutALinkChangesNothing(follower: UInt64) {
        let cluster = cluster(3, seed: 1)
        cluster.step(NodeID(follower), .linkChanged(NodeID(1), isUp: false))
        cluster.tickAll(30)
        #expect(cluster.leaders.map(\.id) == [NodeID(1)])
        #expect(cluster.running.allSatisfy { $0.term == Term(1) && $0.leader == NodeID(1) })
    }

    @Test func aLinkThatIsReplacedCausesNoCampaign() {
        let cluster = cluster(3, seed: 1)
        for id in cluster.ids {
            cluster.step(id, .linkChanged(NodeID(1), isUp: false))
            cluster.step(id, .linkChanged(NodeID(1), isUp: true))
        }
        cluster.tickAll(30)
        #expect(cluster.running.allSatisfy { $0.term == Term(1) && $0.leader == NodeID(1) })
    }
}
