import ClusterModel
import Foundation
import ManagementModel

// Converts the attributes of a public key to a SubjectPublicKeyInfo (RFC 3279, RFC 5480, RFC 8410).

struct PublicKeyInfo {
    /// Such as `rsa2048` or `p256`.
    let type: String
    /// Nil if the point is unknown.
    let pem: String?

    /// Nil unless the attributes describe a public key.
    init?(_ attributes: [ObjectAttribute]) {
        if let modulus = attributes.value(CKA.MODULUS),
            let exponent = attributes.value(CKA.PUBLIC_EXPONENT)
        {
            let digits = modulus.drop { $0 == 0 }
            type = "rsa\(digits.count * 8 - (digits.first?.leadingZeroBitCount ?? 0))"
            pem = Self.pem(DER.rsaAlgorithm, DER.rsaPublicKey(modulus: modulus, exponent: exponent))
            return
        }
        let known = ApplicationKeyType.allCases.first {
            $0.kind.pair?.publicValue != nil && $0.variant.matches(attributes)
        }
        if let known, let raw = known.variant.rawPublicKey, let value = known.kind.pair?.publicValue {
            type = known.rawValue
            // The value may be wrapped in an OCTET STRING.
            pem = attributes.value(value).map { Self.pem(DER.sequence(raw.algorithm), $0.suffix(raw.bytes)) }
            return
        }
        guard let parameters = attributes.value(CKA.EC_PARAMS) else { return nil }
        type = known?.rawValue ?? "ec"
        pem = attributes.value(CKA.EC_POINT).map { Self.pem(DER.ecAlgorithm(parameters), ECPoint.bare($0)) }
    }

    private static func pem(_ algorithm: [UInt8], _ key: [UInt8]) -> String {
        pem(der: DER.sequence(algorithm, DER.bitString(key)))
    }

    static func pem(der: [UInt8]) -> String {
        let text = Data(der).base64EncodedString(options: [.lineLength64Characters, .endLineWithLineFeed])
        return "-----BEGIN PUBLIC KEY-----\n\(text)\n-----END PUBLIC KEY-----\n"
    }
}
