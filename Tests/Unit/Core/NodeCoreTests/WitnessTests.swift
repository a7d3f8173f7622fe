import ClusterModel
import EtcdLog
import KeyCatalog
import LogModel
import Testing

@testable import NodeCore

// Nodes 1 and 2 open all HSMs, and node 3 is a witness.

@Suite struct WitnessTests {
    private let witness = NodeID(3)
    private let hsm = TestCluster.endpointNames[0]

    private func settled(_ engine: ControlPlane.Engine = .builtin) throws -> TestCluster {
        let cluster = TestCluster.ready(engine: engine, etcd: engine == .etcd ? ModelEtcd(seed: 1) : nil) {
            $0.externalLog = { EtcdLog(cluster: "test", $0) }
            $0.isWitness = $0.id == NodeID(3)
        }
        cluster.run(milliseconds: 3_000)
        try #require(cluster.member(1).catalog.topology[witness]?.isWitness == true)
        return cluster
    }

    private func restartWithoutSetting(_ cluster: TestCluster) {
        let adjust = cluster.adjust
        cluster.adjust = {
            adjust(&$0)
            $0.isWitness = false
        }
        cluster.crash(witness)
        cluster.restart(witness)
        cluster.run(milliseconds: 3_000)
    }

    private func isKey(_ reply: ClientReply?) -> Bool { if case .key? = reply { true } else { false } }

    private func receive(_ message: PeerMessage, from peer: NodeID, at node: Node) -> NodeEffects {
        var (node, effects) = (node, NodeEffects())
        node.step(.received(message, from: peer), at: node.moment, into: &effects)
        return effects
    }

    private func forward(_ request: ClientRequest, from peer: NodeID, to leader: Node) -> [ClientReply] {
        let forwarded = ForwardedRequest(
            life: 1, sequence: 1, request: request, freshIdentifier: .init(high: 9, low: 9), askedAt: 0)
        return receive(.request(forwarded), from: peer, at: leader).send.compactMap {
            if case .answer(let answer) = $0.message { answer.reply } else { nil }
        }
    }

    @Test(arguments: [ControlPlane.Engine.builtin, .etcd])
    func clusterOutlivesItsLeaderWhenOnlyTheWitnessIsUpToDate(engine: ControlPlane.Engine) throws {
        let cluster = try settled(engine)
        let leader = try #require(cluster.leader)
        let other = NodeID(3 - leader.rawValue)
        var (witnessHasLed, keyTraffic) = (false, 0)
        cluster.observe = { [witness] node, effects in
            if node.settings.id == witness {
                witnessHasLed = witnessHasLed || node.isLeader
                keyTraffic += effects.calls.count
            }
            for envelope in effects.send where envelope.to == witness || node.settings.id == witness {
                if case .relayRequest = envelope.message { keyTraffic += 1 }
                if case .request(let sent) = envelope.message, sent.request.isWrite { keyTraffic += 1 }
            }
        }
        cluster.crash(other)
        #expect(cluster.defineType(1, through: leader))
        cluster.crash(leader)
        cluster.restart(other)
        #expect(cluster.run(until: { cluster.leader == other }))
        #expect(isKey(cluster.generate(1, of: other)))
        #expect(witnessHasLed == (engine == .builtin) && keyTraffic == 0 && cluster.catalogsAgree)
    }

    @Test func requestsWaitWhileTheWitnessLeads() throws {
        let cluster = try settled()
        let leader = try #require(cluster.leader)
        let other = NodeID(3 - leader.rawValue)
        cluster.crash(other)
        #expect(cluster.defineType(1, through: leader))
        cluster.crash(leader)
        cluster.loses = { if case .raft(.timeoutNow) = $0.message { true } else { false } }
        cluster.restart(other)
        try #require(cluster.run(until: { cluster.nodes[other]?.node.log.leader == witness }))
        let generate = ClientRequest.GenerateKey(
            requestID: .init(high: 5, low: 1), keyStore: nil, algorithm: .aes256)
        let (change, read) = (
            cluster.ask(.generateKey(generate), of: other), cluster.ask(.confirmRead, of: other)
        )
        cluster.run(milliseconds: 6_000)
        #expect(cluster.leader == witness && cluster.nodes[other]?.replies[change] == nil)
        #expect(try cluster.reply(read, of: other) == .committed(cluster.member(3).appliedIndex))
        cluster.loses = nil
        #expect(isKey(cluster.reply(change, of: other)))
    }

    @Test(arguments: [ControlPlane.Engine.builtin, .etcd])
    func aWitnessStaysOneUntilItIsConverted(engine: ControlPlane.Engine) throws {
        let cluster = try settled(engine)
        restartWithoutSetting(cluster)
        let leader = try cluster.member(#require(cluster.leader).rawValue)
        let rejection = leader.rejection(ofWitness: witness)
        #expect(leader.catalog.topology[witness]?.isWitness == true && !leader.sharesSecrets(with: witness))
        #expect(
            try cluster.member(3).servedEndpoints.isEmpty && cluster.generate(1, of: witness) == rejection)
        #expect(forward(.drainEndpoint(hsm), from: witness, to: leader) == [rejection])
        let relayed = PeerMessage.relayRequest(
            RelayRequest(
                incarnation: 99, sequence: 1, receiver: leader.life, endpoint: hsm,
                serialNumber: "serial-hsm-a",
                request: .transportKey, deadlineMilliseconds: 1_000, mayForward: false))
        let member = NodeID(3 - leader.settings.id.rawValue)
        #expect(receive(relayed, from: witness, at: leader).calls.isEmpty)
        #expect(receive(relayed, from: member, at: leader).calls.map(\.peer) == [member])

        let placement = try #require(leader.placementAsFullMember(of: witness))
        #expect(
            cluster.reply(cluster.ask(.change(.topology(.placeNode(placement))), of: member), of: member)
                == .done)
        cluster.run(milliseconds: 3_000)
        #expect(try cluster.member(3).isReady(hsm) && isKey(cluster.generate(2, of: witness)))
    }

    @Test func leadershipIsNotTransferredToAWitness() throws {
        let cluster = try settled()
        let reply = cluster.reply(cluster.ask(.transferLeadership(to: witness), of: NodeID(1)), of: NodeID(1))
        #expect(reply == .refused(.transferFailed(to: witness, reason: "the node is a witness")))
    }

    @Test func theLastFullVoterIsNotRemoved() throws {
        let cluster = try settled()
        let one = NodeID(1)
        #expect(cluster.reply(cluster.ask(.removeNode(NodeID(2)), of: one), of: one) == .done)
        let reply = cluster.reply(cluster.ask(.removeNode(one), of: one), of: one)
        #expect(reply == .refused(.catalog(.outOfBounds("only witnesses would remain as voters"))))
    }

    @Test func aFollowerCannotPinATransportKey() throws {
        let cluster = try settled()
        let leader = try cluster.member(#require(cluster.leader).rawValue)
        let own = TransportPublicKey(modulus: [1], publicExponent: [3])
        let enrolment = CatalogCommand.enrolEndpoint(
            hsm, serialNumber: "s", tokenLabel: "t", transportKey: own)
        let replies = forward(.change(enrolment), from: NodeID(3 - leader.settings.id.rawValue), to: leader)
        #expect(replies == [.refused(.catalog(.outOfBounds("only the leader issues this command")))])
    }
}
