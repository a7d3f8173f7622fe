import ClusterModel
import LogModel
import Testing

@testable import NodeCore

// Nodes that are alive but cannot do their job. Times are virtual.

private let engines: [ControlPlane.Engine] = [.builtin, .etcd]

extension TestCluster {
    fileprivate func node(_ id: NodeID) throws -> Node { try #require(nodes[id]?.node) }

    fileprivate var isHealthy: Bool {
        nodes.values.allSatisfy { model in nodes.keys.allSatisfy { model.node.health(of: $0) == .healthy } }
    }
}

@Suite struct HealthTests {
    @Test(arguments: engines)
    func writesResumeWithinFiveSecondsOfAStalledLeaderDisk(engine: ControlPlane.Engine) throws {
        let test = EngineCluster(engine)
        let (cluster, leader, start) = (test.cluster, test.leader, test.cluster.now)
        cluster.nodes[leader]?.disk.isHeld = true
        test.write(through: leader)
        #expect(cluster.now - start < 5_000)
        #expect(test.leader != leader)

        cluster.run(milliseconds: 100)
        for id in test.ids { #expect(try cluster.node(id).health(of: leader) == .diskStalled) }
        #expect(try cluster.node(leader).hasHealthyPeer)
        #expect(try cluster.node(test.leader).fullVoters.isEmpty)

        cluster.nodes[leader]?.disk.isHeld = false
        #expect(cluster.run(until: { cluster.isHealthy }, atMost: 10_000))
        test.verify()
    }

    @Test func aSlowDiskOfTheOnlyNodeDelaysAWriteWithoutFailingIt() throws {
        let cluster = TestCluster(nodes: 1)
        let only = NodeID(1)
        cluster.run(milliseconds: 2_000)
        cluster.nodes[only]?.disk.isHeld = true
        let first = cluster.ask(.drainEndpoint(EndpointName("hsm-a")), of: only)
        cluster.run(milliseconds: 3_000)
        #expect(try cluster.node(only).health == .diskStalled)
        #expect(try !cluster.node(only).hasHealthyPeer)
        let second = cluster.ask(.enableEndpoint(EndpointName("hsm-a")), of: only)
        cluster.run(milliseconds: 1_000)
        cluster.nodes[only]?.disk.isHeld = false
        #expect(cluster.reply(first, of: only) == .done)
        #expect(cluster.reply(second, of: only) == .done)
    }

    @Test func silentPeersDoNotCountForTheQuorumAlthoughTheirLinksAreOpen() throws {
        let cluster = TestCluster.ready(seed: 1)
        let remaining = try #require(cluster.leader)
        cluster.paused = Set(cluster.nodes.keys).subtracting([remaining])
        cluster.run(milliseconds: 3_100)
        #expect(try cluster.node(remaining).health == .noQuorum)
        #expect(try !cluster.node(remaining).hasHealthyPeer)
        let read = cluster.ask(.confirmRead, of: remaining)
        cluster.run(milliseconds: 2)
        #expect(
            cluster.nodes[remaining]?.replies[read] == .refused(.noQuorum(reachable: 1, voters: 3)))

        cluster.paused = []
        #expect(cluster.run(until: { cluster.isHealthy }, atMost: 10_000))
    }

    @Test(arguments: engines)
    func aRestartedNodeIsFullyConnectedOnlyWhenItReachesEveryVoter(engine: ControlPlane.Engine) throws {
        let test = EngineCluster(engine)
        let (cluster, followers) = (test.cluster, test.ids.filter { $0 != test.leader })
        let (restarted, late) = (followers[0], followers[1])
        for id in followers { cluster.crash(id) }
        cluster.restart(restarted)
        #expect(try !cluster.node(restarted).isFullyConnected)
        test.write(through: test.leader)
        cluster.run(milliseconds: 2_000)
        #expect(try cluster.node(restarted).health == .healthy)
        #expect(try cluster.node(restarted).unreachableVoters == [late])
        #expect(try !cluster.node(restarted).isFullyConnected)

        cluster.restart(late)
        #expect(cluster.run(until: { cluster.nodes.values.allSatisfy { $0.node.isFullyConnected } }))
    }

    @Test func anOrdinaryElectionMakesNoNodeUnhealthy() throws {
        let cluster = TestCluster.ready(seed: 2)
        let leader = try #require(cluster.leader)
        var seen: Set<NodeHealth> = []
        cluster.observe = { node, _ in seen.insert(node.health) }
        cluster.crash(leader)
        cluster.run(milliseconds: 6_000)
        #expect(cluster.leader != nil)
        #expect(seen == [.healthy])
    }

    @Test func aFollowerThatReceivesNoEntriesIsLagging() throws {
        let cluster = TestCluster.ready(seed: 3)
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.nodes.keys.sorted().first { $0 != leader })
        cluster.loses = { envelope in
            guard envelope.to == follower, case .raft(.appendRequest(let request)) = envelope.message else {
                return false
            }
            return !request.entries.isEmpty
        }
        #expect(
            cluster.reply(cluster.ask(.drainEndpoint(EndpointName("hsm-a")), of: leader), of: leader) == .done
        )
        cluster.run(milliseconds: 4_500)
        #expect(try cluster.node(leader).health(of: follower) == .lagging)

        cluster.loses = nil
        #expect(cluster.run(until: { cluster.isHealthy }, atMost: 2_000))
    }

    @Test func aPauseOfTheProcessIsNotAStalledDisk() throws {
        let cluster = TestCluster(nodes: 1)
        let only = NodeID(1)
        cluster.run(milliseconds: 2_000)
        cluster.nodes[only]?.disk.isHeld = true
        let request = cluster.ask(.drainEndpoint(EndpointName("hsm-a")), of: only)
        cluster.run(milliseconds: 30)
        cluster.paused = [only]
        cluster.run(milliseconds: 10_000)
        cluster.paused = []
        cluster.run(milliseconds: 100)
        #expect(try cluster.node(only).health == .healthy)
        cluster.nodes[only]?.disk.isHeld = false
        #expect(cluster.reply(request, of: only) == .done)
    }
}
