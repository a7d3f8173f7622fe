import ClusterModel
import Foundation
import OperationWire
import RingLink
import Synchronization
import Testing
import TokenHostLink

// Who may do what on the data path, and what comes of bad input and of long data.

@Suite struct DataRightsTests {
    @Test func usersDoWhatTheirRolesAllow() async throws {
        let users = [
            ApplicationUser(name: "payments", role: .user, passwordHash: passwordHash),
            ApplicationUser(name: "audit", role: .observer, passwordHash: passwordHash),
        ]
        try await serve(users: users) { _, path in
            let application = try Application(path)
            let generate = OperationWire.Operation.generateKey(
                WireMechanism(Number.aesKeyGeneration), template: secretKeyTemplate)
            #expect(try application.call(generate).returnValue == Number.userNotLoggedIn)
            #expect(try application.call(.randomBytes(count: 8)).returnValue == Number.ok)
            #expect(try application.call(login("payments", "correct horse")).returnValue == Number.ok)
            let key = try application.makeKey()
            #expect(try application.mac(key).returnValue == Number.ok)
            #expect(try application.call(.logOut).returnValue == Number.ok)
            #expect(try application.mac(key).returnValue == Number.objectHandleInvalid)
            #expect(try application.call(login("audit", "correct horse")).returnValue == Number.ok)
            #expect(try application.call(generate).returnValue == Number.functionNotPermitted)
            // A login is one client's own.
            #expect(try Application(path).call(generate).returnValue == Number.userNotLoggedIn)
        }
    }

    @Test func publicObjectsNeedNoLoginAndOutliveOne() async throws {
        let users = [ApplicationUser(name: "payments", role: .user, passwordHash: passwordHash)]
        try await serve(users: users) { host, path in
            guard case .success = await host.call(.generate(.master(keySpecification(1)))) else {
                throw Missing(description: "no key was made")
            }
            let application = try Application(path)
            let open = secretKeyTemplate + [attribute(0x02, [0])]
            let generate = OperationWire.Operation.generateKey(
                WireMechanism(Number.aesKeyGeneration), template: open)
            let own = try #require(try application.objects(generate).first)
            #expect(try application.mac(own).returnValue == Number.ok)
            // Nobody gets at what is private by way of what is not.
            let key = ObjectReference.clusterKey(
                objectClass: Number.secretKey,
                identifier: [UInt8](repeating: 1, count: KeyIdentity.byteCount))
            let data = WireMechanism(Number.aesECBEncryptData, .stringData([UInt8](repeating: 0, count: 32)))
            for operation: OperationWire.Operation in [
                .derive(base: key, data, template: open), .deriveValue(base: key, data, template: open),
                .copyObject(key, template: [attribute(0x02, [0])]),
                .copyObject(own, template: [attribute(0x02, yes)]), .getAttributes(key, types: [0x03]),
                .streamBegin(1, .sign, key: key, WireMechanism(Number.aesCMAC)),
                .objects(RequestID(high: 1, low: 1), .destroy(number: 1)),
            ] { #expect(try application.call(operation).returnValue == Number.userNotLoggedIn) }

            #expect(try application.call(login("payments", "correct horse")).returnValue == Number.ok)
            let hidden = try application.makeKey()
            #expect(try application.call(.logOut).returnValue == Number.ok)
            #expect(try application.mac(hidden).returnValue == Number.objectHandleInvalid)
            #expect(try application.mac(own).returnValue == Number.ok)
        }
    }

    /// Somebody guesses, and a service that still has an old password is restarted all the time.
    @Test func aRightPasswordGetsInWhateverOthersTry() async throws {
        let endpoint = try TestEndpoint()
        var configuration = try endpoint.configuration()
        configuration.users = [ApplicationUser(name: "payments", role: .user, passwordHash: passwordHash)]
        try await endpoint.supervise(configuration) { host in
            try await host.serving()
            #expect(await host.call(.logIn) == .success(.done))
            let path = configuration.dataSocketPath
            for attempt in 0..<8 {
                for password in ["old", "guess \(attempt)"] {
                    let reply = try Application(path).call(login("payments", password))
                    #expect(reply.returnValue == Number.pinIncorrect)
                }
                #expect(try Application(path).call(login("somebody", "x")).returnValue == Number.pinIncorrect)
            }
            #expect(try Application(path).call(login("payments", "correct horse")).returnValue == Number.ok)
            #expect(endpoint.count(of: "C_Login") == 1)
        }
    }

    /// SoftHSM answers all of these with CKR_GENERAL_ERROR, and ends for the last one.
    @Test func badInputIsToldFromABrokenToken() async throws {
        try await serve { host, path in
            let application = try Application(path)
            let process = try host.process()
            let (rsa, ec) = (WireMechanism(0), WireMechanism(Number.ecKeyPairGeneration))
            let pair = try application.objects(
                .generateKeyPair(
                    rsa, publicTemplate: [attribute(0x121, number(1_024)), attribute(0x104, yes)],
                    privateTemplate: [attribute(0x105, yes), attribute(0x108, yes)]))
            let agreeing = try application.objects(
                .generateKeyPair(
                    ec, publicTemplate: [attribute(0x180, [6, 8, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 3, 1, 7])],
                    privateTemplate: [attribute(0x10C, yes)]))
            let key = try application.makeKey()
            let gcm = WireMechanism(
                Number.aesGCM,
                .gcm(iv: [UInt8](repeating: 9, count: 12), ivBits: 96, additionalData: [], tagBits: 128))
            func answer(_ operation: OperationWire.Operation) throws -> [UInt64] {
                let reply = try application.call(operation)
                return [reply.returnValue, UInt64(reply.origin.rawValue)]
            }
            let noise = [UInt8](repeating: 0x55, count: 128)
            #expect(
                try answer(.data(.decrypt, key: pair[1], WireMechanism(1), input: noise, signature: [])) == [
                    0x40, 1,
                ])
            #expect(try answer(.data(.decrypt, key: key, gcm, input: noise, signature: [])) == [0x40, 1])
            let point = WireMechanism(
                0x1050, .ecdh1(derivation: 1, sharedData: [], publicData: [4, 65, 4] + noise.prefix(64)))
            #expect(
                try answer(.derive(base: agreeing[1], point, template: secretKeyTemplate)) == [0x71, 1])
            #expect(
                try answer(
                    .data(.encrypt, key: pair[0], WireMechanism(3), input: noise + noise, signature: []))
                    == [0x21, 2])
            #expect(try application.mac(key).returnValue == Number.ok)
            #expect(try host.process() == process)
        }
    }

    /// One that is to be checked before anything of it is given out, and one whose mechanism takes one part only.
    @Test func longDataInPiecesIsWholeToATokenThatWantsItSo() async throws {
        try await serve { _, path in
            let application = try Application(path)
            let key = try application.makeKey()
            let gcm = WireMechanism(
                Number.aesGCM,
                .gcm(iv: [UInt8](repeating: 9, count: 12), ivBits: 96, additionalData: [], tagBits: 128))
            let text = (0..<2_500_000).map { UInt8(truncatingIfNeeded: $0 &* 7) }
            func inPieces(_ number: UInt64, _ function: DataFunction, _ input: [UInt8]) throws -> [UInt8] {
                _ = try application.call(.streamBegin(number, function, key: key, gcm))
                var output: [UInt8] = []
                for start in stride(from: 0, to: input.count, by: 900_000) {
                    output += try application.bytes(
                        .streamUpdate(number, Array(input[start...].prefix(900_000))))
                }
                let end = try application.call(.streamEnd(number, signature: []))
                if case .bytes(let bytes) = end.body, end.returnValue == Number.ok { return output + bytes }
                #expect(end.returnValue == 0x150)
                while true {
                    let part = try application.bytes(.streamRest(number))
                    output += part
                    if part.count < OperationLimits.dataBytes { return output }
                }
            }
            #expect(try inPieces(2, .decrypt, inPieces(1, .encrypt, text)) == text)
        }
    }

    /// Without the vector nobody could decrypt what the application gets.
    @Test func encryptionUnderAVectorThatTheHSMMadeItselfIsRefused() async throws {
        let endpoint = try TestEndpoint()
        let configuration = try endpoint.configuration()
        try await endpoint.supervise(configuration) { host in
            try await host.serving()
            #expect(await host.call(.logIn) == .success(.done))
            let application = try Application(configuration.dataSocketPath)
            let key = try application.makeKey()
            let gcm = WireMechanism(
                Number.aesGCM,
                .gcm(iv: [UInt8](repeating: 0, count: 12), ivBits: 96, additionalData: [], tagBits: 128))
            func answers() throws -> [UInt64] {
                let whole = try application.call(.data(.encrypt, key: key, gcm, input: [1], signature: []))
                _ = try application.call(.streamBegin(1, .encrypt, key: key, gcm))
                _ = try application.call(.streamUpdate(1, [1]))
                return [whole.returnValue, try application.call(.streamEnd(1, signature: [])).returnValue]
            }
            #expect(try answers() == [Number.ok, Number.ok])
            try endpoint.order("C_EncryptInit vector")
            #expect(try answers() == [0x71, 0x71])
            #expect(try application.mac(key).returnValue == Number.ok)
        }
    }

    @Test func whoNeedNotLogInIsLetInAllTheSame() async throws {
        try await serve { _, path in
            let reply = try Application(path).call(login("anybody", "1234"))
            #expect(reply.returnValue == Number.ok)
        }
    }
}
