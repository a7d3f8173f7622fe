import ClusterModel
import KeyCatalog
import NodeCore
import Testing

// Token objects of applications in the cluster: the saga of master keys carries them, under numbers and names of their
// own.

@Suite struct ObjectTests {
    private static let pair = ApplicationKey(
        mechanism: 0x0000,
        template: [ObjectAttribute(CKA.SIGN, true), ObjectAttribute(CKA.LABEL, Array("web".utf8))],
        publicTemplate: [
            ObjectAttribute(CKA.MODULUS_BITS, number: 2_048), ObjectAttribute(CKA.VERIFY, true),
        ])
    private static let certificate = [
        ObjectAttribute(CKA.CLASS, number: CKO.CERTIFICATE),
        ObjectAttribute(CKA.CERTIFICATE_TYPE, number: 0), ObjectAttribute(CKA.VALUE, [0x30, 0x00]),
    ]

    private func reply(
        _ request: ObjectRequest, _ number: UInt64, _ cluster: TestCluster, of node: UInt64 = 1
    ) -> ClientReply? {
        let request = ClientRequest.objects(request, requestID: .init(high: 9, low: number))
        return cluster.reply(cluster.ask(request, of: NodeID(node)), of: NodeID(node))
    }

    private func key(_ reply: ClientReply?) throws -> ManagedKey {
        guard case .key(let key) = reply else { throw UnexpectedReply(reply: reply) }
        return key
    }

    @Test func aPairIsMadeOnceAndCopiedToAllEndpoints() throws {
        let cluster = TestCluster.ready()
        let made = try key(reply(.generate(Self.pair), 1, cluster))
        #expect(made.number == ApplicationObjectLimits.firstNumber && made.verifiedEndpoints.count == 3)
        #expect(made.application?.publicAttributes.isEmpty == false)
        #expect(made.isShown && made.isPublicHalfShown)
        #expect(try key(reply(.generate(Self.pair), 1, cluster, of: 2)).operation == made.operation)
        // It takes no number from the keys of the CMS, and does not become the key in use.
        guard case .key(let master) = cluster.generate(2, of: NodeID(1)) else { throw UnexpectedReply() }
        #expect(master.label == "CMS MK 4099")
        cluster.run(milliseconds: 500)
        #expect(cluster.catalogsAgree)
    }

    @Test func aDestroyedKeyLeavesNothingOnTheTokensAndItsPublicHalfGoesByItself() throws {
        let cluster = TestCluster.ready()
        let made = try key(reply(.generate(Self.pair), 1, cluster))
        #expect(reply(.destroy(number: made.number), 2, cluster) == .done)
        cluster.run(milliseconds: 60_000)
        #expect(cluster.tokens.values.allSatisfy { $0.objects.isEmpty })
        // That is the usual end of a key, of which nobody has to be told.
        #expect(!cluster.nodes.values.contains { $0.notices.contains { $0.text.contains("orphan") } })
        let unknown = ClientReply.refused(.catalog(.objectUnknown(made.number)))
        #expect(reply(.destroy(number: made.number), 3, cluster) == unknown)
        #expect(reply(.destroy(number: made.publicNumber), 4, cluster) == .done)
        #expect(
            reply(.destroy(number: made.publicNumber), 5, cluster)
                == .refused(.catalog(.objectUnknown(made.publicNumber))))
    }

    @Test func certificatesAreKeptRenamedAndDestroyed() throws {
        let cluster = TestCluster.ready()
        guard case .object(let object) = reply(.create(Self.certificate), 1, cluster) else {
            throw UnexpectedReply()
        }
        #expect(reply(.create(Self.certificate), 1, cluster, of: 3) == .object(object))
        let name = [ObjectAttribute(CKA.LABEL, Array("site".utf8))]
        #expect(reply(.change(number: object.number, name), 2, cluster) == .done)
        let value = [ObjectAttribute(CKA.VALUE, [1])]
        #expect(
            reply(.change(number: object.number, value), 3, cluster)
                == .refused(.catalog(.objectRefused(.readOnly))))
        #expect(reply(.destroy(number: object.number), 4, cluster) == .done)
        cluster.run(milliseconds: 500)
        #expect(cluster.catalogsAgree)
    }

    @Test func whatIsSecretOrCannotBeCopiedIsRefused() {
        let cluster = TestCluster.ready()
        let secret = [ObjectAttribute(CKA.CLASS, number: CKO.SECRET_KEY)]
        #expect(reply(.create(secret), 1, cluster) == .refused(.catalog(.objectRefused(.secret))))
        var edwards = Self.pair
        edwards.mechanism = 0x1055
        #expect(reply(.generate(edwards), 2, cluster) == .refused(.catalog(.objectRefused(.mechanism))))
        let useless = ApplicationKey(
            mechanism: 0x1080, template: [ObjectAttribute(CKA.VALUE_LEN, number: 32)],
            publicTemplate: nil)
        #expect(reply(.generate(useless), 3, cluster) == .refused(.catalog(.objectRefused(.useless))))
        #expect(useless.completed().problem == nil)
    }

    @Test func aCatalogWithObjectsIsTheSameAfterItsRowsWereRead() throws {
        var catalog = Catalog()
        var changes: [RowChange] = []
        let order = ObjectOrder(
            requestID: .init(high: 1, low: 1), operation: .init(high: 2, low: 2), minimumReplicas: 1,
            repairSources: 1, createdAt: 5)
        _ = catalog.apply(
            .object(.create(Self.certificate), order), term: Term(1), index: LogIndex(1), changes: &changes)
        #expect(try Catalog(rows: catalog.allRows) == catalog)
        #expect(try Catalog(rows: changes).objectsInOrder == catalog.objectsInOrder)
    }

    private struct UnexpectedReply: Error { var reply: ClientReply? }
}
