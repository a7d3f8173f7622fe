// Keys of other programs on a real token: wrapped ones that a token opens, and objects that are adopted.

import ClusterModel
import PKCS11
import SoftHSMFixture
import Testing

@testable import TokenOperations

private let master = "00112233445566778899AABBCCDDEEFF"
/// RFC 3394 §4.1: that key under 000102…0F.
private let wrapped = "1FA68B0A8112B447AEF34BD8FB5A7B829D3E862371D2CFE5"

private func bytes(_ text: String) throws -> [UInt8] { try #require(Hex.decode(text)) }

extension Bench {
    fileprivate func request(
        _ blob: [UInt8], _ wrapping: ForeignWrapping = .aesKeyWrap, key: String = "KEK",
        algorithm: KeyAlgorithm = .aes128, check: [UInt8] = [0xFD, 0xE4, 0xFB]
    ) throws -> EndpointRequest {
        .importWrapped(
            WrappedMasterKey(
                algorithm: algorithm, wrapped: blob, wrapping: wrapping, wrappingKey: key, checkValue: check,
                destinations: [try transportKey()]))
    }

    fileprivate func plantKEK() throws {
        _ = try plant(try bytes("000102030405060708090A0B0C0D0E0F"), .aes) {
            $0[.label] = "KEK"
            $0[.unwrap] = true
        }
    }

    fileprivate func combined(_ request: EndpointRequest) throws -> CombinedKey {
        guard case .combined(let combined) = try endpoint.perform(request) else { throw Unexpected() }
        return combined
    }
}

@Suite struct ForeignKeyTests {
    @Test func aKeyWrappedAsRFC3394HasItArrivesAndProvesItself() throws {
        let bench = try Bench()
        try bench.plantKEK()
        let before = try bench.objectCount()
        let combined = try bench.combined(try bench.request(try bytes(wrapped)))
        #expect(combined.keyCheckValue == "FDE4FB" && combined.packages.count == 1)
        // The transport key pair may have been made meanwhile; nothing of the master key stays.
        #expect(try bench.objectCount() <= before + 2)
        let key = specification(.aes128)
        #expect(try !bench.receive(key, combined.packages[0]))
        #expect(try bench.proof(key).keyCheckValue == "FDE4FB")
    }

    @Test func aKeyUnderTheTransportKeyArrives() throws {
        let bench = try Bench()
        let transport = try bench.transportKey()
        let plain = try bench.plant(try bytes(master), .aes) { $0[.token] = false }
        let publicKey = try bench.observer.createObject(WrappingKeyTemplate.publicKey(transport))
        let blob = try bench.observer.wrapKey(plain, under: publicKey, using: .rsaOAEP(hash: .sha1))
        let request = try bench.request(blob, .rsaOAEP, key: TokenOperator.transportLabel)
        #expect(try bench.combined(request).keyCheckValue == "FDE4FB")
    }

    /// Half of the bytes of GlobalPlatform's well-known key have even parity; the cipher ignores that, and so does this
    /// token.
    @Test func aWrappedTripleDESKeyWorksWhateverItsParity() throws {
        let bench = try Bench()
        try bench.plantKEK()
        // RFC 3394 over 404142…4F, computed with another implementation.
        let blob = try bytes("2AC40133BA646360D073E62FCDDCD2687E5979266BA7EC1D")
        let combined = try bench.combined(
            try bench.request(blob, algorithm: .desEDE2, check: [0x8B, 0xAF, 0x47]))
        let key = specification(.desEDE2)
        _ = try bench.receive(key, combined.packages[0])
        #expect(try bench.proof(key).keyCheckValue == "8BAF47")
        var damaged = blob
        damaged[0] ^= 1
        let refused = bench.failure(
            of: try bench.request(damaged, algorithm: .desEDE2, check: [0x8B, 0xAF, 0x47]))
        #expect(refused?.kind == .componentRefused && refused?.detail.contains("parity") == true)
    }

    @Test func whatDoesNotOpenOrIsAnotherKeyIsRefused() throws {
        let bench = try Bench()
        try bench.plantKEK()
        var damaged = try bytes(wrapped)
        damaged[3] ^= 1
        #expect(bench.failure(of: try bench.request(damaged))?.kind == .componentRefused)
        let other = try bench.request(try bytes(wrapped), check: [1, 2, 3])
        #expect(bench.failure(of: other)?.kind == .componentRefused)
        let longer = try bench.request(try bytes(wrapped), algorithm: .aes256)
        #expect(bench.failure(of: longer)?.kind == .componentRefused)
        let nowhere = try bench.request(try bytes(wrapped), key: "another")
        #expect(bench.failure(of: nowhere)?.kind == .keyNotFound)
        // SoftHSM 2.6 lacks RFC 5649.
        let padded = try bench.request(try bytes(wrapped), .aesKeyWrapWithPadding)
        #expect(bench.failure(of: padded)?.kind == .mechanismMissing)
    }

    @Test func aForeignKeyIsExaminedAdoptedAndCopied() throws {
        let (bench, other) = (try Bench(), try Bench())
        _ = try bench.plant(try bytes(master), .aes) {
            $0[.label] = "CMS MK 4099"
            $0[.id] = [7]
        }
        let foreign = ForeignKey(label: "CMS MK 4099", identity: [7])
        guard case .examined(let report) = try bench.endpoint.perform(.examine(foreign)) else {
            Issue.record("no report")
            return
        }
        #expect(report.keyCheckValue == "FDE4FB" && report.algorithm == .aes128 && report.isExtractable)
        let key = specification(.aes128)
        guard case .made(adopted: false) = try bench.endpoint.perform(.adoptKey(key, from: foreign)),
            case .made(adopted: true) = try bench.endpoint.perform(.adoptKey(key, from: foreign))
        else {
            Issue.record("it was not adopted once")
            return
        }
        let proof = try bench.proof(key)
        #expect(proof.keyCheckValue == "FDE4FB")
        _ = try other.receive(key, try bench.export(key, to: other))
        #expect(try other.proof(key) == proof)
        // The original is as it was.
        #expect(try bench.scan("CMS MK 4099").filter { $0.identity == [7] }.count == 1)
    }

    @Test func aForeignKeyThatMayOnlyEncryptIsAdoptedToDeriveOnly() throws {
        let bench = try Bench()
        _ = try bench.plant(try bytes(master), .aes) {
            $0[.label] = "CMS MK 00"
            $0[.id] = [8]
            $0[.derive] = false
            $0[.encrypt] = true
            $0[.extractable] = false
        }
        let key = specification(.aes128)
        _ = try bench.endpoint.perform(
            .adoptKey(key, from: ForeignKey(label: "CMS MK 00", identity: [8])))
        let found = try bench.observer.findObjects(matching: Template { $0[.id] = key.identity })
        let object = try #require(found.first)
        #expect(try bench.observer.attribute(.derive, of: object) == true)
        #expect(try bench.observer.attribute(.encrypt, of: object) == false)
        #expect(try bench.observer.attribute(.extractable, of: object) == false)
    }

    @Test func aForeignKeyIsNamedByLabelAndIdentityTogether() throws {
        let bench = try Bench()
        _ = try bench.plant(try bytes(master), .aes) {
            $0[.label] = "CMS MK 00"
            $0[.id] = [8]
        }
        for foreign in [
            ForeignKey(label: "CMS MK 00", identity: [9]), ForeignKey(label: "CMS MK 01", identity: [8]),
        ] {
            #expect(bench.failure(of: .examine(foreign))?.kind == .keyNotFound)
        }
    }
}
