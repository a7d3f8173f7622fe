import ClusterModel
import KeyCatalog
import NodeCore
import TestSelection
import Testing

// A token host that is killed between unwrapping and looking again leaves two objects of one key. The reconciler
// reports that and removes all but one that proves itself.

@Suite struct DuplicateTests {
    private let name = EndpointName("hsm-b")

    /// A cluster with one key, and the CKA_ID of the key.
    private func cluster(seed: UInt64 = 1) throws -> (TestCluster, identity: [UInt8], label: String) {
        let cluster = TestCluster.ready(seed: seed)
        guard case .key(let key)? = cluster.generate(1, of: NodeID(1)) else { throw NoKey() }
        cluster.run { cluster.tokens.values.allSatisfy { $0.objects.count == 1 } }
        return (cluster, try #require(key.generated?.identity.bytes), key.label)
    }

    private struct NoKey: Error {}

    private func double(_ cluster: TestCluster, _ identity: [UInt8], secret: UInt64? = nil) throws {
        var object = try #require(cluster.tokens[name]?.objects[identity])
        if let secret { object.secret = secret }
        cluster.tokens[name]?.doubles[identity] = [object]
    }

    private func isReported(_ cluster: TestCluster) -> Bool {
        cluster.nodes.values.allSatisfy { model in
            model.notices.contains { $0.text.contains("has duplicates on hsm-b") }
        }
    }

    @Test(arguments: TestSelection.cases(1...4 as ClosedRange<UInt64>, first: 1))
    func theSecondObjectIsReportedAndRemoved(seed: UInt64) throws {
        let (cluster, identity, _) = try cluster(seed: seed)
        try double(cluster, identity)
        cluster.run { cluster.tokens[self.name]?.doubles[identity] == nil }
        #expect(cluster.tokens[name]?.doubles[identity] == nil)
        #expect(cluster.tokens[name]?.objects[identity] != nil && isReported(cluster))
        cluster.run(milliseconds: 25_000)
        for model in cluster.nodes.values {
            #expect(model.node.catalog.openDuplicates == [])
            #expect(model.node.catalog.keysInOrder.first?.verifiedEndpoints.count == 3)
            #expect(model.notices.filter { $0.text.contains("has duplicates") }.count == 1)
        }
        // Again, for the record of the first time must not hide the second.
        try double(cluster, identity)
        cluster.run { cluster.tokens[self.name]?.doubles[identity] == nil }
        #expect(cluster.tokens[name]?.doubles[identity] == nil && cluster.catalogsAgree)
    }

    @Test func theOneThatIsTheKeyIsKept() throws {
        let (cluster, identity, _) = try cluster()
        let right = try #require(cluster.tokens[name]?.objects[identity]?.secret)
        try double(cluster, identity)
        cluster.tokens[name]?.objects[identity]?.secret = 42
        cluster.run { cluster.tokens[self.name]?.doubles[identity] == nil }
        #expect(cluster.tokens[name]?.objects[identity]?.secret == right)
    }

    @Test func nothingIsDestroyedWhenNoneProvesItself() throws {
        let (cluster, identity, _) = try cluster()
        try double(cluster, identity, secret: 41)
        cluster.tokens[name]?.objects[identity]?.secret = 42
        cluster.run(milliseconds: 40_000)
        #expect(cluster.tokens[name]?.objects[identity]?.secret == 42)
        #expect(cluster.tokens[name]?.doubles[identity]?.first?.secret == 41)
        #expect(
            cluster.nodes.values.contains {
                $0.notices.contains { $0.text.contains("on hsm-b: none is the key") }
            })
    }

    @Test func theNextLeaderGoesOnAfterACallMayHaveTakenEffect() throws {
        let (cluster, identity, _) = try cluster()
        try double(cluster, identity)
        cluster.tokens[name]?.hanging = ["remove duplicates"]
        cluster.tokens[name]?.effectHappens = false
        let leader = try #require(cluster.leader)
        cluster.run {
            cluster.nodes[leader]?.node.catalog.duplicates.values.first?.state == .destroying
        }
        cluster.crash(leader)
        cluster.tokens[name]?.hanging = []
        cluster.run { cluster.tokens[self.name]?.doubles[identity] == nil }
        #expect(cluster.tokens[name]?.doubles[identity] == nil)
        #expect(cluster.tokens[name]?.objects[identity] != nil)
    }
}
