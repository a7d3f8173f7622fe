import ClusterModel
import KeyCatalog
import NodeCore
import TestSelection
import Testing

// Nodes whose disks are full: the cluster goes on as long as a majority has room, and says which disks are full when
// none has.

@Suite struct FullDiskTests {
    private func fill(_ node: NodeID, of cluster: TestCluster, isFull: Bool = true) {
        cluster.post(.storageImpeded(isFull), to: node)
        cluster.run(milliseconds: 2)
    }

    private func isUsable(_ reply: ClientReply?) -> Bool {
        guard case .key(let key)? = reply else { return false }
        return key.state == .usable
    }

    @Test(arguments: TestSelection.cases(1...5 as ClosedRange<UInt64>, first: 1))
    func aLeaderWithAFullDiskHandsOverAndTheClusterGoesOn(seed: UInt64) throws {
        let cluster = TestCluster.ready(seed: seed)
        let leader = try #require(cluster.leader)
        let start = cluster.now
        fill(leader, of: cluster)
        // Asked of the very node that cannot write.
        #expect(isUsable(cluster.generate(1, of: leader)))
        let next = try #require(cluster.leader)
        #expect(next != leader && cluster.now - start < 2_000)
        #expect(cluster.nodes[leader]?.node.isStorageFull == true)
        #expect(cluster.nodes[leader]?.notices.contains { $0.level == .alarm } == true)

        // It does not lead again, and catches up when there is room.
        cluster.run(milliseconds: 3_000)
        #expect(cluster.leader == next)
        #expect(cluster.nodes[next]?.node.fullVoters == [leader])
        fill(leader, of: cluster, isFull: false)
        cluster.run { cluster.nodes[leader]?.node.appliedIndex == cluster.nodes[next]?.node.appliedIndex }
        cluster.run(milliseconds: 300)
        #expect(cluster.nodes[leader]?.node.catalog == cluster.nodes[next]?.node.catalog)
        #expect(cluster.nodes[next]?.node.fullVoters == [])
        #expect(cluster.catalogsAgree)
    }

    @Test func whenAllDisksAreFullWritesAreRefusedAtOnceAndReadsGoOn() throws {
        let cluster = TestCluster.ready()
        let every = [1, 2, 3].map { NodeID($0) }
        for node in every { fill(node, of: cluster) }
        cluster.run(milliseconds: 3_000)
        let leader = try #require(cluster.leader)
        for node in every {
            let start = cluster.now
            let reply = cluster.reply(
                cluster.ask(
                    .addKeyStore(
                        name: "s\(node)", minimumReplicas: nil, software: nil,
                        requestID: .init(high: 9, low: 9)),
                    of: node), of: node)
            guard case .refused(.diskFull(let nodes))? = reply else {
                Issue.record("\(reply.map { "\($0)" } ?? "no answer")")
                continue
            }
            #expect(nodes.contains(leader) && cluster.now - start < 4_000)
            guard case .catalog? = cluster.reply(cluster.ask(.readCatalog, of: node), of: node) else {
                Issue.record("node \(node) cannot read")
                continue
            }
        }
        for node in every { fill(node, of: cluster, isFull: false) }
        #expect(isUsable(cluster.generate(1, of: NodeID(1))))
        #expect(cluster.catalogsAgree)
    }

    @Test func aLeaderWithoutAMajorityThatHasRoomRefusesByName() throws {
        let cluster = TestCluster.ready()
        let leader = try #require(cluster.leader)
        let others = cluster.nodes.keys.sorted().filter { $0 != leader }
        for node in others { fill(node, of: cluster) }
        // The first write finds out; it is not lost, only not decided.
        let first = ClientRequest.addKeyStore(
            name: "first", minimumReplicas: nil, software: nil, requestID: .init(high: 9, low: 1))
        let number = cluster.ask(first, of: leader)
        cluster.run(milliseconds: 500)
        let second = ClientRequest.addKeyStore(
            name: "second", minimumReplicas: nil, software: nil, requestID: .init(high: 9, low: 2))
        #expect(cluster.reply(cluster.ask(second, of: leader), of: leader) == .refused(.diskFull(others)))
        #expect(cluster.leader == leader)
        for node in others { fill(node, of: cluster, isFull: false) }
        guard case .keyStore(let store)? = cluster.reply(number, of: leader) else {
            Issue.record("the first write was lost")
            return
        }
        #expect(store.name == "first")
        cluster.run(milliseconds: 500)
        #expect(cluster.nodes[leader]?.node.fullVoters == [])
        #expect(isUsable(cluster.generate(1, of: leader)))
    }

    @Test func aClusterOfOneRefusesUntilThereIsRoom() throws {
        let cluster = TestCluster.ready(nodes: 1)
        let only = NodeID(1)
        fill(only, of: cluster)
        guard case .refused(.diskFull(let nodes))? = cluster.generate(1, of: only) else {
            Issue.record("not refused")
            return
        }
        #expect(nodes == [only])
        guard case .catalog? = cluster.reply(cluster.ask(.readCatalog, of: only), of: only) else {
            Issue.record("cannot read")
            return
        }
        fill(only, of: cluster, isFull: false)
        #expect(isUsable(cluster.generate(1, of: only)))
    }
}
