import ClusterModel
import KeyCatalog
import NodeCore
import Testing

// An endpoint is tried out before it is added: opened by all nodes, written to by none.

@Suite struct TrialTests {
    private let trial = EndpointName("check-1"), d = EndpointName("hsm-d")
    private let definition = EndpointDefinition(
        module: "/lib/m.so", token: "pkcs11:token=d", pin: .credential("pin"))

    private func ask(_ cluster: TestCluster, _ request: ClientRequest) -> ClientReply? {
        cluster.reply(cluster.ask(request, of: NodeID(2)), of: NodeID(2))
    }

    private func record(_ name: EndpointName, _ cluster: TestCluster) -> EndpointRecord? {
        cluster.leader.flatMap { cluster.nodes[$0]?.node.catalog.endpoints[name] }
    }

    @Test func everyNodeLogsInAndNothingStays() {
        let cluster = TestCluster.ready()
        guard case .key = cluster.generate(1, of: NodeID(1)) else {
            Issue.record("no key was made")
            return
        }
        cluster.tokens[trial] = ModelToken()
        #expect(ask(cluster, .change(.tryEndpoint(trial, definition))) == .done)
        #expect(cluster.run(until: { cluster.tokens[trial]?.loginAttempts == 3 }))
        cluster.run(milliseconds: 5_000)
        #expect(record(trial, cluster)?.isInService == false && record(trial, cluster)?.isEnrolled == false)
        #expect(cluster.tokens[trial]?.objects.isEmpty == true)
        #expect(ask(cluster, .change(.tryEndpoint(trial, nil))) == .done)
        cluster.run(milliseconds: 500)
        #expect(record(trial, cluster) == nil)
        for model in cluster.nodes.values { #expect(!model.node.endpointNames.contains(trial)) }
        #expect(cluster.catalogsAgree)
    }

    @Test func aRejectedPINIsNeverTriedAgainUnderWhateverName() {
        let cluster = TestCluster.ready()
        for name in [trial, d] {
            cluster.tokens[name] = ModelToken()
            cluster.tokens[name]?.acceptsPIN = false
        }
        for _ in 1...3 {
            #expect(ask(cluster, .change(.tryEndpoint(trial, definition))) == .done)
            cluster.run(milliseconds: 5_000)
            #expect(ask(cluster, .change(.tryEndpoint(trial, nil))) == .done)
            // Its node forgets what it knew of the PIN.
            for id in cluster.nodes.keys { cluster.nodes[id]?.pins[trial] = .untried }
        }
        #expect(cluster.tokens[trial]?.loginAttempts == 1)
        let add = ClientRequest.addEndpoint(d, definition, requestID: RequestID(high: 5, low: 1))
        #expect(ask(cluster, add) == .done)
        cluster.run(milliseconds: 5_000)
        #expect(cluster.tokens[d]?.loginAttempts == 0 && record(d, cluster)?.rejectedBy != nil)
        // An operator has corrected it.
        cluster.tokens[d]?.acceptsPIN = true
        #expect(ask(cluster, .retryLogin(d)) == .done)
        #expect(cluster.run(until: { record(d, cluster)?.isInService == true }))
        #expect(record(trial, cluster) == nil)
    }

    @Test func aNodeThatCannotReadItsPINDoesNotKeepOthersFromLoggingIn() throws {
        let cluster = TestCluster.ready()
        cluster.tokens[trial] = ModelToken()
        let leader = try #require(cluster.leader)
        cluster.tokens[trial]?.nodesWithoutPIN = [leader]
        #expect(ask(cluster, .change(.tryEndpoint(trial, definition))) == .done)
        cluster.run(milliseconds: 5_000)
        #expect(cluster.tokens[trial]?.loginAttempts == 2)
    }

    @Test func whatNobodyEndsIsOverAfterAMinute() {
        let cluster = TestCluster.ready()
        cluster.tokens[trial] = ModelToken()
        #expect(ask(cluster, .change(.tryEndpoint(trial, definition))) == .done)
        cluster.run(milliseconds: 30_000)
        #expect(record(trial, cluster)?.withdrawal == .trial)
        #expect(cluster.run(until: { record(trial, cluster) == nil }, atMost: 40_000))
    }

    @Test func aTrialEndsAMinuteAfterItsLastRenewal() {
        let cluster: TestCluster = TestCluster.ready()
        cluster.tokens[trial] = ModelToken()
        #expect(ask(cluster, .change(.tryEndpoint(trial, definition))) == .done)
        let results: TrialResults = TrialResults(
            Qualification(profile: .full, usedTokenObjects: false), after: .full)
        let renewal: ClientRequest = .change(.hsm(.recordTrials(trial, results)))
        for _ in 1...2 {
            #expect(ask(cluster, renewal) == .done)
            cluster.run(milliseconds: 45_000)
            #expect(record(trial, cluster)?.withdrawal == .trial)
        }
        #expect(cluster.run(until: { record(trial, cluster) == nil }, atMost: 20_000))
        #expect(ask(cluster, renewal) != .done && record(trial, cluster) == nil)
    }
}
