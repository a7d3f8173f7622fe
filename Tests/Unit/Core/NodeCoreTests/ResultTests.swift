import ClusterModel
import KeyCatalog
import NodeCore
import Testing

// What the leader makes of reports about results, and of known-answer tests.

@Suite struct ResultTests {
    private let a = EndpointName("hsm-a"), b = EndpointName("hsm-b"), c = EndpointName("hsm-c")
    private let cluster = TestCluster.ready()
    private let key: ManagedKey

    private struct NoKey: Error {}

    init() throws {
        guard case .key(let key) = cluster.generate(1, of: NodeID(1)) else { throw NoKey() }
        self.key = key
    }

    private func ask(_ request: ClientRequest) {
        #expect(cluster.reply(cluster.ask(request, of: NodeID(2)), of: NodeID(2)) == .done)
        cluster.run(milliseconds: 3_000)
    }

    private func report(_ results: [(EndpointName, [UInt8])], age: Int64 = 0) {
        let reports = results.map { name, result in
            var report = ResultReport(
                .disputed(call: [1], ResultDigest(of: result)), on: name, key: key.operation, card: "staff/0A"
            )
            report.ageMilliseconds = age
            return report
        }
        ask(.reportResults(reports))
    }

    private var catalog: Catalog { cluster.leader.flatMap { cluster.nodes[$0]?.node.catalog } ?? Catalog() }

    private func corrupt(_ name: EndpointName) throws {
        cluster.tokens[name]?.objects[try #require(key.generated).identity.bytes]?.secret += 1_000
    }

    @Test func outvotedHSMStaysOutUntilItIsEnabled() throws {
        report([(a, [1]), (b, [2])])
        #expect(catalog.endpointsInService == [a, b, c])
        report([(c, [2])])
        cluster.run(milliseconds: 30_000)
        let fault = try #require(catalog.endpoints[a]?.fault)
        #expect(catalog.endpointsInService == [b, c])
        #expect(fault.reason == "it was outvoted by hsm-b and hsm-c")
        #expect(fault.keys == [key.label] && fault.cards == ["staff/0A"])
        ask(.enableEndpoint(a))
        report([(a, [1]), (b, [2]), (c, [2])], age: 20_000)
        #expect(catalog.endpointsInService == [a, b, c] && catalog.endpoints[a]?.fault == nil)
        #expect(cluster.catalogsAgree)
    }

    @Test func hsmThatContradictsItselfLeavesServiceOnceAnotherConfirmsOneResult() {
        report([(a, [1]), (a, [2])])
        #expect(catalog.endpointsInService == [a, b, c])
        report([(b, [2])])
        #expect(catalog.endpointsInService == [b, c])
    }

    @Test func hsmThatContradictsItselfIsTested() throws {
        try corrupt(a)
        report([(a, [1]), (a, [2])])
        #expect(catalog.endpointsInService == [b, c])
    }

    @Test func randomizedResultsTakeNoHSMOutOfService() {
        report([(a, [1]), (b, [2]), (c, [3]), (a, [4]), (b, [5]), (c, [6])])
        report([(b, [1])])
        #expect(catalog.endpointsInService == [a, b, c])
    }

    @Test func resultOfAnotherLengthIsNoProofOfAFault() {
        report([(a, [1, 1]), (b, [2]), (c, [2])])
        #expect(catalog.endpointsInService == [a, b, c])
    }

    @Test func recordedProofDecidesBetweenTwo() throws {
        try corrupt(b)
        report([(a, [1]), (b, [2])])
        #expect(catalog.endpointsInService == [a, c])
    }

    @Test func routineTestFindsAFaultWithoutAnyCall() throws {
        try corrupt(c)
        cluster.run(milliseconds: 301_000)
        #expect(catalog.endpointsInService == [a, b])
        #expect(catalog.endpoints[c]?.fault?.keys == [key.label])
        #expect(catalog.endpoints[a]?.resultChecks?.testPassedAt != nil)
    }

    @Test func uncheckedResultCausesATest() throws {
        try corrupt(a)
        ask(.reportResults([ResultReport(.unchecked(count: 1), on: a, key: key.operation, card: "staff/0B")]))
        #expect(catalog.endpoints[a]?.fault?.cards == ["staff/0B"])
    }

    @Test func uncheckedResultsAreAddedUp() {
        for count in [3, 4] { ask(.reportResults([ResultReport(.unchecked(count: count), on: a, key: nil)])) }
        #expect(catalog.endpoints[a]?.resultChecks?.uncheckedResults == 7)
    }
}
