import ClusterModel
import KeyCatalog
import NodeCore
import Testing

// What the leader makes of reports about results, and of known-answer tests.

@Suite struct ResultTests {
    private let a = EndpointName("hsm-a"), b = EndpointName("hsm-b"), c = EndpointName("hsm-c")
    private let cluster = TestCluster.ready(adjust: { $0.knownAnswerPeriod = .seconds(40) })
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

    private func report(
        _ results: [(EndpointName, [UInt8])], age: Int64 = 0, times: Int = 1, length: Int = 16
    ) {
        let reports = results.map { name, result in
            var report = ResultReport(
                .disputed(call: [1], ResultDigest(length: result.count * length, hash: result)), on: name,
                key: key.operation, card: "staff/0A"
            )
            report.ageMilliseconds = age
            return report
        }
        for _ in 0..<times { ask(.reportResults(reports)) }
    }

    private var catalog: Catalog { cluster.leader.flatMap { cluster.nodes[$0]?.node.catalog } ?? Catalog() }

    private func corrupt(_ name: EndpointName) throws {
        cluster.tokens[name]?.objects[try #require(key.generated).identity.bytes]?.secret += 1_000
    }

    /// The endpoints whose object has the key's value.
    private var intact: [EndpointName] {
        [a, b, c].filter { secret(on: $0)?.description == key.generated?.proof.probe }
    }

    private func secret(on name: EndpointName) -> UInt64? {
        key.generated.flatMap { cluster.tokens[name]?.objects[$0.identity.bytes]?.secret }
    }

    private var verified: [EndpointName]? { catalog.keys[key.operation]?.verifiedEndpoints }

    @Test func outvotedHSMStaysOutUntilItIsEnabled() throws {
        report([(a, [1]), (b, [2]), (c, [2])], times: 2)
        report([(a, [1]), (b, [2])])
        #expect(catalog.endpointsInService == [a, b, c])
        report([(c, [2])])
        cluster.run(milliseconds: 30_000)
        let fault = try #require(catalog.endpoints[a]?.fault)
        #expect(catalog.endpointsInService == [b, c])
        #expect(fault.reason == "it was outvoted by hsm-b and hsm-c")
        #expect(fault.keys == [key.label] && fault.cards == ["staff/0A"])
        ask(.enableEndpoint(a))
        report([(a, [1]), (b, [2]), (c, [2])], age: 20_000, times: 3)
        #expect(catalog.endpointsInService == [a, b, c] && catalog.endpoints[a]?.fault == nil)
        #expect(cluster.catalogsAgree)
    }

    @Test func onlyATestConvictsAnHSMThatContradictsItself() {
        report([(a, [1]), (a, [2]), (b, [2]), (c, [2])], times: 4)
        ask(.reportResults([ResultReport(.wrong("an invalid signature"), on: a, key: key.operation)]))
        #expect(catalog.endpointsInService == [a, b, c])
        cluster.tokens[a]?.failsKnownAnswers = true
        report([(a, [1]), (a, [2])])
        #expect(catalog.endpointsInService == [b, c])
    }

    @Test func randomizedResultsTakeNoHSMOutOfService() {
        report([(a, [1]), (b, [2]), (c, [3]), (a, [4]), (b, [5]), (c, [6])])
        report([(b, [1])])
        #expect(catalog.endpointsInService == [a, b, c])
    }

    @Test func shortResultsAndOtherLengthsAreNoProofOfAFault() {
        report([(a, [1]), (b, [2]), (c, [2])], times: 4, length: 1)
        report([(a, [1, 1]), (b, [2]), (c, [2])], times: 4)
        #expect(catalog.endpointsInService == [a, b, c])
    }

    @Test func damagedReplicaIsReplacedAndItsHSMStaysInService() throws {
        try corrupt(b)
        // Session keys from the damaged replica keep losing votes after the repair.
        report([(a, [1]), (b, [2]), (c, [1])], times: 6)
        #expect(catalog.endpointsInService == [a, b, c] && intact == [a, b, c] && verified == [a, b, c])
    }

    @Test func votesThatADamagedReplicaLosesDuringItsTestDoNotCount() throws {
        try corrupt(b)
        cluster.tokens[b]?.slowness["known-answer test"] = 14_000
        report([(a, [1]), (b, [2]), (c, [1])], times: 4)
        cluster.tokens[b]?.slowness = [:]
        cluster.run(milliseconds: 8_000)
        #expect(catalog.endpointsInService == [a, b, c] && intact == [a, b, c])
    }

    @Test func damageIsFoundOnAnHSMWhoseEncryptionHangs() throws {
        cluster.run(milliseconds: 5_000)
        try #require(catalog.keys[key.operation]?.generated?.alternativeProofs != nil)
        try corrupt(b)
        cluster.tokens[b]?.alternatives.isEncryptionLate = true
        cluster.tokens[b]?.hanging = ["known-answer test"]
        report([(a, [1]), (b, [2])])
        cluster.run(milliseconds: 8_000)
        let notices = cluster.nodes.values.flatMap(\.notices).map(\.text)
        #expect(notices.count { $0.hasPrefix("cannot check the suspect replica") } == 1)
        #expect(catalog.endpointsInService == [a, b, c] && intact == [a, b, c])
    }

    @Test func lostVotesWithoutAProofAreOnlyLogged() {
        cluster.tokens[a]?.hanging = ["verify"]
        report([(a, [1]), (b, [2]), (c, [2])], times: 4)
        cluster.run(milliseconds: 60_000)
        let notices = cluster.nodes.values.flatMap(\.notices).map(\.text)
        #expect(notices.contains("endpoint hsm-a was outvoted by hsm-b and hsm-c"))
        #expect(catalog.endpoints[a]?.fault == nil)
    }

    @Test func hsmThatKeepsDamagingAReplicaIsFaulty() throws {
        for _ in 0..<3 {
            #expect(catalog.endpointsInService == [a, b, c])
            try corrupt(b)
            report([(a, [1]), (b, [2])])
        }
        #expect(catalog.endpointsInService == [a, c])
    }

    @Test func damagedReplicasStayIfNothingCanReplaceThem() throws {
        for name in [a, b, c] { try corrupt(name) }
        report([(a, [1]), (b, [2])], times: 8)
        #expect(verified == [] && catalog.endpointsInService == [a, b, c])
        #expect([a, b, c].compactMap(secret).count == 3)
    }

    @Test(arguments: [0, 1]) func copyFromADamagedSourceIsMadeAgainFromAnother(source: Int) throws {
        let target = try #require(key.verifiedEndpoints.first { !key.sources.contains($0) })
        try corrupt(key.sources[source])
        cluster.tokens[target]?.objects = [:]
        cluster.run(milliseconds: 20_000)
        #expect(intact.contains(target) && verified == [a, b, c] && catalog.endpointsInService == [a, b, c])
    }

    @Test func copyThatFailsItsProofIsDestroyed() throws {
        let target = try #require(key.verifiedEndpoints.first { !key.sources.contains($0) })
        for name in key.sources { cluster.tokens[name]?.wrapsWrongly = true }
        cluster.tokens[target]?.objects = [:]
        cluster.run(milliseconds: 20_000)
        #expect(secret(on: target) == nil && verified == key.sources && intact == key.sources)
    }

    @Test func keyIsGeneratedElsewhereIfItsOriginWrapsWrongly() throws {
        cluster.tokens[a]?.wrapsWrongly = true
        for request in 2...4 as ClosedRange<UInt64> {
            guard case .key(let key) = cluster.generate(request, of: NodeID(1)) else { throw NoKey() }
            #expect(key.generated?.endpoint != a)
        }
    }

    @Test func routineTestFindsAFaultWithoutUsingAStoredKey() {
        let before = cluster.tokens.mapValues(\.proofs)
        cluster.tokens[c]?.failsKnownAnswers = true
        cluster.run(milliseconds: 41_000)
        #expect(catalog.endpointsInService == [a, b] && cluster.tokens.mapValues(\.proofs) == before)
        #expect(catalog.endpoints[a]?.resultChecks?.testPassedAt != nil)
    }

    @Test(arguments: [false, true]) func removalIsNoWayAroundTheTest(isFaulty: Bool) {
        cluster.tokens[c]?.failsKnownAnswers = isFaulty
        ask(.removeEndpoint(c, isForced: true))
        ask(.enableEndpoint(c))
        cluster.run(milliseconds: 10_000)
        #expect(
            (catalog.endpoints[c]?.fault != nil) == isFaulty
                && catalog.endpoints[c]?.wasInService == !isFaulty)
    }

    @Test(arguments: [false, true]) func aRecordedFaultOutlastsRemovalAndTheLeader(isRepaired: Bool) throws {
        cluster.tokens[c]?.failsKnownAnswers = true
        ask(.reportResults([ResultReport(.suspect, on: c, key: nil)]))
        ask(.removeEndpoint(c, isForced: true))
        cluster.tokens[c]?.hanging = ["known-answer test"]
        ask(.enableEndpoint(c))
        cluster.run(milliseconds: 300_000)
        cluster.crash(try #require(cluster.leader))
        cluster.run(milliseconds: 10_000)
        #expect(catalog.endpointsInService == [a, b] && catalog.endpoints[c]?.fault == nil)
        cluster.tokens[c]?.hanging = []
        cluster.tokens[c]?.failsKnownAnswers = !isRepaired
        cluster.run(milliseconds: 70_000)
        #expect(catalog.endpoints[c]?.wasInService == isRepaired)
        #expect((catalog.endpoints[c]?.fault == nil) == isRepaired)
    }

    @Test(arguments: [(3_600, 3), (120, 1), (0, 0)] as [(Int64, Int)])
    func replicaChecksKeepToTheirBudget(perHour: Int64, checks: Int) throws {
        let cluster = TestCluster.ready(adjust: {
            ($0.replicaChecks.intervalSeconds, $0.replicaChecks.perHour) = (20, perHour)
        })
        _ = cluster.generate(1, of: NodeID(1))
        cluster.run(milliseconds: 25_000)
        let before = try #require(cluster.tokens[a]).proofs
        cluster.run(milliseconds: 60_000)
        #expect(cluster.tokens[a]?.proofs == before + checks)
    }

    @Test func uncheckedResultCausesAProofOfTheKeyThatWasUsed() throws {
        _ = cluster.generate(2, of: NodeID(1))
        try corrupt(a)
        ask(.reportResults([ResultReport(.unchecked(count: 1), on: a, key: key.operation)]))
        #expect(intact == [a, b, c])
        cluster.tokens[a]?.failsKnownAnswers = true
        ask(.reportResults([ResultReport(.unchecked(count: 1), on: a, key: key.operation, card: "staff/0B")]))
        #expect(catalog.endpoints[a]?.fault?.cards == ["staff/0B"])
    }

    @Test func uncheckedResultsAreAddedUp() {
        for count in [3, 4] { ask(.reportResults([ResultReport(.unchecked(count: count), on: a, key: nil)])) }
        #expect(catalog.endpoints[a]?.resultChecks?.uncheckedResults == 7)
    }
}
