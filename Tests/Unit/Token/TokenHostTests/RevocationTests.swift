import ClusterModel
import OperationWire
import Testing
import TokenHostLink

// Work that began before a revocation: open operations, session keys and their packages.

@Suite struct RevocationTests {

    private let uses = (CKA.ENCRYPT...CKA.DERIVE).map { ObjectAttribute($0, true) }
    private let master = [ObjectAttribute(CKA.masterKeyRule, true)]
    private let ecb = WireMechanism(0x1081)
    private let block = [UInt8](repeating: 7, count: 16)

    private func state(_ state: KeyState) -> [ObjectAttribute] {
        [ObjectAttribute(CKA.stateRule, Array(state.rawValue.utf8))]
    }

    /// A login makes the token host read the policy at once.
    private func publish(to host: PolicyHost, _ change: (inout KeyPolicy) -> Void) throws {
        try host.publish(change)
        _ = try host.connect(as: "web")
    }

    private func setRules(_ rules: [ObjectAttribute]?, on host: PolicyHost) throws {
        try publish(to: host) { $0.keys[keySpecification(1).identity] = rules }
    }

    private func setUser(on host: PolicyHost, revision: UInt64, _ change: (inout ApplicationUser) -> Void)
        throws
    {
        var access = ApplicationAccess()
        access.users = [ApplicationUser(name: "cms", role: .user, passwordHash: passwordHash)]
        access.revision = revision
        change(&access.users[0])
        try publish(to: host) { $0.access = access.encoded }
    }

    private func derive(from base: ObjectReference, _ application: Application, isPrivate: Bool = true) throws
        -> ObjectReference
    {
        try application.objects(
            .derive(
                base: base, WireMechanism(Number.aesECBEncryptData, .stringData(block + block)),
                template: secretKeyTemplate + [attribute(0x02, [isPrivate ? 1 : 0])]))[0]
    }

    private func use(_ function: DataFunction, _ key: ObjectReference) -> OperationWire.Operation {
        .data(function, key: key, ecb, input: block, signature: [])
    }

    /// Every way to compute with a session key, or to obtain its value.
    private func everyUse(of key: ObjectReference, _ application: Application) throws -> [OperationWire
        .Operation]
    {
        let other = try application.makeKey()
        return [
            use(.encrypt, key), use(.decrypt, key), .getAttributes(key, types: [0x11]),
            .copyObject(key, template: []),
            .wrap(wrappingKey: other, WireMechanism(Number.aesKeyWrap), key: key),
            .derive(base: other, WireMechanism(0x360, .object(key)), template: secretKeyTemplate),
            .streamBegin(99, .encrypt, key: key, ecb),
            .keep(
                RequestID(high: 1, low: 1),
                ApplicationKey(mechanism: 0x1080, template: [], publicTemplate: nil), key),
        ]
    }

    @Test(arguments: ["suspended", "destroyed", "moved"])
    func openOperationAndDerivedKeysStopWithTheirMasterKey(change: String) async throws {
        try await PolicyHost.with { host in
            let key = try await host.key(1, rules: uses + master)
            let application = try host.connect()
            let child = try derive(from: key, application)
            let grandchild = try derive(from: child, application)
            let copy = try application.objects(.copyObject(child, template: []))[0]
            for (number, key) in zip(StreamNumber(1)..., [key, key, grandchild]) {
                #expect(try application.code(.streamBegin(number, .encrypt, key: key, ecb)) == Number.ok)
                #expect(try application.bytes(.streamUpdate(number, block)).count == 16)
            }
            let moved = uses + master + [ObjectAttribute(CKA.partitionRule, number: 2)]
            try setRules(["suspended": master + state(.suspended), "moved": moved][change], on: host)

            let direct = change == "suspended" ? Number.functionNotPermitted : Number.keyHandleInvalid
            #expect(try application.code(.streamUpdate(1, block)) == direct)
            #expect(try application.code(.streamEnd(2, signature: [])) == direct)
            #expect(try application.code(.streamUpdate(3, block)) == Number.functionNotPermitted)
            for operation in try [child, grandchild, copy].flatMap({ try everyUse(of: $0, application) }) {
                #expect(try application.code(operation) == Number.functionNotPermitted, "\(operation)")
            }
            #expect(try application.values(of: child, [0x100]) == [number(0x1F)])
            #expect(try application.code(.destroyObject(copy)) == Number.ok)

            try setRules(uses + master, on: host)
            #expect(try application.code(use(.encrypt, grandchild)) == Number.ok)
            #expect(try application.code(.streamUpdate(1, block)) == Number.operationNotInitialized)
        }
    }

    @Test func keysFromADeactivatedKeyOnlyReadProtectedData() async throws {
        try await PolicyHost.with { host in
            let key = try await host.key(1, rules: uses)
            let application = try host.connect()
            let derived = try derive(from: key, application)
            let keyWrap = WireMechanism(Number.aesKeyWrap)
            let wrapped = try application.bytes(
                .wrap(wrappingKey: key, keyWrap, key: try application.makeKey()))
            let unwrapped = try application.objects(
                .unwrap(
                    unwrappingKey: key, keyWrap, wrapped: wrapped,
                    template: secretKeyTemplate.filter { $0.type != CKA.VALUE_LEN }))[0]
            try setRules(state(.deactivated), on: host)
            #expect(try application.code(use(.decrypt, derived)) == Number.ok)
            #expect(try application.code(use(.encrypt, derived)) == Number.functionNotPermitted)
            #expect(
                try application.code(.getAttributes(derived, types: [0x11])) == Number.functionNotPermitted)
            #expect(try application.code(use(.encrypt, unwrapped)) == Number.ok)
            try setRules(state(.suspended), on: host)
            #expect(try application.code(use(.decrypt, unwrapped)) == Number.functionNotPermitted)
        }
    }

    @Test func destroyingAnApplicationKeyNeitherRevokesNorRevivesItsDerivedKeys() async throws {
        try await PolicyHost.with { host in
            let key = try await host.key(1, rules: uses)
            let application = try host.connect()
            let derived = try derive(from: key, application)
            try setRules(nil, on: host)
            #expect(try application.code(use(.encrypt, derived)) == Number.ok)
            try setRules(state(.suspended) + [ObjectAttribute(CKA.destroyedRule, true)], on: host)
            #expect(try application.code(use(.encrypt, derived)) == Number.functionNotPermitted)
            #expect(try application.code(.getAttributes(key, types: [0x100])) == Number.keyHandleInvalid)
        }
    }

    @Test func demotedUserLosesOpenOperationsAndPublicDerivedKeys() async throws {
        try await PolicyHost.with { host in
            let key = try await host.key(1, rules: uses)
            let (application, loggedOut) = (try host.connect(), try host.connect())
            let derived = try derive(from: key, loggedOut, isPrivate: false)
            #expect(try loggedOut.code(.logOut) == Number.ok)
            #expect(try loggedOut.code(use(.encrypt, derived)) == Number.ok)
            #expect(try application.code(.streamBegin(1, .encrypt, key: key, ecb)) == Number.ok)
            try setUser(on: host, revision: 1) { $0.role = .observer }
            try await eventually("the open operation stops") {
                try application.code(.streamUpdate(1, block)) == Number.functionNotPermitted
            }
            #expect(try loggedOut.code(use(.encrypt, derived)) == Number.functionNotPermitted)
        }
    }

    private func package(_ application: Application, isPrivate: Bool = true) throws -> (
        ObjectReference, [UInt8]
    ) {
        let generation = KeyGeneration(
            WireMechanism(Number.aesKeyGeneration),
            template: secretKeyTemplate + [attribute(0x02, [isPrivate ? 1 : 0])])
        let reply = try application.call(.generatePackaged(generation, mayDefer: false))
        guard case .packaged(_, _, let packages) = reply.body else { throw Missing(description: "\(reply)") }
        return (reply.body.objects[0], packages[0])
    }

    @Test(arguments: [true, false])
    func disablingAUserInvalidatesItsPackagesForGood(isPrivate: Bool) async throws {
        try await PolicyHost.with { host in
            try await host.enableStorage()
            try setUser(on: host, revision: 1) { _ in }
            let idle = try host.connect()
            let (key, sealed) = try package(idle, isPrivate: isPrivate)
            #expect(try host.connect().code(.restore(sealed)) == Number.ok)
            try setUser(on: host, revision: 2) { $0.isDisabled = true }
            #expect(try host.connect(as: nil).code(.restore(sealed)) != Number.ok)
            try setUser(on: host, revision: 3) { $0.validSince = 3 }
            let application = try host.connect()
            #expect(try application.code(.restore(sealed)) == Number.functionNotPermitted)
            #expect(try idle.code(use(.encrypt, key)) != Number.ok)
            #expect(
                try application.code(.restore(try package(application, isPrivate: isPrivate).1)) == Number.ok)
        }
    }

    @Test func observerKeepsThePublicKeysThatItGenerates() async throws {
        try await PolicyHost.with { host in
            try await host.enableStorage()
            try setUser(on: host, revision: 1) { $0.role = .observer }
            let application = try host.connect()
            let (key, sealed) = try package(application, isPrivate: false)
            #expect(try application.code(use(.encrypt, key)) == Number.ok)
            #expect(try application.code(.restore(sealed)) == Number.ok)
        }
    }

    @Test func turningFailoverOffInvalidatesEarlierPackages() async throws {
        try await PolicyHost.with { host in
            try await host.enableStorage()
            let application = try host.connect()
            let (key, sealed) = try package(application)
            try publish(to: host) { $0.packagesValidSince = 1 }
            #expect(try application.code(.restore(sealed)) == Number.ok)
            try publish(to: host) { $0.packagesValidSince = .max }
            #expect(try application.code(.restore(sealed)) == Number.keyHandleInvalid)
            #expect(try application.code(use(.encrypt, key)) == Number.ok)
        }
    }
}
