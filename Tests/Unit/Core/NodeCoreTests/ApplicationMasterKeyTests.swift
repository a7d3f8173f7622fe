import ClusterModel
import KeyCatalog
import NodeCore
import TestSelection
import Testing

// Master keys that applications make or bring in through PKCS#11: a secret key whose label is a master key's is one.

@Suite struct ApplicationMasterKeyTests {
    private struct UnexpectedReply: Error { var reply: ClientReply? }

    private func wanted(_ label: String, mechanism: UInt64 = 0x1080, bytes: UInt64 = 32) -> ApplicationKey {
        ApplicationKey(
            mechanism: mechanism,
            template: [
                ObjectAttribute(CKA.LABEL, Array(label.utf8)),
                ObjectAttribute(CKA.ID, [7]),
                ObjectAttribute(CKA.VALUE_LEN, number: bytes),
            ], publicTemplate: nil
        ).completed()
    }

    private func ask(_ label: String, _ number: UInt64, _ cluster: TestCluster, of node: UInt64 = 1) -> UInt64
    {
        let request = ClientRequest.objects(.generate(wanted(label)), requestID: .init(high: 9, low: number))
        return cluster.ask(request, of: NodeID(node))
    }

    private func key(_ reply: ClientReply?) throws -> ManagedKey {
        guard case .key(let key) = reply else { throw UnexpectedReply(reply: reply) }
        return key
    }

    @Test func aSecretKeyWithAMasterKeysLabelIsAMasterKeyAndCountsOn() throws {
        let cluster = TestCluster.ready()
        let made = try key(cluster.reply(ask("CMS MK 4099", 1, cluster), of: NodeID(1)))
        #expect(made.application == nil && made.label == "CMS MK 4099" && made.verifiedEndpoints.count == 3)
        // Copies prove themselves by deriving; applications are held to what was asked for, and read it back.
        #expect(made.master?.usage == [.derive, .encrypt, .mac])
        #expect(made.template?.value(CKA.ID) == [7])
        let next = try key(cluster.generate(2, of: NodeID(2)))
        #expect(next.label == "CMS MK 4100")
        let leader = try #require(cluster.leader)
        #expect(cluster.nodes[leader]?.node.catalog.activeKeyStore?.activeKey == next.operation)
    }

    @Test(arguments: TestSelection.cases([1, 2, 3] as [UInt64], first: 1))
    func ofTwoFrontEndsThatWantOneLabelOneIsRefused(seed: UInt64) throws {
        let cluster = TestCluster.ready(seed: seed)
        let first = ask("CMS MK 4099", 1, cluster, of: 1)
        let second = ask("CMS MK 4099", 2, cluster, of: 2)
        let replies = [cluster.reply(first, of: NodeID(1)), cluster.reply(second, of: NodeID(2))]
        #expect(replies.contains(.refused(.catalog(.labelTaken("CMS MK 4099")))))
        #expect(replies.compactMap { try? key($0) }.count == 1)
        // Who asks again under the same id is given the same key.
        let again = cluster.reply(ask("CMS MK 4099", 1, cluster, of: 3), of: NodeID(3))
        #expect(again == replies[0])
    }

    @Test func theFirstKeyOfAnApplicationMakesTheKeyStoreOnTheHSMs() throws {
        let cluster = TestCluster(nodes: 3, seed: 4) { _ in }
        cluster.run {
            guard let leader = cluster.leader else { return false }
            return cluster.nodes[leader]?.node.catalog.endpointsInService.count == 3
        }
        let made = try key(cluster.reply(ask("CMS MK 4099", 1, cluster), of: NodeID(1)))
        #expect(made.master?.keyStore == KeyStore.defaultName)
    }

    @Test func aLabelThatStandsOnATokenIsNotGivenAgain() throws {
        let cluster = TestCluster.ready()
        cluster.tokens[EndpointName("hsm-b")]?.foreignLabels = ["CMS MK 4099"]
        let reply = cluster.reply(ask("CMS MK 4099", 1, cluster), of: NodeID(1))
        #expect(reply == .refused(.catalog(.labelTaken("CMS MK 4099"))))
    }

    @Test func aKeyWithAGivenValueBecomesACopiedMasterKeyOnAllEndpoints() throws {
        let cluster = TestCluster.ready()
        cluster.checkValueOf = { $0 == 77 ? "424242" : "171717" }
        let generated = try key(cluster.generate(1, of: NodeID(1)))
        var application = wanted("CMS MK 00")
        application.isImported = true
        let request = ClientRequest.ImportKey(
            requestID: .init(high: 9, low: 5), keyStore: nil, algorithm: .aes256,
            keyCheckValue: "424242",
            packages: cluster.tokens.keys.sorted().map {
                .init(
                    endpoint: $0,
                    key: WrappedKey(
                        encryptedWrappingKey: Array($0.rawValue.utf8), encryptedKey: ByteOrder.bigEndian(77),
                        usesSHA256: false))
            })
        let number = cluster.ask(.importObject(request, application), of: NodeID(3))
        let made = try key(cluster.reply(number, of: NodeID(3)))
        #expect(made.label == "CMS MK 00" && made.number == 0 && made.handle != 0)
        #expect(made.verifiedEndpoints.count == 3 && made.importedCheckValue == "424242")
        for token in cluster.tokens.values { #expect(token.objects.values.contains { $0.secret == 77 }) }
        // It is older than what an HSM made, whenever it comes.
        let leader = try #require(cluster.leader)
        #expect(cluster.nodes[leader]?.node.catalog.activeKeyStore?.activeKey == generated.operation)
    }

    @Test func whatCannotBeAMasterKeyDoesNotGetItsLabel() throws {
        let cluster = TestCluster.ready()
        let refused = ClientReply.refused(.catalog(.objectRefused(.masterLabel)))
        let secret = ClientRequest.objects(
            .generate(wanted("CMS MK 4099", mechanism: 0x0350)), requestID: .init(high: 9, low: 1))
        #expect(cluster.reply(cluster.ask(secret, of: NodeID(1)), of: NodeID(1)) == refused)
        let plain = ClientRequest.objects(.generate(wanted("mine")), requestID: .init(high: 9, low: 2))
        let made = try key(cluster.reply(cluster.ask(plain, of: NodeID(1)), of: NodeID(1)))
        let rename = ClientRequest.objects(
            .change(number: made.number, [ObjectAttribute(CKA.LABEL, Array("CMS MK 4099".utf8))]),
            requestID: .init(high: 9, low: 3))
        #expect(cluster.reply(cluster.ask(rename, of: NodeID(1)), of: NodeID(1)) == refused)
    }
}
