import ClusterModel
import NodeCore
import Testing

// How old a node says that its own knowledge is.

@Suite struct AgeTests {
    private func age(_ cluster: TestCluster, _ id: NodeID) -> Int64? {
        let now = Instant(nanoseconds: cluster.now * 1_000_000)
        return cluster.nodes[id]?.node.leaderAge(at: now)?.wholeMilliseconds
    }

    @Test func aNodeThatNeverHeardOfALeaderDoesNotKnow() {
        let cluster = TestCluster()
        #expect(age(cluster, NodeID(1)) == nil)
    }

    @Test func withAQuorumNobodyIsOlderThanAFewHeartbeats() {
        let cluster = TestCluster.ready()
        cluster.run(milliseconds: 2_000)
        for id in cluster.nodes.keys.sorted() {
            let found = age(cluster, id) ?? .max
            #expect((0...500).contains(found), "node \(id): \(found) ms")
        }
    }

    @Test func theAgeGrowsFromTheMomentAtWhichTheMajorityIsLost() throws {
        let cluster = TestCluster.ready()
        cluster.run(milliseconds: 1_000)
        let leader = try #require(cluster.leader)
        let others = cluster.nodes.keys.sorted().filter { $0 != leader }
        // The leader and one follower are alone; each on its own.
        for id in cluster.nodes.keys {
            for peer in cluster.nodes.keys where peer != id { cluster.cut.insert([id, peer]) }
        }
        let lostAt = cluster.now
        for id in cluster.nodes.keys {
            for peer in cluster.nodes.keys where peer != id {
                cluster.post(.linkChanged(peer, isUp: false), to: id)
            }
        }
        cluster.run(milliseconds: 10_000)
        for id in [leader] + others {
            let found = try #require(age(cluster, id))
            let gone = cluster.now - lostAt
            // Never younger than the cut, and at most as much older as the last heartbeats were apart.
            #expect(found >= gone - 50 && found <= gone + 500, "node \(id): \(found) of \(gone)")
        }
        cluster.cut = []
        for id in cluster.nodes.keys {
            for peer in cluster.nodes.keys where peer != id {
                cluster.post(.linkChanged(peer, isUp: true), to: id)
            }
        }
        cluster.run(milliseconds: 5_000)
        for id in cluster.nodes.keys.sorted() { #expect((age(cluster, id) ?? .max) < 500) }
    }
}
