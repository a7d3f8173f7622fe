import ClusterModel
import Foundation
import OperationWire
import RingLink
import Testing
import TokenHostLink

// Requests go to the token host directly, as a modified provider would send them.

@Suite struct PartitionTests {
    private let uses = (CKA.ENCRYPT...CKA.DERIVE).map { ObjectAttribute($0, true) }
    private let keyWrap = WireMechanism(Number.aesKeyWrap)

    /// The user `shop` is in slot 2.
    private func publish(to host: PolicyHost, _ change: (inout ApplicationAccess) -> Void = { _ in }) throws {
        var access = ApplicationAccess()
        access.users = [ApplicationUser(name: "shop", role: .user, passwordHash: passwordHash)]
        access.users[0].slot = 2
        change(&access)
        let encoded = access.encoded
        try host.publish { $0.access = encoded }
    }

    private func expect(
        _ code: UInt64, from application: Application, _ operations: OperationWire.Operation...,
        at location: SourceLocation = #_sourceLocation
    ) throws {
        for operation in operations {
            #expect(try application.code(operation) == code, "\(operation)", sourceLocation: location)
        }
    }

    private func mac(_ key: ObjectReference) -> OperationWire.Operation {
        .data(.sign, key: key, WireMechanism(Number.aesCMAC), input: [1], signature: [])
    }

    @Test func nothingCrossesBetweenPartitions() async throws {
        try await PolicyHost.with { host in
            try await host.enableStorage()
            try publish(to: host)
            let rules = uses + [ObjectAttribute(CKA.EXTRACTABLE, true)]
            let keys = [
                try await host.key(1, rules: rules),
                try await host.key(
                    2, rules: rules + [ObjectAttribute(CKA.partitionRule, number: 2)]),
            ]
            let clients = [try host.connect(), try host.connect(as: "shop", slot: 2)]
            for (index, key) in keys.enumerated() {
                let (owner, other, own) = (clients[index], clients[1 - index], keys[1 - index])
                try expect(Number.ok, from: owner, mac(key))
                try expect(
                    Number.keyHandleInvalid, from: other, mac(key), .getAttributes(key, types: [3]),
                    .objectSize(key),
                    .copyObject(key, template: []), .wrap(wrappingKey: own, keyWrap, key: key),
                    .streamUpdateKey(1, key))
                try expect(Number.objectHandleInvalid, from: other, mac(try owner.makeKey()))
                try expect(0x40, from: other, .openData(try owner.bytes(.sealData([1]))))
                let generation = KeyGeneration(
                    WireMechanism(Number.aesKeyGeneration), template: secretKeyTemplate + [attribute(2, [0])])
                guard
                    case .packaged(_, _, let packages) = try owner.call(
                        .generatePackaged(generation, mayDefer: false)
                    ).body
                else { throw Missing(description: "no package") }
                try expect(Number.functionNotPermitted, from: other, .restore(packages[0]))
                let list = try PublishedObjectList(
                    header: ObjectListHeader(digest: UInt64(index), applied: 1),
                    content: Directory(
                        epoch: 1, clusterName: "", tokenLabel: "", tokenSerialNumber: "", endpoints: [],
                        mechanisms: [], keys: [])
                ).encode()
                try Data(list).write(to: URL(filePath: host.endpoint.folder + "/objects-\(index + 1)"))
                #expect(try owner.bytes(.listObjects(page: 0)) == list)
            }
            try expect(Number.userNotLoggedIn, from: try host.connect(as: nil), .listObjects(page: 0))
            try expect(Number.pinIncorrect, from: clients[0], login("shop", "correct horse"))
            #expect(try clients[0].call(login("shop", "correct horse"), slot: 2).returnValue == 0x100)
        }
    }

    @Test func onlyMembersReceivePublicObjectsAndNobodyPrivateOnes() async throws {
        try await PolicyHost.with { host in
            let objects: [Directory.Key] = [Directory.Key.Flags(), .isPrivate].enumerated().map {
                index, flags in
                Directory.Key(
                    number: UInt64(index + 1), objectClass: CKO.DATA, keyType: 0, label: "object \(index)",
                    identifier: [], length: 0, flags: flags, replicas: [])
            }
            let header = ObjectListHeader(digest: 7, applied: 9).encoded
            let list = try Directory(
                epoch: 1, clusterName: "", tokenLabel: "", tokenSerialNumber: "", endpoints: [],
                mechanisms: [],
                keys: objects
            ).encode()
            for slot in 2...3 {
                try Data(header + list).write(to: URL(filePath: host.endpoint.folder + "/objects-\(slot)"))
            }
            var recent = ObjectListChanges()
            recent.complete(ObjectListHeader(digest: 6, applied: 8), endpoints: [])
            for object in objects {
                let isPrivate = object.flags.contains(.isPrivate)
                recent.record(
                    object.number, from: nil,
                    to: .init(try object.encoded(endpointCount: 0), isPrivate: isPrivate))
            }
            recent.complete(try ObjectListHeader(of: header), endpoints: [])
            try Data(recent.encoded).write(
                to: URL(filePath: host.endpoint.folder + "/" + ObjectListChanges.fileName(2)))
            let changes = OperationWire.Operation.listPublicObjects(
                slot: 2, page: try #require(ObjectListChanges.page(after: 8)))
            // This process is the token host's node, and relays for a local application.
            let application = try host.connect(as: nil)
            application.client.note(
                origin: "user 33 on node 2, account www-data, process 9, local, via node 2")
            let request = OperationWire.Operation.listPublicObjects(slot: 2, page: 0)
            for account in [nil, "\(geteuid() == 33 ? 34 : geteuid())", "www"] as [String?] {
                try publish(to: host) { $0.users[0].localAccount = account }
                #expect(try application.bytes(request) == header)
                #expect(try application.bytes(changes).isEmpty)
            }
            try publish(to: host) { $0.users[0].localAccount = "www-data" }
            let received = try application.bytes(request)
            #expect(try Directory(decoding: Array(received.dropFirst(header.count))).keys == [objects[0]])
            #expect(try application.bytes(changes) == recent.changes(after: 8, isPublic: true)?.encoded)
            #expect(try application.bytes(.listPublicObjects(slot: 3, page: 0)) == header)
            try publish(to: host) {
                $0.users[0].localAccount = "www-data"
                $0.users[0].isDisabled = true
            }
            #expect(try application.bytes(request) == header)
        }
    }

    @Test func removalEndsSessionsAndOverridesTheConfigurationAndThePasswordCache() async throws {
        try await PolicyHost.with { host in
            let key = try await host.key(1, rules: uses)
            let application = try host.connect()
            let open = try application.objects(
                .generateKey(
                    WireMechanism(Number.aesKeyGeneration), template: secretKeyTemplate + [attribute(2, [0])])
            )[0]
            try publish(to: host) { $0.removedUsers = ["cms"] }
            try expect(Number.pinIncorrect, from: try host.connect(as: nil), login("cms", "correct horse"))
            // The interval at which logins are checked.
            try await Task.sleep(for: .milliseconds(110))
            try expect(Number.userNotLoggedIn, from: application, mac(key))
            try expect(Number.objectHandleInvalid, from: application, mac(open))
        }
    }

    @Test func masterKeysCanBeRestrictedToNamedUsers() async throws {
        try await PolicyHost.with { host in
            try publish(to: host) { $0.masterKeyUsers = ["cms"] }
            let master = try await host.key(
                1, rules: uses + [ObjectAttribute(CKA.masterKeyRule, true)])
            let plain = try await host.key(2, rules: uses)
            try expect(Number.ok, from: try host.connect(), mac(master))
            try expect(Number.functionNotPermitted, from: try host.connect(as: "web"), mac(master))
            try expect(Number.ok, from: try host.connect(as: "web"), mac(plain))
        }
    }

    @Test func anUnwrapTemplateCannotBeAvoided() async throws {
        try await PolicyHost.with { host in
            let required = try [ObjectAttribute(CKA.EXTRACTABLE, false)].packed()
            let key = try await host.key(
                1, rules: uses + [ObjectAttribute(CKA.UNWRAP_TEMPLATE, required)])
            let application = try host.connect()
            let wrapped = try application.bytes(
                .wrap(wrappingKey: key, keyWrap, key: try application.makeKey()))
            let template = secretKeyTemplate.filter { $0.type != CKA.VALUE_LEN }
            try expect(
                0xD1, from: application,
                .unwrap(unwrappingKey: key, keyWrap, wrapped: wrapped, template: template))
            let carrier = try application.objects(
                .unwrap(
                    unwrappingKey: key, keyWrap, wrapped: wrapped,
                    template: template + [attribute(CKA.carrier, yes)]))[0]
            try expect(
                Number.actionProhibited, from: application, mac(carrier),
                .getAttributes(carrier, types: [0x161, 0x11]),
                .copyObject(carrier, template: []), .wrap(wrappingKey: key, keyWrap, key: carrier))
            let exportable = ApplicationKey(
                mechanism: Number.aesKeyGeneration,
                template: [ObjectAttribute(CKA.EXTRACTABLE, true)], publicTemplate: nil)
            try expect(0xD1, from: application, .keep(RequestID(high: 1, low: 1), exportable, carrier))
        }
    }
}
