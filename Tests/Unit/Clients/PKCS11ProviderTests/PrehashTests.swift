import ClusterModel
import OperationWire
import Testing

@testable import PKCS11Provider

@Suite struct PrehashTests {
    private let digest: [UInt8] = Array(0..<64)

    @Test func digestInfoIsThatOfRFC8017() throws {
        let signing = try #require(DigestSigning(WireMechanism(CKM.SHA512_RSA_PKCS), curve: nil))
        let prefix: [UInt8] = [
            0x30, 0x51, 0x30, 0x0D, 6, 9, 0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 3, 5, 0, 4, 0x40,
        ]
        #expect(signing.mechanism == WireMechanism(CKM.RSA_PKCS))
        #expect(signing.input(for: digest) == prefix + digest)
    }

    @Test func ecdsaDigestIsTruncatedToTheOrderOfTheCurve() throws {
        let p256: [UInt8] = [6, 8, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 3, 1, 7]
        let p521: [UInt8] = [6, 5, 0x2B, 0x81, 4, 0, 0x23]
        for (curve, count) in [(p256, 32), (p521, 64)] {
            let signing = try #require(DigestSigning(WireMechanism(CKM.ECDSA_SHA512), curve: curve))
            #expect(signing.mechanism == WireMechanism(CKM.ECDSA) && signing.hashName == "SHA512")
            #expect(signing.input(for: digest) == Array(digest.prefix(count)))
        }
    }

    @Test func otherMechanismsAndUnusualParametersAreLeftToTheHSM() {
        let pss: [UInt8] = [CKM.SHA384, CKG.MGF1_SHA384, 48].flatMap { ulongBytes($0) }
        #expect(DigestSigning(WireMechanism(CKM.SHA384_RSA_PKCS_PSS, .bytes(pss)), curve: nil) != nil)
        for mechanism in [
            WireMechanism(CKM.SHA256_RSA_PKCS_PSS, .bytes(pss)), WireMechanism(CKM.SHA256_RSA_PKCS_PSS),
            WireMechanism(CKM.SHA256_RSA_PKCS, .bytes([1])), WireMechanism(CKM.ECDSA),
            WireMechanism(CKM.EDDSA),
            WireMechanism(CKM.SHA256_HMAC),
        ] {
            #expect(DigestSigning(mechanism, curve: nil) == nil)
        }
    }
}
