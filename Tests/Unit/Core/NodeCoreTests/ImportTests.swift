// Importing a key in virtual time: the saga of generation with another first step, and the leader's death at any
// moment.

import ClusterModel
import KeyCatalog
import NodeCore
import TestSelection
import Testing

private func key(_ reply: ClientReply?) throws -> ManagedKey {
    guard case .key(let key) = reply else { throw UnexpectedReply(reply: reply) }
    return key
}

private struct UnexpectedReply: Error { var reply: ClientReply? }

/// A key with this secret, wrapped for these endpoints as the model tokens wrap it.
private func request(
    _ secret: UInt64, number: UInt64 = 1, value: String? = nil,
    for endpoints: [String] = ["hsm-a", "hsm-b", "hsm-c"]
) -> ClientRequest.ImportKey {
    let packages = endpoints.map { name in
        ClientRequest.ImportKey.Package(
            endpoint: EndpointName(name),
            key: WrappedKey(
                encryptedWrappingKey: Array(name.utf8), encryptedKey: ByteOrder.bigEndian(secret),
                usesSHA256: false))
    }
    return ClientRequest.ImportKey(
        requestID: .init(high: 6, low: number), keyStore: nil, algorithm: .aes128,
        keyCheckValue: value ?? "\(secret % 999)", packages: packages)
}

private let secret: UInt64 = 123_456

@Suite struct ImportTests {
    private let value = "123579"

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func anImportedKeyStandsOnAllEndpoints(node: UInt64) throws {
        let cluster = TestCluster.ready(seed: node)
        cluster.checkValueOf = { _ in "123579" }
        let number = cluster.ask(.importKey(request(secret, value: value)), of: NodeID(node))
        let made = try key(cluster.reply(number, of: NodeID(node)))
        #expect(made.label == "CMS MK 4099" && made.state == .usable)
        #expect(made.importedCheckValue == value)
        #expect(made.verifiedEndpoints.count == 3)
        let secrets = Set(cluster.tokens.values.flatMap { $0.objects.values.map(\.secret) })
        #expect(secrets == [secret])
        // The same again, through another node, is the same key; a generation under the same id is a conflict.
        let other = NodeID(node % 3 + 1)
        let again = cluster.ask(.importKey(request(secret, value: value)), of: other)
        #expect(try key(cluster.reply(again, of: other)).operation == made.operation)
    }

    @Test(arguments: TestSelection.sample(stride(from: 0, to: 48, by: 4)))
    func aLeaderThatDiesAtAnyMomentIsGivenTheKeyAgain(moment: Int) throws {
        let cluster = TestCluster.ready(seed: UInt64(moment) + 300)
        cluster.checkValueOf = { _ in "123579" }
        let leader = try #require(cluster.leader)
        let other = leader == NodeID(1) ? NodeID(2) : NodeID(1)
        let number = cluster.ask(.importKey(request(secret, value: value)), of: other)
        cluster.run(milliseconds: Int64(moment))
        cluster.crash(leader)
        let made = try key(cluster.reply(number, of: other))
        #expect(made.label == "CMS MK 4099" && made.verifiedEndpoints.count >= 2)
        cluster.restart(leader)
        cluster.run(milliseconds: 15_000)
        #expect(cluster.catalogsAgree)
        let usable = made.generated?.identity.bytes ?? []
        for token in cluster.tokens.values { #expect(token.objects[usable]?.secret == secret) }
    }

    @Test func aSuppliersKeyStandsOnAllEndpointsUnderItsNameAndIsNotTheOneInUse() throws {
        let cluster = TestCluster.ready()
        cluster.checkValueOf = { _ in "123579" }
        var supplied = request(secret, value: value)
        supplied.factoryLabel = "ACME 2026"
        let number = cluster.ask(.importFactoryKey(supplied), of: NodeID(1))
        let made = try key(cluster.reply(number, of: NodeID(1)))
        #expect(made.label == "ACME 2026" && made.state == .usable && made.verifiedEndpoints.count == 3)
        let catalog = cluster.leader.flatMap { cluster.nodes[$0]?.node.catalog }
        #expect(catalog?.keys.count == 1 && catalog?.activeMasterKey == nil)
    }

    @Test func aSecondKeyUnderTheSameRequestIDDoesNotDisplaceTheFirst() throws {
        let cluster = TestCluster.ready()
        cluster.checkValueOf = { _ in "123579" }
        let leader = try #require(cluster.leader)
        let first = cluster.ask(.importKey(request(secret, value: value)), of: leader)
        let other = request(secret + 1, value: "ABCDEF")
        let second = cluster.ask(.importKey(other), of: leader)
        #expect(try key(cluster.reply(first, of: leader)).state == .usable)
        #expect(cluster.reply(second, of: leader) == .refused(.catalog(.requestConflict(other.requestID))))
        #expect(Set(cluster.tokens.values.flatMap { $0.objects.values.map(\.secret) }) == [secret])
    }

    @Test func aKeyWithAnotherCheckValueIsNeverUsed() throws {
        let cluster = TestCluster.ready()
        cluster.checkValueOf = { _ in "000000" }
        let number = cluster.ask(.importKey(request(secret, value: value)), of: NodeID(1))
        guard case .refused(.generationFailed(_, let reason)) = cluster.reply(number, of: NodeID(1)) else {
            Issue.record("it was not refused")
            return
        }
        #expect(reason.contains("another check value"))
    }

    @Test func anImportIsMadeWhereItsKeyCanBeOpened() throws {
        let cluster = TestCluster.ready()
        cluster.checkValueOf = { _ in "123579" }
        let number = cluster.ask(
            .importKey(request(secret, value: value, for: ["hsm-c"])), of: NodeID(1))
        let made = try key(cluster.reply(number, of: NodeID(1)))
        #expect(made.generated?.endpoint == EndpointName("hsm-c"))
        #expect(made.verifiedEndpoints.count == 3)
    }
}
