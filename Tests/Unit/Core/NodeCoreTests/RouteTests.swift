import ClusterModel
import KeyCatalog
import Raft
import Testing

@testable import NodeCore

// The leader reaches HSMs through other nodes.

extension TestCluster {
    /// A settled cluster that node 3 leads. `serving` lists the nodes of hsm-a, hsm-b and hsm-c.
    static func placed(
        _ serving: [[UInt64]], sites: [UInt64: String] = [:],
        adjust: @escaping (inout NodeSettings) -> Void = { _ in }
    ) throws -> TestCluster {
        let cluster = ready { settings in
            settings.site = sites[settings.id.rawValue]
            if !serving.joined().contains(settings.id.rawValue) { settings.endpoints = [] }
            for (name, nodes) in zip(endpointNames, serving) {
                settings.endpointNodes[name] = nodes.map { NodeID($0) }
            }
            adjust(&settings)
        }
        cluster.run(milliseconds: 3_000)
        _ = cluster.reply(cluster.ask(.transferLeadership(to: NodeID(3)), of: NodeID(3)), of: NodeID(3))
        cluster.run(milliseconds: 500)
        try #require(cluster.leader == NodeID(3))
        return cluster
    }

    func keyGenerated(_ request: UInt64) throws -> ManagedKey {
        let reply = generate(request, of: NodeID(3))
        let key: ManagedKey? = if case .key(let key) = reply { key } else { nil }
        return try #require(key, "\(String(describing: reply))")
    }

    func member(_ number: UInt64) throws -> Node { try #require(nodes[NodeID(number)]).node }
}

@Suite struct RouteTests {
    private let names = TestCluster.endpointNames
    private let behindTwo: [[UInt64]] = [[1, 2], [1, 2], [1, 2]]

    @Test(arguments: [[[1], [2], [3]], [[1, 2], [1, 2], [1, 2]], [[1], [1], [1]]] as [[[UInt64]]])
    func keysReachEveryHSMThatSomeNodeOpens(serving: [[UInt64]]) throws {
        let cluster = try TestCluster.placed(serving)
        #expect(try cluster.keyGenerated(1).verifiedEndpoints == names)
        for number in 1...3 as ClosedRange<UInt64> {
            let node = try cluster.member(number)
            #expect(names.map { node.nodes(serving: $0).map(\.rawValue) } == serving)
        }
        #expect(names.map { cluster.tokens[$0]?.loginAttempts } == serving.map(\.count))
    }

    @Test func routesPreferTheOwnNodeThenTheOwnSite() throws {
        let cluster = try TestCluster.placed(
            [[1, 2, 3], [1], [2]], sites: [1: "east", 2: "west", 3: "west"])
        #expect(try cluster.member(3).routes(to: names[0]).map(\.rawValue) == [3, 2, 1])
    }

    @Test func vendorsAreReportedAndRecorded() throws {
        let name = names[0]
        let cluster = try TestCluster.placed(behindTwo) {
            if $0.id != NodeID(3) { $0.endpointVendors[name] = $0.id == NodeID(1) ? "luna" : "acme" }
        }
        #expect(try cluster.member(3).configuredVendors(of: name) == ["luna", "acme"])
        #expect(try cluster.member(2).configuredVendors(of: name) == ["acme", "luna"])
        #expect(try cluster.member(3).configuredVendors(of: names[1]).isEmpty)
        let recorded = try #require(try cluster.member(3).catalog.topology[NodeID(2)])
        #expect(recorded.hasVendors)
    }

    @Test func aSilentRelayIsPassedOver() throws {
        let cluster = try TestCluster.placed(behindTwo)
        cluster.nodes[NodeID(1)]?.isUp = false
        #expect(try cluster.keyGenerated(1).verifiedEndpoints == names)
    }

    @Test func anEjectedRouteIsUsedAgainAfterItRecovers() throws {
        let cluster = try TestCluster.placed(behindTwo)
        var isLossy = true
        var relays: [UInt64] = []
        cluster.loses = { envelope in
            guard case .relayRequest(let call) = envelope.message else { return false }
            if case .generate = call.request { relays.append(envelope.to.rawValue) }
            return isLossy && envelope.to == NodeID(1)
        }
        _ = try cluster.keyGenerated(1)
        isLossy = false
        cluster.run(milliseconds: 10_000)
        _ = try cluster.keyGenerated(2)
        #expect(relays == [2, 1])
    }

    @Test func aBrokenLinkIsBypassedThroughAThirdNode() throws {
        let cluster = try TestCluster.placed([[1], [1], [2]])
        cluster.cut = [[NodeID(1), NodeID(3)], [NodeID(3), NodeID(1)]]
        cluster.post(.linkChanged(NodeID(1), isUp: false), to: NodeID(3))
        cluster.post(.linkChanged(NodeID(3), isUp: false), to: NodeID(1))
        #expect(try cluster.keyGenerated(1).verifiedEndpoints == names)
    }

    @Test func aGenerationWhoseResponseIsLostIsFoundAndNotRepeated() throws {
        let cluster = try TestCluster.placed(behindTwo)
        var generations: [UInt64] = []
        cluster.loses = { envelope in
            if case .relayRequest(let call) = envelope.message, case .generate = call.request {
                generations.append(call.sequence)
            }
            guard case .relayResponse(let response) = envelope.message else { return false }
            return generations.contains(response.sequence)
        }
        #expect(try cluster.keyGenerated(1).attempts.count == 1)
        #expect(generations.count == 1)
    }

    @Test func aSlowHSMIsNotMistakenForASilentRelay() throws {
        let cluster = try TestCluster.placed(behindTwo)
        for name in names { cluster.tokens[name]?.slowness["generate"] = 4_000 }
        _ = try cluster.keyGenerated(1)
        #expect(cluster.nodes[NodeID(3)]?.notices.filter { $0.text.contains("failed") } == [])
    }

    @Test func aRelayExecutesARequestOnceAndNeverALogin() throws {
        var relay = try TestCluster.placed(behindTwo).member(1)
        func calls(_ request: EndpointRequest, _ sequence: UInt64, serial: String = "serial-hsm-a") -> Int {
            let message = RelayRequest(
                incarnation: 9, sequence: sequence, receiver: relay.life, endpoint: names[0],
                serialNumber: serial,
                request: request, deadlineMilliseconds: 1_000, mayForward: false)
            var effects = NodeEffects()
            relay.step(.received(.relayRequest(message), from: NodeID(3)), at: relay.moment, into: &effects)
            return effects.calls.count
        }
        #expect([calls(.transportKey, 2), calls(.transportKey, 1), calls(.transportKey, 2)] == [1, 1, 0])
        #expect(
            [calls(.logIn, 3), calls(.forgetRejectedPIN, 4), calls(.inspect, 5, serial: "other")] == [
                0, 0, 0,
            ])
    }

    @Test func gossipOffersAndTheGatewayFollowOneStatus() throws {
        let cluster = try TestCluster.placed([[1], [1], [2]])
        let token = try #require(cluster.member(1).localEndpoints[names[0]]?.token)
        var swapped = token
        swapped.serialNumber = "other"
        let cases: [(state: TokenHostState, isReady: Bool, isUnusable: Bool)] = [
            (.serving(swapped, pin: .accepted), false, true),
            (.failed(EndpointFailure(.tokenNotFound, detail: "removed")), false, true),
            (.failed(EndpointFailure(.tokenHostLost, detail: "no connection")), false, false),
            (.serving(token, pin: .accepted), true, false),
        ]
        for (state, isReady, isUnusable) in cases {
            cluster.post(.tokenHost(names[0], state), to: NodeID(1))
            cluster.run(milliseconds: 1_500)
            let (node, peer) = (try cluster.member(1), try cluster.member(2))
            let status = try #require(node.routeStatuses(calls: [:])[names[0]])
            let gossiped = node.gossip.observations.first { $0.endpoint == names[0] }
            #expect(gossiped?.health == status.health)
            #expect((status.health == .ready) == isReady)
            #expect(peer.isReachable(names[0]) == isReady)
            #expect(node.unusableEndpoints.contains(names[0]) == isUnusable)
        }
    }

    @Test func aStartingNodeWithoutHSMsKnowsMechanismsAndTopologyFromItsCatalog() throws {
        let cluster = try TestCluster.placed([[1], [1], [2]], sites: [1: "east", 2: "west"])
        var token = try #require(cluster.member(1).localEndpoints[names[0]]?.token)
        token.mechanismDetails = [
            MechanismDescription(type: 0x1081, minimumKeySize: 16, maximumKeySize: 32, flags: 1)
        ]
        cluster.post(.tokenHost(names[0], .serving(token, pin: .accepted)), to: NodeID(1))
        cluster.run(milliseconds: 1_000)
        for id in cluster.nodes.keys { cluster.crash(id) }
        cluster.restart(NodeID(3))
        let node = try cluster.member(3)
        #expect(node.mechanisms(of: names[0]) == token.mechanismDetails)
        #expect(node.site(of: NodeID(2)) == "west" && node.nodes(serving: names[2]) == [NodeID(2)])
        #expect(node.servedEndpoints.isEmpty && !node.isReachable(names[0]))
    }
}
