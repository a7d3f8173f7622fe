import ChildProcess
import ClusterModel
import Foundation
import OperationWire
import RingLink
import Testing

// The module gives each new object and session the lowest free handle, so a stale handle names another key.

@Suite struct ReusedHandleTests {
    private let uses = (CKA.ENCRYPT...CKA.DERIVE).map { ObjectAttribute($0, true) }
    private let ecb = WireMechanism(0x1081)
    private let block = [UInt8](repeating: 7, count: 16)

    private func with(_ body: (PolicyHost) async throws -> Void) async throws {
        try await PolicyHost.with(options: ["FAULTY_MODULE_REUSES_HANDLES"], body)
    }

    private func encrypt(_ key: ObjectReference) -> OperationWire.Operation {
        .data(.encrypt, key: key, ecb, input: block, signature: [])
    }

    /// Enough requests to reach every worker.
    private func results(_ key: ObjectReference, _ application: Application) throws -> Set<OperationReply> {
        let client = application.client
        let request = try OperationRequest(
            number: 7, session: 1, deadlineMilliseconds: 30_000, operation: encrypt(key)
        ).encode()
        let calls = try (0..<16).map { _ in try client.begin(request, deadline: Application.soon) }
        return Set(
            try calls.map { call in
                #expect(RingCall.wait(for: call, until: Application.soon))
                return try OperationReply(decoding: try call.take())
            })
    }

    private func destroyByAnotherProcess(_ number: UInt8, on host: PolicyHost) throws {
        let (status, text) = try ChildProcess.run(
            "/usr/bin/pkcs11-tool",
            [
                "--module", host.endpoint.softHSM, "--token-label", "hsm-a", "--login", "--pin",
                TestEndpoint.goodPIN, "--delete-object", "--type", "secrkey", "--id",
                Hex.encode(keySpecification(number).identity),
            ], environment: ["SOFTHSM2_CONF": host.endpoint.folder + "/softhsm2.conf"])
        try #require(status == 0, "\(text)")
    }

    @Test(arguments: [false, true])
    func destroyedKeyNeverComputesWithItsSuccessor(isDestroyedElsewhere: Bool) async throws {
        try await with { host in
            let first = try await host.key(1, rules: uses)
            let application = try host.connect()
            #expect(try results(first, application).map(\.returnValue) == [Number.ok])
            if isDestroyedElsewhere {
                try destroyByAnotherProcess(1, on: host)
            } else {
                let key = keySpecification(1)
                #expect(
                    await host.host.call(.destroy(identity: key.identity, label: key.label))
                        == .success(.destroyed(1)))
            }
            _ = try await host.key(2, rules: uses)
            _ = try application.makeKey()
            #expect(try results(first, application).map(\.returnValue) == [Number.keyHandleInvalid])
        }
    }

    @Test(arguments: ["renumber", "drop", "logout"])
    func tokenKeysKeepTheirValuesWhenHandlesChange(fault: String) async throws {
        try await with { host in
            var keys: [ObjectReference] = []
            for number in UInt8(1)...4 { keys.append(try await host.key(number, rules: uses)) }
            let application = try host.connect()
            let expected = try keys.map { try results($0, application) }
            #expect(Set(expected).count == keys.count)
            try host.endpoint.order("C_EncryptInit \(fault) once")
            _ = try application.call(encrypt(keys[3]))
            for (key, wanted) in zip(keys, expected).reversed() {
                #expect(try results(key, application) == wanted)
            }
        }
    }

    @Test func diversificationKeepsItsMasterKeyWhenHandlesChange() async throws {
        try await with { host in
            for number in UInt8(1)...3 { _ = try await host.key(number, rules: uses) }
            func derive(_ number: UInt8) async throws -> EndpointReply {
                try await host.host.call(
                    .diversify(
                        identity: keySpecification(number).identity, algorithm: .aes256,
                        DiversificationRequest(method: .ecbEncryptData, input: block, bits: 128),
                        reveals: false)
                ).get()
            }
            let expected = [try await derive(1), try await derive(2), try await derive(3)]
            #expect(Set(expected).count == 3)
            for _ in 0..<3 {
                try host.endpoint.order("C_DeriveKey renumber once")
                for number in UInt8(1)...3 { #expect(try await derive(number) == expected[Int(number) - 1]) }
            }
        }
    }

    @Test(arguments: ["renumber", "drop", "logout", "expire"])
    func lostSessionKeyNeitherUsesNorDestroysItsSuccessor(fault: String) async throws {
        try await with { host in
            let master = try await host.key(1, rules: uses)
            let (owner, other) = (try host.connect(), try host.connect(as: "web"))
            let lost = try (0..<3).map { _ in try owner.makeKey() }
            try host.endpoint.order("C_EncryptInit \(fault) once")
            let expected = try other.bytes(encrypt(master))
            let stored = try await host.key(2, rules: uses)
            let successors = try (0..<3).map { _ in try other.makeKey() }
            for key in lost {
                #expect(try results(key, owner).allSatisfy { $0.returnValue != Number.ok })
                #expect(try owner.code(.destroyObject(key)) != Number.ok)
            }
            #expect(try owner.code(.closeSession) == Number.ok)
            for key in successors + [stored] { #expect(try other.code(encrypt(key)) == Number.ok) }
            #expect(try other.bytes(encrypt(master)) == expected)
        }
    }

    /// Begins a generation, and waits until the module has the key but withholds its handle.
    private func lingeringGeneration(by application: Application, on host: PolicyHost) async throws
        -> RingCall
    {
        let request = OperationRequest(
            number: 8, session: 2, deadlineMilliseconds: 30_000,
            operation: .generateKey(WireMechanism(Number.aesKeyGeneration), template: secretKeyTemplate))
        let call = try application.client.begin(try request.encode(), deadline: Application.soon)
        try await eventually("the key") { host.endpoint.count(of: "lingering") == 1 }
        return call
    }

    @Test func lostSessionKeyNeverUsesOneThatIsStillBeingCreated() async throws {
        try await with { host in
            let master = try await host.key(1, rules: uses)
            let (owner, other) = (try host.connect(), try host.connect(as: "web"))
            _ = try other.bytes(encrypt(master))
            let lost = try owner.makeKey()
            try host.endpoint.order("C_EncryptInit renumber once\nC_GenerateKey linger once")
            _ = try other.bytes(encrypt(master))
            let generation = try await lingeringGeneration(by: other, on: host)
            #expect(try owner.code(encrypt(lost)) != Number.ok)
            try host.endpoint.order("")
            #expect(RingCall.wait(for: generation, until: Application.soon))
            let successor = try #require(OperationReply(decoding: try generation.take()).body.objects.first)
            #expect(try other.code(encrypt(successor)) == Number.ok)
        }
    }

    @Test func keyThatIsLostDuringItsCreationNeverUsesItsSuccessor() async throws {
        try await with { host in
            let master = try await host.key(1, rules: uses)
            let (owner, other) = (try host.connect(), try host.connect(as: "web"))
            _ = try other.bytes(encrypt(master))
            try host.endpoint.order("C_EncryptInit renumber once\nC_GenerateKey linger once")
            let generation = try await lingeringGeneration(by: owner, on: host)
            _ = try other.bytes(encrypt(master))
            _ = try other.makeKey()
            try host.endpoint.order("")
            #expect(RingCall.wait(for: generation, until: Application.soon))
            let lost = try #require(OperationReply(decoding: try generation.take()).body.objects.first)
            #expect(try owner.code(encrypt(lost)) != Number.ok)
        }
    }

    @Test func tokenThatRejectsTheTagIsAskedWithoutIt() async throws {
        try await with { host in
            let application = try host.connect()
            try host.endpoint.order("C_GenerateKey 0x12 once")
            let before = host.endpoint.count(of: "C_GenerateKey")
            for _ in 0..<3 { #expect(try application.code(encrypt(application.makeKey())) == Number.ok) }
            #expect(host.endpoint.count(of: "C_GenerateKey") == before + 4)
        }
    }

    @Test func lostStreamNeitherContinuesNorClosesAnotherOne() async throws {
        try await with { host in
            let (first, second) = (try await host.key(1, rules: uses), try await host.key(2, rules: uses))
            let (old, new) = (try host.connect(), try host.connect(as: "web"))
            let expected = try new.bytes(encrypt(second))
            let streams = StreamNumber(1)...8
            for number in streams {
                #expect(try old.code(.streamBegin(number, .encrypt, key: first, ecb)) == Number.ok)
            }
            try host.endpoint.order("C_EncryptInit drop once")
            for number in streams {
                #expect(try new.code(.streamBegin(number, .encrypt, key: second, ecb)) == Number.ok)
            }
            for number in streams { #expect(try old.code(.streamUpdate(number, block)) != Number.ok) }
            for number in streams { #expect(try new.bytes(.streamUpdate(number, block)) == expected) }
        }
    }

    @Test func streamOutlivesItsSessionKeyUntilTheHandleIsReused() async throws {
        try await with { host in
            let application = try host.connect()
            let key = try application.makeKey()
            let expected = try application.bytes(encrypt(key))
            #expect(try application.code(.streamBegin(1, .encrypt, key: key, ecb)) == Number.ok)
            #expect(try application.code(.destroyObject(key)) == Number.ok)
            #expect(try application.bytes(.streamUpdate(1, block)) == expected)
            _ = try application.makeKey()
            #expect(try application.code(.streamUpdate(1, block)) == Number.objectHandleInvalid)
        }
    }

    @Test func failedVerificationIsNoVerdictOnTheInput() async throws {
        try await with { host in
            let application = try host.connect()
            let key = try application.makeKey()
            let cmac = WireMechanism(Number.aesCMAC)
            let mac = try application.bytes(.data(.sign, key: key, cmac, input: block, signature: []))
            try host.endpoint.order("C_GetAttributeValue 0x30")
            #expect(
                try application.code(.data(.verify, key: key, cmac, input: block, signature: mac)) == 0x30)
        }
    }

    @Test func verificationCostsOneCallForEachKey() async throws {
        try await with { host in
            let application = try host.connect()
            let key = try application.makeKey()
            let before = host.endpoint.count(of: "C_GetAttributeValue")
            for _ in 0..<10 { _ = try application.bytes(encrypt(key)) }
            #expect(host.endpoint.count(of: "C_GetAttributeValue") == before + 10)
        }
    }
}
