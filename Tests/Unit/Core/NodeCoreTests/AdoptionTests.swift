// Taking over keys of other programs in virtual time, and deciding how labels are read.

import ClusterModel
import KeyCatalog
import NodeCore
import TestSelection
import Testing

private struct UnexpectedReply: Error { var reply: ClientReply? }

private func key(_ reply: ClientReply?) throws -> ManagedKey {
    guard case .key(let key) = reply else { throw UnexpectedReply(reply: reply) }
    return key
}

private func refusal(_ reply: ClientReply?) throws -> ClientRefusal {
    guard case .refused(let refusal) = reply else { throw UnexpectedReply(reply: reply) }
    return refusal
}

private let secret: UInt64 = 424_242
private let endpoint = EndpointName("hsm-b")

private func adoption(
    _ label: String, request: UInt64 = 1, checkValue: String = "424242", isAlone: Bool = false
) -> ClientRequest {
    var source = ManagedKey.AdoptedFrom(endpoint: endpoint, object: ForeignKey(label: label, identity: [9]))
    if isAlone { (source.holders, source.minimumReplicas) = ([endpoint], 1) }
    return .adoptKey(
        .init(
            requestID: .init(high: 11, low: request), algorithm: .aes256, parameters: .init(comment: "old"),
            source: source, keyCheckValue: checkValue))
}

@Suite struct AdoptionTests {
    private func cluster(_ seed: UInt64 = 1) -> TestCluster {
        let cluster = TestCluster.ready(seed: seed)
        cluster.checkValueOf = { _ in "424242" }
        cluster.tokens[endpoint]?.foreign = ["CMS MK 4099": secret, "CMS MK 00": secret]
        return cluster
    }

    @Test func aFoundKeyKeepsItsNumberAndIsCopied() throws {
        let cluster = cluster()
        let number = cluster.ask(adoption("CMS MK 4099"), of: NodeID(1))
        let made = try key(cluster.reply(number, of: NodeID(1)))
        #expect(made.label == "CMS MK 4099" && made.number == 4_099 && made.verifiedEndpoints.count == 3)
        #expect(made.generated?.endpoint == endpoint)
        // The next one counts on, and the older one with a lower number does not become the one in use.
        let next = try key(cluster.generate(5, of: NodeID(2)))
        #expect(next.label == "CMS MK 4100")
        let old = cluster.ask(adoption("CMS MK 00", request: 2), of: NodeID(3))
        #expect(try key(cluster.reply(old, of: NodeID(3))).label == "CMS MK 00")
        let leader = try #require(cluster.leader)
        #expect(cluster.nodes[leader]?.node.catalog.activeKeyStore?.activeKey == next.operation)
        // The same request again, and the same key again.
        let again = cluster.ask(adoption("CMS MK 4099"), of: NodeID(3))
        #expect(try key(cluster.reply(again, of: NodeID(3))).operation == made.operation)
        let twice = cluster.ask(adoption("CMS MK 4099", request: 3), of: NodeID(3))
        #expect(
            try refusal(cluster.reply(twice, of: NodeID(3))) == .catalog(.labelTaken("CMS MK 4099")))
    }

    @Test(arguments: TestSelection.sample(stride(from: 0, to: 40, by: 5)))
    func aLeaderThatDiesAtAnyMomentLeavesNoHalfAdoptedKey(moment: Int) throws {
        let cluster = cluster(UInt64(moment) + 500)
        let leader = try #require(cluster.leader)
        let other = leader == NodeID(1) ? NodeID(2) : NodeID(1)
        let number = cluster.ask(adoption("CMS MK 4099"), of: other)
        cluster.run(milliseconds: Int64(moment))
        cluster.crash(leader)
        #expect(try key(cluster.reply(number, of: other)).verifiedEndpoints.count >= 2)
        cluster.restart(leader)
        cluster.run(milliseconds: 25_000)
        #expect(cluster.catalogsAgree)
        for token in cluster.tokens.values { #expect(token.objects.count == 1) }
        #expect(cluster.tokens[endpoint]?.foreign.count == 2)
    }

    @Test func aKeyWithAnotherCheckValueIsNotAdopted() throws {
        let cluster = cluster()
        let number = cluster.ask(adoption("CMS MK 4099", checkValue: "000000"), of: NodeID(1))
        guard case .generationFailed(_, let reason) = try refusal(cluster.reply(number, of: NodeID(1))) else {
            Issue.record("another refusal")
            return
        }
        #expect(reason.contains("another check value"))
        // What was copied is destroyed; the original stays, and may be adopted with the right one.
        cluster.run(milliseconds: 30_000)
        #expect(cluster.tokens[endpoint]?.objects.isEmpty == true)
        let again = cluster.ask(adoption("CMS MK 4099", request: 2), of: NodeID(1))
        #expect(try key(cluster.reply(again, of: NodeID(1))).label == "CMS MK 4099")
    }

    @Test func aKeyThatMayNotLeaveIsAdoptedWhereItsVendorHasPutIt() throws {
        let cluster = cluster()
        for name in TestCluster.endpointNames {
            cluster.tokens[name]?.foreign = ["CMS MK 4099": secret]
            cluster.tokens[name]?.foreignStays = true
        }
        let number = cluster.ask(adoption("CMS MK 4099"), of: NodeID(1))
        #expect(try key(cluster.reply(number, of: NodeID(1))).verifiedEndpoints.count >= 2)
        // Where it stands nowhere else, it cannot be made redundant.
        let alone = self.cluster(9)
        alone.tokens[endpoint]?.foreignStays = true
        let other = alone.ask(adoption("CMS MK 4099"), of: NodeID(1))
        guard case .generationFailed(_, let reason) = try refusal(alone.reply(other, of: NodeID(1))) else {
            Issue.record("another refusal")
            return
        }
        #expect(reason.contains("not extractable"))
    }

    @Test func aKeyOnOneHSMLacksNothingAndGainsTheVendorsLaterCopies() throws {
        let cluster = cluster()
        cluster.checkValueOf = { "\($0)" }
        for name in TestCluster.endpointNames { cluster.tokens[name]?.foreignStays = true }
        let number = cluster.ask(adoption("CMS MK 4099", isAlone: true), of: NodeID(1))
        let adopted = try key(cluster.reply(number, of: NodeID(1)))
        #expect(adopted.verifiedEndpoints == [endpoint])
        #expect(try key(cluster.generate(5, of: NodeID(2))).verifiedEndpoints.count >= 2)
        let catalog = try cluster.member(2).catalog
        #expect(catalog.hasNeverSource(adopted))
        #expect(!TestCluster.endpointNames.contains { catalog.lacks(adopted, on: $0) })

        cluster.tokens[EndpointName("hsm-a")]?.foreign = ["CMS MK 4099": secret]
        cluster.tokens[EndpointName("hsm-c")]?.foreign = ["CMS MK 4099": secret + 1]
        cluster.run(milliseconds: 90_000)
        let holders = try cluster.member(1).catalog.keys[adopted.operation]?.verifiedEndpoints
        #expect(holders == [EndpointName("hsm-a"), endpoint])
        #expect(cluster.tokens[EndpointName("hsm-c")]?.objects.count == 1)
    }

    @Test func aLostReplicaIsNotCopiedFromAReplacedOriginal() throws {
        let cluster = cluster()
        cluster.checkValueOf = { "\($0)" }
        for name in TestCluster.endpointNames {
            cluster.tokens[name]?.foreign = ["CMS MK 4099": secret]
            cluster.tokens[name]?.foreignStays = true
        }
        _ = try key(cluster.reply(cluster.ask(adoption("CMS MK 4099"), of: NodeID(1)), of: NodeID(1)))
        cluster.run(milliseconds: 25_000)
        cluster.tokens[endpoint]?.foreign = ["CMS MK 4099": secret + 1]
        cluster.tokens[endpoint]?.objects = [:]
        cluster.run(milliseconds: 30_000)
        #expect(cluster.tokens[endpoint]?.objects.isEmpty == true)
        cluster.tokens[endpoint]?.foreign = ["CMS MK 4099": secret]
        cluster.run(milliseconds: 90_000)
        #expect(cluster.tokens[endpoint]?.objects.values.map(\.secret) == [secret])
    }

    @Test func labelsInQuestionBlockNewKeysUntilItIsDecided() throws {
        for (numbering, label) in [
            (KeyLabel.Numbering.decimal, "CMS MK 4100"), (.hexadecimal, "CMS MK 409B"),
        ] {
            let cluster = TestCluster.ready()
            cluster.tokens[endpoint]?.foreignLabels = ["CMS MK 4099", "CMS MK 409A"]
            guard case .catalog(.labelAmbiguous) = try refusal(cluster.generate(1, of: NodeID(1))) else {
                Issue.record("it was not blocked")
                return
            }
            let decided = cluster.ask(.decideNumbering(numbering), of: NodeID(2))
            #expect(cluster.reply(decided, of: NodeID(2)) == .done)
            #expect(try key(cluster.generate(2, of: NodeID(1))).label == label)
            let other: KeyLabel.Numbering = numbering == .decimal ? .hexadecimal : .decimal
            let changed = cluster.ask(.decideNumbering(other), of: NodeID(2))
            #expect(
                try refusal(cluster.reply(changed, of: NodeID(2))) == .catalog(.numberingDecided(numbering)))
            #expect(cluster.catalogsAgree)
        }
    }
}
