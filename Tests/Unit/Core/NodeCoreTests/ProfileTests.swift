import ClusterModel
import KeyCatalog
import NodeCore
import Testing

// Endpoints that cannot hold every key: nobody waits for them, and nobody misses anything there.

@Suite struct ProfileTests {
    private static let types = EndpointProfile.full.keyTypes
    private static let (a, b, c) = (EndpointName("hsm-a"), EndpointName("hsm-b"), EndpointName("hsm-c"))

    private func cluster(
        _ profiles: [EndpointName: EndpointProfile],
        adjust: @escaping (inout NodeSettings) -> Void = { _ in }
    ) -> TestCluster {
        TestCluster.ready(profiles: profiles, adjust: adjust)
    }

    private func catalog(_ cluster: TestCluster) throws -> Catalog {
        let leader = try #require(cluster.leader)
        return try #require(cluster.nodes[leader]?.node.catalog)
    }

    @Test func aMasterKeyLacksNothingOnATokenThatKeepsItsKeys() throws {
        let cluster = cluster([Self.c: EndpointProfile(level: .keeps, keyTypes: Self.types)])
        guard case .key(let key)? = cluster.generate(1, of: NodeID(1)) else {
            Issue.record("no key")
            return
        }
        #expect(key.verifiedEndpoints == [Self.a, Self.b])
        let catalog = try catalog(cluster)
        #expect(catalog.endpoints[Self.c]?.isInService == true)
        #expect(catalog.endpoints[Self.c]?.transportKey == nil)
        #expect(catalog.keysLacking(on: Self.c).isEmpty)
        #expect(cluster.tokens[Self.c]?.objects.isEmpty == true)
        #expect(catalog.activeKeyStore.map { catalog.missing(in: $0).isEmpty } == true)
        #expect(cluster.catalogsAgree)
    }

    @Test func tooFewAbleEndpointsAreNamedAtOnce() throws {
        let keeps = EndpointProfile(level: .keeps, keyTypes: Self.types)
        let cluster = cluster([Self.b: keeps, Self.c: keeps])
        let before = cluster.now
        guard case .refused(.catalog(.outOfBounds(let reason)))? = cluster.generate(1, of: NodeID(1)) else {
            Issue.record("not refused")
            return
        }
        #expect(reason.contains("hsm-b keeps: only signing keys"))
        #expect(cluster.now - before < 1_000, "nobody waits for what cannot come")
        #expect(try catalog(cluster).counters.lastLabelNumber == KeyLabel.firstGenerated - 1)
    }

    @Test func aKindThatOneTokenLacksStandsOnTheOthers() throws {
        let noTripleDES = Self.types.filter { $0 != ApplicationKey.Kind.tripleDES.keyType }
        let cluster = cluster([Self.a: EndpointProfile(level: .encrypts, keyTypes: noTripleDES)])
        guard case .key(let old)? = cluster.generate(1, algorithm: .desEDE3, of: NodeID(1)),
            case .key(let new)? = cluster.generate(2, algorithm: .aes256, of: NodeID(1))
        else {
            Issue.record("no keys")
            return
        }
        #expect(old.verifiedEndpoints == [Self.b, Self.c])
        cluster.run { (try? self.catalog(cluster).keys[new.operation]?.verifiedEndpoints.count) == 3 }
        #expect(try catalog(cluster).keys[new.operation]?.verifiedEndpoints.count == 3)
        #expect(try catalog(cluster).keysLacking(on: Self.a).isEmpty)
    }

    @Test func whereOneReplicaIsEnoughATokenThatKeepsItsKeysSigns() throws {
        let keeps = EndpointProfile(level: .keeps, keyTypes: Self.types)
        let cluster = cluster([Self.a: keeps, Self.b: keeps, Self.c: keeps]) {
            $0.minimumReplicas = 1
            $0.repairSources = 1
        }
        let pair = ApplicationKey(
            mechanism: ApplicationKey.Kind.rsa.generation,
            template: [ObjectAttribute(CKA.SIGN, true)],
            publicTemplate: [ObjectAttribute(CKA.MODULUS_BITS, number: 2_048)])
        let secret = ApplicationKey(
            mechanism: ApplicationKey.Kind.aes.generation,
            template: [
                ObjectAttribute(CKA.ENCRYPT, true),
                ObjectAttribute(CKA.VALUE_LEN, number: 32),
            ], publicTemplate: nil)
        let made = cluster.ask(.objects(.generate(pair), requestID: .init(high: 8, low: 1)), of: NodeID(1))
        guard case .key(let key)? = cluster.reply(made, of: NodeID(1)) else {
            Issue.record("no key")
            return
        }
        #expect(key.verifiedEndpoints.count == 1 && key.sources.isEmpty)
        // The makers' own copying brings it to another token, and nothing like it to the third.
        let home = try #require(key.verifiedEndpoints.first)
        let other = home == Self.b ? Self.c : Self.b
        let copied = try #require(cluster.tokens[home]?.objects)
        cluster.tokens[other]?.objects = copied
        cluster.run { (try? self.catalog(cluster).keys[key.operation]?.verifiedEndpoints.count) == 2 }
        #expect(try catalog(cluster).keys[key.operation]?.verifiedEndpoints == [home, other].sorted())
        let refused = cluster.ask(
            .objects(.generate(secret), requestID: .init(high: 8, low: 2)), of: NodeID(1))
        #expect(cluster.reply(refused, of: NodeID(1)) == .refused(.catalog(.objectRefused(.mechanism))))
    }

    @Test func anEndpointThatDoesEverythingNeedsNoNote() throws {
        let cluster = cluster([Self.a: .full])
        #expect(try catalog(cluster).endpoints.values.allSatisfy { $0.profile == nil })
    }
}
