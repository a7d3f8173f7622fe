// Sealed replication between SoftHSM tokens: what the officer's command accepts, and what the tokens then allow.

import ClusterModel
import PKCS11
import SoftHSMFixture
import Testing

@testable import TokenOperations

@Suite struct SealingTests {
    private func state(_ request: SealingRequest, on bench: Bench) throws -> EndpointSealing {
        guard case .hsm(.sealing(.endpoint(let found))) = try bench.endpoint.perform(.hsm(.sealing(request)))
        else { throw Bench.Unexpected() }
        return found
    }

    private func isSealed(_ key: KeySpecification, on bench: Bench) throws -> Bool {
        try bench.endpoint.perform(.hsm(.sealing(.inspectReplica(identity: key.identity))))
            == .hsm(.sealing(.replica(isSealed: true)))
    }

    /// All sessions of a process share one login, so the user's has to end first.
    private func asOfficer(of bench: Bench, _ body: (SecurityOfficer) throws -> Void) throws {
        try bench.token.logOut(through: &bench.observer)
        defer { try? bench.endpoint.logIn(SoftHSMFixture.secret(SoftHSMFixture.userPIN)) }
        try body(SecurityOfficer(token: bench.token))
    }

    private func trust(_ keys: [TransportPublicKey], on bench: Bench) throws {
        try asOfficer(of: bench) {
            try $0.trust(keys, officerPIN: SoftHSMFixture.secret(SoftHSMFixture.securityOfficerPIN))
        }
    }

    @Test(arguments: [KeyAlgorithm.aes128, .desEDE3])
    func aSealedKeyIsWrappedOnlyWhileItsDestinationIsTrusted(algorithm: KeyAlgorithm) throws {
        let (source, target) = (try Bench(), try Bench())
        let destination = try #require(try state(.prepare, on: target).transportKey).forSealedKeys
        var key = specification(algorithm)
        key.isSealed = true
        _ = try source.generate(key)
        let export = EndpointRequest.exportKey(.master(identity: key.identity), destination: destination)
        #expect(source.failure(of: export)?.isPolicyRefusal == true)

        try trust([destination], on: source)
        #expect(try state(.survey(fingerprint: ""), on: source).trusted == [destination.fingerprint])
        #expect(throws: EndpointFailure.self) { try source.export(key, to: target) }
        guard case .wrapped(let wrapped) = try source.endpoint.perform(export) else {
            throw Bench.Unexpected()
        }
        #expect(target.failure(of: .importKey(.master(specification(algorithm)), wrapped)) != nil)
        _ = try target.receive(key, wrapped)
        #expect(try isSealed(key, on: target))
        #expect(try target.proof(key) == source.proof(key))

        try trust([], on: source)
        #expect(source.failure(of: export)?.isPolicyRefusal == true)
    }

    @Test func conversionLeavesOneSealedObjectThatIsStillRestricted() throws {
        let (source, target) = (try Bench(), try Bench())
        let destination = try #require(try state(.prepare, on: target).transportKey).forSealedKeys
        try trust([destination], on: source)
        var replica = specification(.aes256, isExtractable: false)
        _ = try source.generate(specification(.aes256))
        _ = try target.receive(replica, source.export(replica, to: target))
        #expect(try !isSealed(replica, on: target))

        replica.isSealed = true
        let export = EndpointRequest.exportKey(.master(identity: replica.identity), destination: destination)
        guard case .wrapped(let wrapped) = try source.endpoint.perform(export) else {
            throw Bench.Unexpected()
        }
        for _ in 0..<2 {
            _ = try target.endpoint.perform(
                .promote(.master(replica), wrapped, challenge: Bench.challenge, proof: source.proof(replica)))
            #expect(try isSealed(replica, on: target))
            #expect(try target.scan("CMS").map(\.isExtractable) == [false])
        }
    }

    /// The holder of the user PIN can create a key with the right label, and a node can name it as the HSM's.
    @Test(arguments: ["nothing", "template", "sensitive", "mechanisms", "copyable", "modifiable", "padding"])
    func theOfficerAcceptsOnlyAProtectedTransportKey(lacking: String) throws {
        let bench = try Bench()
        var key = SealedTemplates.privateTransportKey(isTokenObject: true)
        switch lacking {
        case "template": key.unwrapTemplate = Template()
        case "sensitive": key.unwrapTemplate[.sensitive] = nil
        case "mechanisms": key.unwrapTemplate[.allowedMechanisms] = nil
        case "copyable": key[.copyable] = true
        case "modifiable": key[.modifiable] = true
        case "padding": key[.allowedMechanisms] = nil
        default: break
        }
        try bench.endpoint.generateTransportPair(key, label: SealedTemplates.transportLabel) {
            _ = try bench.observer.generateKeyPair(
                .rsaKeyPairGeneration, publicTemplate: $0, privateTemplate: $1)
        }
        let fingerprint = try #require(try bench.endpoint.sealedTransportKeys().first).publicKey.fingerprint
        try asOfficer(of: bench) { officer in
            func failure(_ fingerprint: String) throws -> EndpointFailure.Kind? {
                let pin = try SoftHSMFixture.secret(SoftHSMFixture.userPIN)
                do throws(EndpointFailure) {
                    try officer.verifyTransportKey(fingerprint, userPIN: pin)
                    return nil
                } catch {
                    return error.kind
                }
            }
            let failures = try [fingerprint, String(fingerprint.reversed())].map(failure)
            #expect(failures == [lacking == "nothing" ? nil : .keyMismatch, .keyMismatch])
        }
    }

    @Test func theTrialsLeaveNoObject() throws {
        let bench = try Bench()
        #expect(try state(.test, on: bench) == EndpointSealing())
        #expect(try bench.objectCount() == 0)
    }
}
