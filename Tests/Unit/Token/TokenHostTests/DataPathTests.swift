import ClusterModel
import Foundation
import OperationWire
import RingLink
import Synchronization
import Testing
import TokenHostLink

// An application's operations through the rings of a real hsmtokend over SoftHSM.

@Suite struct DataPathTests {
    @Test func operationsInOneTripGiveWhatTheModuleGives() async throws {
        try await serve { _, path in
            let application = try Application(path)
            let key = try application.makeKey()
            let cmac = WireMechanism(Number.aesCMAC)
            let mac = try application.bytes(.data(.sign, key: key, cmac, input: [1, 2, 3], signature: []))
            #expect(mac.count == 16)
            let right = try application.call(
                .data(.verify, key: key, cmac, input: [1, 2, 3], signature: mac))
            #expect(right.returnValue == Number.ok)
            let wrong = try application.call(
                .data(.verify, key: key, cmac, input: [1, 2, 4], signature: mac))
            #expect(wrong.returnValue == Number.signatureInvalid)
            #expect(wrong.origin == .module)

            let gcm = WireMechanism(
                Number.aesGCM,
                .gcm(
                    iv: [UInt8](repeating: 9, count: 12), ivBits: 96, additionalData: [1, 2], tagBits: 128))
            let text = [UInt8](repeating: 5, count: 40_000)
            let sealed = try application.bytes(.data(.encrypt, key: key, gcm, input: text, signature: []))
            #expect(sealed.count == 40_016)
            #expect(
                try application.bytes(.data(.decrypt, key: key, gcm, input: sealed, signature: [])) == text)

            let digest = try application.bytes(
                .data(
                    .digest, key: nil, WireMechanism(Number.sha256), input: Array("abc".utf8), signature: []))
            #expect(digest.prefix(4) == [0xBA, 0x78, 0x16, 0xBF])
            #expect(try application.bytes(.randomBytes(count: 33)).count == 33)

            let wrapped = try application.bytes(
                .wrap(wrappingKey: key, WireMechanism(Number.aesKeyWrap), key: key))
            let again = try application.objects(
                .unwrap(
                    unwrappingKey: key, WireMechanism(Number.aesKeyWrap), wrapped: wrapped,
                    template: secretKeyTemplate.filter { $0.type != 0x161 }))
            let copy = try #require(again.first)
            #expect(
                try application.bytes(.data(.sign, key: copy, cmac, input: [1, 2, 3], signature: [])) == mac)
        }
    }

    @Test func keysOfTheClusterAreFoundByIdentifier() async throws {
        try await serve { host, path in
            guard case .success = await host.call(.generate(.master(keySpecification(1)))) else {
                throw Missing(description: "no key was made")
            }
            let application = try Application(path)
            let identity = [UInt8](repeating: 1, count: KeyIdentity.byteCount)
            let base = ObjectReference.clusterKey(objectClass: Number.secretKey, identifier: identity)
            let mechanism = WireMechanism(
                Number.aesECBEncryptData, .stringData([UInt8](repeating: 0, count: 32)))
            for _ in 0..<3 {
                let derived = try application.objects(
                    .derive(base: base, mechanism, template: secretKeyTemplate))
                #expect(try application.mac(try #require(derived.first)).returnValue == Number.ok)
            }
            let absent = ObjectReference.clusterKey(objectClass: Number.secretKey, identifier: [1, 2])
            let reply = try application.call(.derive(base: absent, mechanism, template: secretKeyTemplate))
            #expect(reply.returnValue == Number.keyHandleInvalid)
            #expect(reply.origin == .tokenHost)
            // The cluster's keys are the cluster's to destroy.
            #expect(try application.call(.destroyObject(base)).returnValue == Number.actionProhibited)
        }
    }

    @Test func aDerivedValueIsToldAsTheTemplateAllowsAndLeavesNoObject() async throws {
        try await serve { _, path in
            let application = try Application(path)
            let base = try application.makeKey()
            let mechanism = WireMechanism(
                Number.aesECBEncryptData, .stringData([UInt8](repeating: 7, count: 32)))
            let derived = try application.objects(
                .derive(base: base, mechanism, template: secretKeyTemplate))
            let wanted = try application.call(.getAttributes(try #require(derived.first), types: [0x11]))
            let told = try application.call(
                .deriveValue(base: base, mechanism, template: secretKeyTemplate))
            #expect(told.returnValue == Number.ok && told.body == wanted.body)
            let hidden = try application.call(
                .deriveValue(
                    base: base, mechanism,
                    template: secretKeyTemplate.filter { $0.type != 0x103 } + [attribute(0x103, yes)]))
            #expect(
                hidden.body == .attributes([.init(type: 0x11, value: nil, isSensitive: true)]))
            let absent = ObjectReference.clusterKey(objectClass: Number.secretKey, identifier: [1, 2])
            let refused = try application.call(
                .deriveValue(base: absent, mechanism, template: secretKeyTemplate))
            #expect(refused.returnValue == Number.keyHandleInvalid)
        }
    }

    /// Whoever searched while nobody was logged in, and looked at its session when somebody else had restored the login
    /// or it was dropped once more, took the key for missing.
    @Test func keysAreNeverMissingWhileAllSessionsAreDroppedAgainAndAgain() async throws {
        let endpoint = try TestEndpoint()
        var configuration = try endpoint.configuration()
        // Otherwise SoftHSM frees a session while another thread uses it, and crashes.
        configuration.environment.append(.init(name: "FAULTY_MODULE_REUSES_HANDLES", value: "1"))
        try await endpoint.supervise(configuration) { host in
            try await host.serving()
            #expect(await host.call(.logIn) == .success(.done))
            guard case .success = await host.call(.generate(.master(keySpecification(1)))) else {
                throw Missing(description: "no key was made")
            }
            let base = ObjectReference.clusterKey(
                objectClass: Number.secretKey, identifier: [UInt8](repeating: 1, count: KeyIdentity.byteCount)
            )
            let mechanism = WireMechanism(
                Number.aesECBEncryptData, .stringData([UInt8](repeating: 0, count: 32)))
            let path = configuration.dataSocketPath
            let answers = Mutex<[UInt64: Int]>([:])
            let running = Atomic<Int>(4)
            for _ in 0..<4 {
                Thread.detachNewThread {
                    defer { running.subtract(1, ordering: .releasing) }
                    guard let application = try? Application(path) else { return }
                    for _ in 0..<400 {
                        let derived = try? application.call(
                            .derive(base: base, mechanism, template: secretKeyTemplate))
                        answers.withLock { $0[derived?.returnValue ?? .max, default: 0] += 1 }
                        guard case .handles(let handles, let incarnation)? = derived?.body,
                            let made = handles.first
                        else { continue }
                        _ = try? application.call(
                            .destroyObject(.hostObject(handle: made, incarnation: incarnation)))
                    }
                }
            }
            var round = 0
            while running.load(ordering: .acquiring) > 0 {
                // Another file each time: an order counts once after each change.
                try endpoint.order(round < 40 ? "C_DeriveKey drop once # \(round)" : "")
                round += 1
                try await Task.sleep(for: .milliseconds(10))
            }
            let given = answers.withLock { $0 }
            #expect(host.crashes.all.isEmpty, "\(endpoint.log)")
            #expect(given[Number.keyHandleInvalid] == nil, "\(given)")
            #expect((given[Number.ok] ?? 0) > 1_000, "\(given)")
        }
    }

    @Test func sessionObjectsBelongToOneClientAndOneSession() async throws {
        try await serve { _, path in
            let (owner, other) = (try Application(path), try Application(path))
            let key = try owner.makeKey(session: 1)
            let kept = try owner.makeKey(session: 2)
            #expect(try owner.mac(key).returnValue == Number.ok)
            #expect(try other.mac(key).returnValue == Number.objectHandleInvalid)
            #expect(try owner.call(.closeSession, session: 1).returnValue == Number.ok)
            #expect(try owner.mac(key).returnValue == Number.objectHandleInvalid)
            #expect(try owner.mac(kept).returnValue == Number.ok)
            #expect(try owner.call(.destroyObject(kept)).returnValue == Number.ok)
            #expect(try owner.mac(kept).returnValue == Number.objectHandleInvalid)
            guard case .hostObject(let handle, let incarnation) = try owner.makeKey() else { return }
            let stale = ObjectReference.hostObject(handle: handle, incarnation: incarnation &+ 1)
            #expect(try owner.mac(stale).returnValue == Number.objectHandleInvalid)
        }
    }

    @Test func tokenObjectsAreNotMadeOnThisWay() async throws {
        try await serve { _, path in
            let application = try Application(path)
            let reply = try application.call(
                .generateKey(
                    WireMechanism(Number.aesKeyGeneration),
                    template: secretKeyTemplate + [attribute(0x01, yes)]))
            #expect(reply.returnValue == Number.attributeValueInvalid)
            #expect(reply.origin == .tokenHost)
        }
    }

    @Test func garbageIsAnsweredAndHurtsNobody() async throws {
        try await serve { host, path in
            let application = try Application(path)
            for length in 0..<300 {
                let noise = (0..<length).map { _ in UInt8.random(in: 0...255) }
                _ = try application.client.call([1] + noise, deadline: Application.soon)
            }
            #expect(try application.mac(try application.makeKey()).returnValue == Number.ok)
            _ = try host.process()
        }
    }

    @Test func aKilledTokenHostIsLostAndItsSuccessorServes() async throws {
        try await serve { host, path in
            let application = try Application(path)
            let old = try application.makeKey()
            let process = try host.process()
            kill(process, SIGKILL)
            #expect(throws: RingError.lost) {
                while true { _ = try application.mac(old) }
            }
            try await host.replacement(of: process)
            #expect(await host.call(.logIn) == .success(.done))
            let again = try Application(path)
            #expect(try again.mac(old).returnValue == Number.objectHandleInvalid)
            #expect(try again.mac(try again.makeKey()).returnValue == Number.ok)
        }
    }

    @Test func keysOfTheClusterCannotBeTakenOutByAnApplication() async throws {
        try await serve { host, path in
            let identity = [UInt8](repeating: 7, count: KeyIdentity.byteCount)
            // A key that others are copied from: extractable on the token.
            let made = await host.call(
                .generate(
                    .master(
                        KeySpecification(
                            identity: identity, label: "CMS MK 4099", algorithm: .aes256, usage: .derive,
                            isExtractable: true))))
            #expect(made == .success(.made(adopted: false)))
            let application = try Application(path)
            let own = try application.makeKey()
            let key = ObjectReference.clusterKey(objectClass: Number.secretKey, identifier: identity)
            let wrap = try application.call(
                .wrap(wrappingKey: own, WireMechanism(Number.aesKeyWrap), key: key))
            #expect(wrap.returnValue == Number.keyUnextractable && wrap.origin == .tokenHost)
            // A copy is for the cluster alone.
            let copy = try #require(try application.objects(.copyObject(key, template: [])).first)
            for operation: OperationWire.Operation in [
                .wrap(wrappingKey: own, WireMechanism(Number.aesKeyWrap), key: copy),
                .getAttributes(copy, types: [0x11]), .copyObject(copy, template: []),
                .setAttributes(copy, template: [attribute(0x103, [0])]),
                .derive(
                    base: copy, WireMechanism(Number.aesECBEncryptData, .stringData(Array(1...32))),
                    template: secretKeyTemplate),
            ] { #expect(try application.call(operation).returnValue == Number.actionProhibited) }
            // And may not do more than its original, which derives.
            let (derives, encrypts) = (given([0x10C]), given([0x104]))
            let id = RequestID(high: 1, low: 1)
            #expect(try application.call(.keep(id, encrypts, copy)).returnValue == Number.attributeReadOnly)
            #expect(try application.call(.keep(id, derives, copy)).returnValue == Number.ok)
            let concatenation = try application.call(
                .derive(
                    base: key, WireMechanism(Number.concatenateBaseAndData, .stringData([1])),
                    template: secretKeyTemplate))
            #expect(concatenation.returnValue == Number.functionNotPermitted)
        }
    }

    /// A key that may do something, as the cluster is to have it.
    private func given(_ uses: [UInt64]) -> ApplicationKey {
        let template = [ObjectAttribute(0x161, number: 32)] + uses.map { ObjectAttribute($0, true) }
        var key = ApplicationKey(
            mechanism: Number.aesKeyGeneration, template: template, publicTemplate: nil)
        key.isImported = true
        return key.completed()
    }

    @Test func aSessionObjectBecomesAKeyOfTheClusterForItsOwnerOnly() async throws {
        let users = [ApplicationUser(name: "payments", role: .user, passwordHash: passwordHash)]
        try await serve(users: users) { host, path in
            let (owner, other) = (try Application(path), try Application(path))
            for application in [owner, other] {
                #expect(try application.call(login("payments", "correct horse")).returnValue == Number.ok)
            }
            let made = try owner.makeKey()
            let (key, id) = (given([0x104]), RequestID(high: 1, low: 2))
            #expect(try other.call(.keep(id, key, made)).returnValue == Number.objectHandleInvalid)
            #expect(host.asked.all.isEmpty)
            try await eventually("the cluster's answer comes") {
                let reply = try owner.call(.keep(id, key, made))
                #expect(reply.returnValue == Number.ok)
                return reply.body == .handles([Asked.answer], incarnation: 0)
            }
            let asked = try #require(host.asked.all.first)
            guard case .keep(key, object: let object) = asked.request else {
                throw Missing(description: "another request: \(asked)")
            }
            #expect(asked.user == "payments" && host.asked.all.count == 1)

            guard case .success(.transportKey(let destination)) = await host.call(.transportKey) else {
                throw Missing(description: "no transport key")
            }
            let packaging = EndpointRequest.packageObject(
                ObjectPackaging(
                    object: object, key: key, challenge: [UInt8](repeating: 3, count: 32),
                    destinations: [destination]))
            guard case .success(.packaged(let packaged)) = await host.call(packaging) else {
                throw Missing(description: "not wrapped")
            }
            #expect(packaged.packages.count == 1)
            #expect(try owner.call(.closeSession).returnValue == Number.ok)
            #expect(await host.failure(packaging)?.kind == .keyNotFound)
        }
    }

    @Test func operationsInPiecesGiveTheSameAsInOne() async throws {
        try await serve { _, path in
            let application = try Application(path)
            let key = try application.makeKey()
            let text = (0..<100_000).map { UInt8(truncatingIfNeeded: $0 * 7) }
            let pieces = stride(from: 0, to: text.count, by: 33_333).map { Array(text[$0...].prefix(33_333)) }
            let cbc = WireMechanism(Number.aesCBCPad, .bytes([UInt8](repeating: 3, count: 16)))
            func inPieces(
                _ number: UInt64, _ function: DataFunction, _ key: ObjectReference?, _ wire: WireMechanism,
                _ pieces: [[UInt8]]
            ) throws -> [UInt8] {
                let begin = try application.call(.streamBegin(number, function, key: key, wire))
                #expect(begin.returnValue == Number.ok)
                var output: [UInt8] = []
                for piece in pieces { output += try application.bytes(.streamUpdate(number, piece)) }
                return try output + application.bytes(.streamEnd(number, signature: []))
            }
            let sealed = try inPieces(1, .encrypt, key, cbc, pieces)
            #expect(
                try sealed
                    == application.bytes(.data(.encrypt, key: key, cbc, input: text, signature: [])))
            #expect(try inPieces(2, .decrypt, key, cbc, [sealed]) == text)
            let sha = WireMechanism(Number.sha256)
            #expect(
                try inPieces(3, .digest, nil, sha, pieces)
                    == application.bytes(.data(.digest, key: nil, sha, input: text, signature: [])))
            let cmac = WireMechanism(Number.aesCMAC)
            #expect(
                try inPieces(4, .sign, key, cmac, pieces)
                    == application.bytes(.data(.sign, key: key, cmac, input: text, signature: [])))
            // Ended, abandoned or foreign streams are unknown.
            _ = try application.call(.streamBegin(5, .digest, key: nil, sha))
            _ = try application.call(.streamAbandon(5))
            for number: UInt64 in [4, 5, 6] {
                let reply = try application.call(.streamUpdate(number, [1]))
                #expect(reply.returnValue == Number.operationNotInitialized)
            }
            _ = try application.call(.streamBegin(7, .digest, key: nil, sha))
            #expect(
                try Application(path).call(.streamUpdate(7, [1])).returnValue
                    == Number.operationNotInitialized)
            #expect(try application.call(.seedRandom([1, 2, 3])).returnValue == Number.ok)
            guard case .number = try application.call(.objectSize(key)).body else {
                throw Missing(description: "no size")
            }
        }
    }
}
