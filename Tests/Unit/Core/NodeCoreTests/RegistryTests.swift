import ClusterModel
import KeyCatalog
import NodeCore
import TestSelection
import Testing

// Endpoints that are added while the cluster runs: they get all keys first and serve then.

@Suite struct RegistryTests {
    private let a = EndpointName("hsm-a"), b = EndpointName("hsm-b"), c = EndpointName("hsm-c")
    private let d = EndpointName("hsm-d"), e = EndpointName("hsm-e")

    private func definition(_ name: EndpointName) -> EndpointDefinition {
        EndpointDefinition(module: "/lib/m.so", token: "pkcs11:token=\(name)", pin: .credential("pin"))
    }

    private func add(_ name: EndpointName, _ number: UInt64 = 1) -> ClientRequest {
        .addEndpoint(name, definition(name), requestID: RequestID(high: 50, low: number))
    }

    private func ask(_ cluster: TestCluster, _ request: ClientRequest) -> ClientReply? {
        cluster.reply(cluster.ask(request, of: NodeID(2)), of: NodeID(2))
    }

    private func catalog(_ cluster: TestCluster) -> Catalog? {
        cluster.leader.flatMap { cluster.nodes[$0]?.node.catalog }
    }

    private func isServing(_ name: EndpointName, _ cluster: TestCluster) -> Bool {
        catalog(cluster)?.endpointsInService.contains(name) == true
    }

    private func makeKeys(_ numbers: ClosedRange<UInt64>, _ cluster: TestCluster) {
        for number in numbers {
            guard case .key = cluster.generate(number, of: NodeID(1)) else {
                Issue.record("no key was made")
                return
            }
        }
    }

    @Test func aNewEndpointServesOnlyAfterItHasEveryKey() {
        let cluster = TestCluster.ready()
        makeKeys(1...20, cluster)
        cluster.tokens[d] = ModelToken()
        #expect(ask(cluster, add(d)) == .done)
        var early = 0
        let isFull = cluster.run(until: {
            let keys = (catalog(cluster) ?? Catalog()).keysInOrder
            let isComplete = keys.allSatisfy { $0.verifiedEndpoints.contains(d) }
            if isServing(d, cluster), !isComplete { early += 1 }
            return isServing(d, cluster) && isComplete
        })
        #expect(isFull && early == 0)
        #expect(cluster.tokens[d]?.objects.count == 20)
        for model in cluster.nodes.values { #expect(model.node.endpointNames == [a, b, c, d]) }
        makeKeys(21...21, cluster)
        #expect(catalog(cluster)?.keysInOrder.last?.verifiedEndpoints == [a, b, c, d])
        cluster.run(milliseconds: 500)
        #expect(cluster.catalogsAgree)
    }

    @Test(arguments: TestSelection.sample([2, 30, 80, 200] as [Int64]))
    func aNewEndpointIsFilledThoughTheLeaderDies(moment: Int64) throws {
        let cluster = TestCluster.ready(seed: UInt64(moment) + 90)
        makeKeys(1...6, cluster)
        cluster.tokens[d] = ModelToken()
        let leader = try #require(cluster.leader)
        let other = leader == NodeID(1) ? NodeID(2) : NodeID(1)
        let number = cluster.ask(add(d), of: other)
        cluster.run(milliseconds: moment)
        cluster.crash(leader)
        #expect(cluster.reply(number, of: other) == .done)
        cluster.restart(leader)
        let isFull = cluster.run(until: {
            isServing(d, cluster)
                && catalog(cluster)?.keysInOrder.allSatisfy { $0.verifiedEndpoints == [a, b, c, d] } == true
        })
        #expect(isFull && cluster.tokens[d]?.objects.count == 6)
        // The restarted node knows it from its catalog, though its file does not name it.
        #expect(cluster.nodes[leader]?.node.endpointNames == [a, b, c, d])
    }

    @Test func aNewEndpointServesWithoutAKeyWhoseCopyKeepsFailing() throws {
        let cluster = TestCluster.ready()
        makeKeys(1...3, cluster)
        let secrets = try #require(cluster.tokens[a]).objects.values.map(\.secret).sorted()
        cluster.tokens[d] = ModelToken()
        cluster.tokens[d]?.unreadable = Set(secrets)
        #expect(ask(cluster, add(d)) == .done)
        #expect(!cluster.run(until: { isServing(d, cluster) }, atMost: 20_000))
        cluster.tokens[d]?.unreadable = [secrets[0]]
        #expect(cluster.run(until: { isServing(d, cluster) }, atMost: 120_000))
        #expect(cluster.tokens[d]?.objects.count == 2)
        cluster.tokens[d]?.unreadable = []
        #expect(cluster.run(until: { cluster.tokens[d]?.objects.count == 3 }, atMost: 120_000))
    }

    @Test func aNewEndpointOfAnEmptyClusterServesAtOnce() {
        let cluster = TestCluster.ready()
        cluster.tokens[d] = ModelToken()
        #expect(ask(cluster, add(d)) == .done)
        #expect(cluster.run(until: { isServing(d, cluster) }, atMost: 5_000))
    }

    /// A key whose only copies are out of reach must not keep a new endpoint from making new keys possible.
    @Test func aNewEndpointServesWithoutTheKeysThatNobodyCanGiveIt() {
        let cluster = TestCluster.ready()
        makeKeys(1...2, cluster)
        cluster.tokens[d] = ModelToken()
        cluster.tokens[e] = ModelToken()
        for name in [a, b, c] { cluster.take(name, away: true) }
        #expect(cluster.run(until: { catalog(cluster)?.endpointsInService.isEmpty == true }))
        #expect(ask(cluster, add(d, 1)) == .done)
        #expect(ask(cluster, add(e, 2)) == .done)
        #expect(cluster.run(until: { isServing(d, cluster) && isServing(e, cluster) }))
        makeKeys(3...3, cluster)
        #expect(catalog(cluster)?.keysInOrder.last?.verifiedEndpoints == [d, e])
    }

    @Test func aTokenThatBelongsToAnotherEndpointIsNotUsedTwice() throws {
        let cluster = TestCluster.ready()
        makeKeys(1...1, cluster)
        cluster.tokens[d] = ModelToken()
        cluster.tokens[d]?.serialNumber = "serial-hsm-a"
        cluster.tokens[d]?.label = "hsm-a"
        #expect(ask(cluster, add(d)) == .done)
        cluster.run(milliseconds: 5_000)
        #expect(!isServing(d, cluster) && catalog(cluster)?.endpoints[d]?.serialNumber == nil)
        // Not even a login is tried.
        #expect(cluster.tokens[d]?.loginAttempts == 0)
        let leader = try #require(cluster.leader.flatMap { cluster.nodes[$0]?.node })
        let seen = leader.gossip.observations.filter { $0.endpoint == d }
        #expect(
            !seen.isEmpty
                && seen.allSatisfy { $0.lastError?.contains("already belongs to endpoint hsm-a") == true })
    }

    @Test func ofTwoNewEndpointsWithOneTokenOneIsUsed() {
        let cluster = TestCluster.ready()
        for name in [d, e] {
            cluster.tokens[name] = ModelToken()
            cluster.tokens[name]?.serialNumber = "the-same"
            cluster.tokens[name]?.label = "shared"
        }
        #expect(ask(cluster, add(d, 1)) == .done)
        #expect(ask(cluster, add(e, 2)) == .done)
        cluster.run(milliseconds: 8_000)
        #expect([d, e].filter { isServing($0, cluster) }.count == 1)
    }

    @Test func aRejectedPINOfANewEndpointIsTriedOnceByOneNode() {
        let cluster = TestCluster.ready()
        cluster.tokens[d] = ModelToken()
        cluster.tokens[d]?.acceptsPIN = false
        #expect(ask(cluster, add(d)) == .done)
        cluster.run(milliseconds: 30_000)
        #expect(cluster.tokens[d]?.loginAttempts == 1)
        #expect(catalog(cluster)?.endpoints[d]?.rejectedBy != nil)
        // Corrected, taken out and put back: it is a new one and may be tried again.
        cluster.tokens[d]?.acceptsPIN = true
        for id in cluster.nodes.keys { cluster.nodes[id]?.pins[d] = .untried }
        #expect(ask(cluster, .removeEndpoint(d, isForced: false)) == .done)
        #expect(ask(cluster, .enableEndpoint(d)) == .done)
        #expect(cluster.run(until: { isServing(d, cluster) }))
    }

    @Test func anEndpointThatWasRemovedAndEnabledLivesAnew() throws {
        let cluster = TestCluster.ready()
        cluster.tokens[d] = ModelToken()
        #expect(ask(cluster, add(d)) == .done)
        #expect(cluster.run(until: { isServing(d, cluster) }))
        let node = try #require(cluster.nodes[NodeID(3)]?.node)
        let before = node.servedEndpoints
        #expect(ask(cluster, .removeEndpoint(d, isForced: false)) == .done)
        cluster.run(milliseconds: 200)
        #expect(cluster.nodes[NodeID(3)]?.node.endpointNames == [a, b, c])
        #expect(ask(cluster, .enableEndpoint(d)) == .done)
        #expect(cluster.run(until: { isServing(d, cluster) }))
        let after = try #require(cluster.nodes[NodeID(3)]?.node.servedEndpoints)
        #expect(after.map(\.name) == before.map(\.name) && after.last?.life != before.last?.life)
        #expect(after.dropLast() == before.dropLast())
        #expect(after.last?.definition == definition(d) && after.first?.definition == nil)
    }

    @Test func aFollowerThatGetsASnapshotServesWhatWasAddedMeanwhile() throws {
        let cluster = TestCluster.ready { $0.snapshotEntries = 20 }
        let follower = try #require(cluster.nodes.keys.sorted().first { $0 != cluster.leader })
        let asked = try #require(cluster.leader)
        cluster.crash(follower)
        cluster.tokens[d] = ModelToken()
        #expect(cluster.reply(cluster.ask(add(d), of: asked), of: asked) == .done)
        for number in 1...12 as ClosedRange<UInt64> { _ = cluster.generate(number, of: asked) }
        cluster.restart(follower)
        let isThere = cluster.run(until: {
            cluster.nodes[follower]?.node.endpointNames == [a, b, c, d]
                && cluster.nodes[follower]?.node.isReady(d) == true
        })
        #expect(isThere)
    }
}
