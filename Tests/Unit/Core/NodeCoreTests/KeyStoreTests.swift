// Key stores in virtual time: the software store's keys are copied to the HSMs and the HSM store takes over in one
// step, with the leader or an endpoint lost at any moment.

import ClusterModel
import KeyCatalog
import NodeCore
import TestSelection
import Testing

private struct UnexpectedReply: Error { var reply: ClientReply? }

private func store(_ reply: ClientReply?) throws -> KeyStore {
    guard case .keyStore(let store) = reply else { throw UnexpectedReply(reply: reply) }
    return store
}

private func key(_ reply: ClientReply?) throws -> ManagedKey {
    guard case .key(let key) = reply else { throw UnexpectedReply(reply: reply) }
    return key
}

private func refusal(_ reply: ClientReply?) throws -> ClientRefusal {
    guard case .refused(let refusal) = reply else { throw UnexpectedReply(reply: reply) }
    return refusal
}

private func sealed(_ secret: UInt64) -> SealedBytes {
    SealedBytes(
        nonce: [UInt8](repeating: 0, count: 12),
        ciphertext: ByteOrder.bigEndian(secret) + [UInt8](repeating: 0, count: 16))
}

private let parameters = VaultParameters(
    salt: [UInt8](repeating: 1, count: 32), logCost: 15, blockSize: 8, parallelization: 1, check: sealed(0))

extension TestCluster {
    /// A cluster with a software key store that has `keys` keys.
    fileprivate static func software(keys: UInt64, seed: UInt64 = 1) throws -> TestCluster {
        let cluster = TestCluster(seed: seed)
        cluster.checkValueOf = { "\(100_000 + $0 % 899_999)" }
        cluster.run {
            guard let leader = cluster.leader, let node = cluster.nodes[leader]?.node else { return false }
            return node.catalog.endpointsInService.count == 3
        }
        let made = try store(cluster.add("System Keystore", 1, software: parameters))
        #expect(made.isActive && made.isSoftware)
        for number in 0..<keys {
            let made = try key(cluster.seal(number))
            #expect(made.state == .usable && made.replicas.isEmpty)
        }
        return cluster
    }

    fileprivate func add(
        _ name: String, _ request: UInt64, software: VaultParameters? = nil, of node: NodeID = NodeID(1)
    ) -> ClientReply? {
        reply(ask(order(name, request, software: software), of: node), of: node)
    }

    fileprivate func order(
        _ name: String, _ request: UInt64, software: VaultParameters? = nil
    ) -> ClientRequest {
        .addKeyStore(
            name: name, minimumReplicas: nil, software: software, requestID: .init(high: 8, low: request))
    }

    fileprivate func seal(
        _ number: UInt64, of node: NodeID = NodeID(2), supplier: String? = nil
    ) -> ClientReply? {
        let secret = 5_000 + number
        var request = ClientRequest.SealKey(
            requestID: .init(high: 9, low: number), algorithm: number == 1 ? .desEDE3 : .aes256,
            parameters: .init(comment: "key \(number)"),
            sealed: SealedKey(
                operation: .init(high: 10, low: number), algorithm: number == 1 ? .desEDE3 : .aes256,
                value: sealed(secret)),
            proof: KeyProof(keyCheckValue: checkValueOf(secret), probe: "\(secret)"), isImported: false)
        request.factoryLabel = supplier
        return reply(ask(supplier == nil ? .sealKey(request) : .sealFactoryKey(request), of: node), of: node)
    }

    /// The labels on a token, as often as they stand there.
    fileprivate func labels(_ name: EndpointName) -> [String] {
        (tokens[name]?.objects.values.map(\.specification.label) ?? []).sorted()
    }

    fileprivate var catalog: Catalog? { leader.flatMap { nodes[$0]?.node.catalog } }
}

@Suite struct KeyStoreTests {
    private let names = TestCluster.endpointNames

    @Test func aSuppliersKeyMovesToTheHSMsWithTheOthersAndIsNeverTheOneInUse() throws {
        let cluster = try TestCluster.software(keys: 1)
        let made = try key(cluster.seal(7, supplier: "ACME 2026"))
        #expect(made.label == "ACME 2026" && made.state == .usable)
        #expect(cluster.catalog?.activeMasterKey?.label == "CMS MK 00")
        _ = try store(cluster.add("HSM Keystore", 2))
        for name in names { #expect(cluster.labels(name) == ["ACME 2026", "CMS MK 00"]) }
        #expect(cluster.catalog?.activeMasterKey?.label == "CMS MK 00")
    }

    @Test func anHSMStoreReceivesAllKeysAndTakesOver() throws {
        let cluster = try TestCluster.software(keys: 3)
        for name in names { #expect(cluster.labels(name).isEmpty) }
        let made = try store(cluster.add("HSM Keystore", 2))
        #expect(made.isActive && made.replaced == "System Keystore")
        for name in names {
            #expect(cluster.labels(name) == ["CMS MK 00", "CMS MK 01", "CMS MK 02"])
            let secrets = Set(cluster.tokens[name]?.objects.values.map(\.secret) ?? [])
            #expect(secrets == [5_000, 5_001, 5_002])
        }
        let catalog = try #require(cluster.catalog)
        #expect(catalog.keyStores.values.filter(\.isActive).map(\.name) == ["HSM Keystore"])
        #expect(catalog.keyStores["System Keystore"]?.isActive == false)
        // The key in use stays the same.
        let active = catalog.activeKeyStore?.activeKey.flatMap { catalog.keys[$0]?.label }
        #expect(active == "CMS MK 02")
        // New keys are made by the HSMs, and are the ones in use.
        let generated = try key(cluster.generate(50, of: NodeID(3)))
        #expect(generated.label == "CMS MK 4099")
        #expect(cluster.catalog?.activeKeyStore?.activeKey == generated.operation)
        // Asking again, through another node, makes nothing more.
        let again = try store(cluster.add("HSM Keystore", 2, of: NodeID(2)))
        #expect(again.isActive)
        guard case .refused(.catalog(.keyStoreExists)) = cluster.add("HSM Keystore", 3) else {
            Issue.record("another request took the name")
            return
        }
    }

    /// A chaos run had two clients told that they had made it, which no order explains unless it says who did.
    @Test func whoAsksForAStoreThatIsStillBeingFilledIsGivenItWithTheNameOfItsMaker() throws {
        let cluster = try TestCluster.software(keys: 3)
        let first = cluster.ask(cluster.order("HSM Keystore", 2), of: NodeID(1))
        cluster.run { cluster.catalog?.keyStores["HSM Keystore"] != nil }
        let second = cluster.ask(cluster.order("HSM Keystore", 3), of: NodeID(2))
        let stores = [
            try store(cluster.reply(first, of: NodeID(1))), try store(cluster.reply(second, of: NodeID(2))),
        ]
        for store in stores {
            #expect(store.isActive && store.requestID == RequestID(high: 8, low: 2))
        }
    }

    @Test(arguments: TestSelection.sample(stride(from: 0, to: 120, by: 5)))
    func aLeaderThatDiesAtAnyMomentIsFollowedByOneThatGoesOn(moment: Int) throws {
        let cluster = try TestCluster.software(keys: 3, seed: UInt64(moment) + 900)
        let leader = try #require(cluster.leader)
        let other = leader == NodeID(1) ? NodeID(2) : NodeID(1)
        let number = cluster.ask(cluster.order("HSM Keystore", 2), of: other)
        cluster.run(milliseconds: Int64(moment))
        cluster.crash(leader)
        #expect(try store(cluster.reply(number, of: other)).isActive)
        cluster.restart(leader)
        cluster.run(milliseconds: 15_000)
        #expect(cluster.catalogsAgree)
        for name in names { #expect(cluster.labels(name) == ["CMS MK 00", "CMS MK 01", "CMS MK 02"]) }
    }

    @Test(arguments: TestSelection.sample(stride(from: 0, to: 100, by: 10)))
    func anEndpointThatIsLostAtAnyMomentReceivesItsKeysLater(moment: Int) throws {
        let cluster = try TestCluster.software(keys: 3, seed: UInt64(moment) + 700)
        let number = cluster.ask(cluster.order("HSM Keystore", 2), of: NodeID(1))
        cluster.run(milliseconds: Int64(moment))
        cluster.take(names[1], away: true)
        #expect(try store(cluster.reply(number, of: NodeID(1))).isActive)
        cluster.take(names[1], away: false)
        cluster.run(milliseconds: 25_000)
        for name in names { #expect(cluster.labels(name) == ["CMS MK 00", "CMS MK 01", "CMS MK 02"]) }
        #expect(cluster.catalogsAgree)
    }

    @Test func aFailureLeavesTheOldStoreAndSaysWhatIsMissing() throws {
        let cluster = try TestCluster.software(keys: 2)
        // hsm-c takes no keys.
        cluster.tokens[names[2]]?.hanging = ["import"]
        cluster.tokens[names[2]]?.effectHappens = false
        guard case .keyStoreNotFilled(let name, let missing, let count) = try refusal(cluster.add("HSM", 2))
        else {
            Issue.record("another refusal")
            return
        }
        #expect(name == "HSM" && count == 2)
        #expect(missing.map(\.label) == ["CMS MK 00", "CMS MK 01"])
        #expect(missing.allSatisfy { $0.endpoint == names[2] && $0.reason == "no answer" })
        cluster.run(milliseconds: 30_000)
        #expect(cluster.catalog?.activeKeyStore?.name == "System Keystore")
        // Meanwhile new keys are made as before.
        #expect(try key(cluster.seal(7)).state == .usable)
        // Another request goes on with what stands already.
        cluster.tokens[names[2]]?.hanging = []
        #expect(try store(cluster.add("HSM", 3)).isActive)
        for endpoint in names {
            #expect(cluster.labels(endpoint) == ["CMS MK 00", "CMS MK 01", "CMS MK 02"])
            #expect(cluster.tokens[endpoint]?.doubles.isEmpty == true)
        }
    }

    @Test func aNodeWithoutThePassphraseSaysSo() throws {
        let cluster = try TestCluster.software(keys: 1)
        cluster.vaultless = Set(cluster.nodes.keys)
        guard case .keyStoreNotFilled(_, let missing, 3) = try refusal(cluster.add("HSM", 2)) else {
            Issue.record("another refusal")
            return
        }
        #expect(missing.first?.reason == "no passphrase")
    }

    @Test func thereIsNoWayBackOnceAnHSMHasMadeAKey() throws {
        let cluster = try TestCluster.software(keys: 1)
        _ = try store(cluster.add("HSM", 2))
        // As long as the software store has every key, it may be used again.
        let back = ClientRequest.activateKeyStore("System Keystore", requestID: .init(high: 8, low: 3))
        #expect(try store(cluster.reply(cluster.ask(back, of: NodeID(2)), of: NodeID(2))).isActive)
        let forth = ClientRequest.activateKeyStore("HSM", requestID: .init(high: 8, low: 4))
        #expect(try store(cluster.reply(cluster.ask(forth, of: NodeID(2)), of: NodeID(2))).isActive)
        _ = try key(cluster.generate(60, of: NodeID(1)))
        let reply = cluster.reply(cluster.ask(back, of: NodeID(2)), of: NodeID(2))
        guard case .catalog(.keyStoreIncomplete(_, let missing, 1)) = try refusal(reply) else {
            Issue.record("another refusal")
            return
        }
        #expect(missing.map(\.label) == ["CMS MK 4099"])
        // A key that the software store makes now is newer, is copied to the HSMs, and is the one in use.
        let made = try key(cluster.seal(5))
        #expect(made.label == "CMS MK 01" && made.verifiedEndpoints.count >= 2)
        #expect(cluster.catalog?.activeKeyStore?.activeKey == made.operation)
    }

    @Test func removingAStoreLosesNoKey() throws {
        let cluster = try TestCluster.software(keys: 2)
        func remove(_ name: String) -> ClientReply? {
            cluster.reply(cluster.ask(.removeKeyStore(name), of: NodeID(1)), of: NodeID(1))
        }
        guard case .catalog(.keyStoreActive) = try refusal(remove("System Keystore")) else {
            Issue.record("the active store was removed")
            return
        }
        _ = try store(cluster.add("HSM", 2))
        #expect(remove("System Keystore") == .done)
        let catalog = try #require(cluster.catalog)
        #expect(catalog.keys.values.allSatisfy { $0.sealed == nil && $0.verifiedEndpoints.count == 3 })
        // What is left is copied from endpoint to endpoint.
        cluster.tokens[names[0]]?.objects = [:]
        cluster.run(milliseconds: 30_000)
        #expect(cluster.labels(names[0]) == ["CMS MK 00", "CMS MK 01"])
    }

    @Test func copiesOfAStoreThatNeverTookOverAreDestroyedWithIt() throws {
        let cluster = try TestCluster.software(keys: 1)
        cluster.tokens[names[2]]?.hanging = ["import"]
        cluster.tokens[names[2]]?.effectHappens = false
        _ = try refusal(cluster.add("HSM", 2))
        #expect(cluster.labels(names[0]) == ["CMS MK 00"])
        #expect(cluster.reply(cluster.ask(.removeKeyStore("HSM"), of: NodeID(1)), of: NodeID(1)) == .done)
        cluster.run(milliseconds: 30_000)
        #expect(cluster.labels(names[0]).isEmpty && cluster.labels(names[1]).isEmpty)
        // A store that is made later gets its own copies.
        cluster.tokens[names[2]]?.hanging = []
        #expect(try store(cluster.add("HSM", 4)).isActive)
        cluster.run(milliseconds: 20_000)
        for name in names { #expect(cluster.labels(name) == ["CMS MK 00"]) }
    }
}
