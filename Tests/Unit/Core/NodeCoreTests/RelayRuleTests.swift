import ClusterModel
import KeyCatalog
import Testing

@testable import NodeCore

// What a member can have another node's token hosts do, and what is recorded of its requests.

@Suite struct RelayRuleTests {
    private let names = TestCluster.endpointNames

    @Test func aRemovedEndpointIsNoDestination() throws {
        let cluster = TestCluster.ready()
        func pinned() throws -> [String] {
            try cluster.member(1).catalog.pinnedDestinations.map {
                String(decoding: $0.modulus, as: UTF8.self)
            }.sorted()
        }
        for request in [ClientRequest.drainEndpoint(names[1]), .removeEndpoint(names[2], isForced: true)] {
            #expect(try pinned() == ["hsm-a", "hsm-b", "hsm-c"])
            #expect(cluster.reply(cluster.ask(request, of: NodeID(1)), of: NodeID(1)) == .done)
        }
        cluster.run(milliseconds: 500)
        #expect(try pinned() == ["hsm-a", "hsm-b"])
    }

    @Test func aPeerUsesAndCopiesKeysOnlyAsTheCatalogRecordsThem() throws {
        let cluster = TestCluster.ready()
        let key = try cluster.keyGenerated(1)
        cluster.run(milliseconds: 500)
        let catalog = try cluster.member(1).catalog
        let identity = try #require(key.generated?.identity)
        let blob = WrappedKey(encryptedWrappingKey: [1], encryptedKey: [2], usesSHA256: false)
        let genuine = KeySpecification(
            identity: identity.bytes, label: key.label, algorithm: .aes256,
            usage: try #require(key.master).usage,
            isExtractable: true)
        var (unknown, shorter, wrapping) = (genuine, genuine, genuine)
        wrapping.usage.insert(.wrap)
        unknown.identity =
            KeyIdentity(operation: .init(high: 4, low: 4), term: identity.term, attempt: 1).bytes
        shorter.algorithm = .aes128
        let object = ObjectSpecification(
            identity: identity.bytes, label: key.label, key: .storageKey, isExtractable: true)
        func allows(_ request: EndpointRequest, isCurrent: Bool = true) -> Bool {
            catalog.objection(to: request, isFromPeer: true, isCurrent: isCurrent) == nil
        }
        #expect(allows(.importKey(.master(genuine), blob)))
        #expect(allows(.adoptKey(genuine, from: ForeignKey(label: "other", identity: [9]))))
        #expect(allows(.importKey(.master(unknown), blob), isCurrent: false))
        let forbidden: [EndpointRequest] = [
            .importKey(.master(wrapping), blob),
            .promote(
                .master(genuine), blob, challenge: [], proof: KeyProof(keyCheckValue: "1", probe: "other")),
            .importKey(.master(unknown), blob), .importKey(.master(shorter), blob),
            .importKey(.application(object), blob), .signObject(object, message: [1]),
            .adoptKey(genuine, from: ForeignKey(label: key.label, identity: identity.bytes)),
            .computeForCard(.kept(identity: identity.bytes, .tripleDES), .decrypt([0])),
            .computeForCard(.kept(identity: unknown.identity, .tripleDES), .decrypt([0])),
        ]
        for request in forbidden { #expect(!allows(request), "\(request)") }

        func diversify(_ key: KeySpecification) -> EndpointRequest {
            .diversify(
                identity: key.identity, algorithm: .aes256, .init(method: .an10922, input: [1]), reveals: true
            )
        }
        func unwrap(with label: String) -> EndpointRequest {
            var foreign = blob
            (foreign.foreignKeyLabel, foreign.foreignWrapping) = (label, .aesKeyWrap)
            return .importKey(.master(genuine), foreign)
        }
        let rows: [(EndpointRequest, own: Bool, peer: Bool)] = [
            (diversify(genuine), true, true), (diversify(unknown), true, false),
            (.signObject(object, message: [1]), false, false),
            (.computeForCard(.kept(identity: identity.bytes, .tripleDES), .decrypt([0])), false, false),
            (unwrap(with: "supplier"), true, true), (unwrap(with: key.label), false, false),
            (unwrap(with: "HSMCluster transport"), false, false),
        ]
        #expect(
            catalog.denial(
                of: diversify(genuine), by: .client(partition: 2, mayUseMasterKeys: true), isFromPeer: false)
                == .otherPartition)
        for (request, own, peer) in rows {
            #expect(allows(request) == peer, "\(request)")
            #expect(
                (catalog.objection(to: request, isFromPeer: false, isCurrent: true) == nil) == own,
                "\(request)")
        }
    }

    @Test func nativeKeysAreWrittenOnlyDuringAHandOverAndWithNoMoreRights() throws {
        let cluster = TestCluster.ready()
        let key = try cluster.keyGenerated(1)
        cluster.run(milliseconds: 500)
        let generated = try #require(key.generated)
        let replica = key.specification(generated.identity)
        let proof = ExpectedProof(
            replica: replica.reference, challenge: key.challenge, proof: generated.proof,
            lifetimeMilliseconds: 0)
        func create(_ attributes: ObjectAttribute...) -> NativeRequest {
            .create(
                NativeObject(attributes), from: NativeKeySource(replica: replica, wrapped: nil, proof: proof),
                existing: 0)
        }
        let kept = ObjectAttribute(CKA.EXTRACTABLE, false)
        let requests: [NativeRequest] = [
            create(kept, ObjectAttribute(CKA.DERIVE, true)), .eraseHelpers,
            create(ObjectAttribute(CKA.EXTRACTABLE, true)), create(),
            create(kept, ObjectAttribute(CKA.WRAP, true)),
            .openData([1], storageKey: generated.identity.bytes, partition: Partition.defaultSlot),
        ]
        func allowed(on name: EndpointName) throws -> [NativeRequest] {
            let catalog = try cluster.member(1).catalog
            return requests.filter {
                catalog.objection(to: .hsm(.native($0)), at: name, isFromPeer: true, isCurrent: true) == nil
            }
        }
        func commit(_ command: MigrationCommand) {
            let number = cluster.ask(.change(.hsm(.migration(command))), of: NodeID(1))
            #expect(cluster.reply(number, of: NodeID(1)) == .done)
            cluster.run(milliseconds: 500)
        }
        #expect(try allowed(on: names[0]) == [])
        let handOver = HandOver(partition: Partition.defaultSlot, ignored: [])
        commit(.beginHandOver(names[0], handOver, nil, RequestID(high: 7, low: 7)))
        #expect(try allowed(on: names[0]) == [requests[0]])
        #expect(try allowed(on: names[1]) == [])
        commit(.beginErasure(names[0]))
        #expect(try allowed(on: names[0]) == [.eraseHelpers])
    }

    @Test func theOriginOfAForwardedRequestNamesTheNode() {
        var stated = RequestOrigin(actor: "anna", roles: [])
        stated.source = String(repeating: "x", count: 500)
        var forwarded = ForwardedRequest(
            life: 1, sequence: 1, request: .enableEndpoint(names[0]), freshIdentifier: .init(high: 1, low: 1),
            askedAt: 0, origin: stated)
        let source = forwarded.origin(vouchedForBy: NodeID(2))?.source
        #expect(AuditRecord.subjects("hsm-a", source: source)[0].hasSuffix("x via node 2"))
        forwarded.origin = nil
        #expect(forwarded.origin(vouchedForBy: NodeID(2))?.actor == "node 2")
    }
}
