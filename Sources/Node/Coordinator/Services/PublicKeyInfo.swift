import ClusterModel
import Foundation
import ManagementModel

// Converts the attributes of a public key to a SubjectPublicKeyInfo (RFC 3279, RFC 5480, RFC 8410).

struct PublicKeyInfo {
    /// Such as `rsa2048` or `p256`.
    let type: String
    /// Nil if the point is unknown.
    let pem: String?

    private static let rsaEncryption: [UInt8] = [6, 9, 0x2A, 0x86, 0x48, 0x86, 0xF7, 0x0D, 1, 1, 1, 5, 0]
    private static let ecPublicKey: [UInt8] = [6, 7, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 2, 1]

    /// Nil unless the attributes describe a public key.
    init?(_ attributes: [ObjectAttribute]) {
        if let modulus = attributes.value(CKA.MODULUS),
            let exponent = attributes.value(CKA.PUBLIC_EXPONENT)
        {
            let digits = modulus.drop { $0 == 0 }
            type = "rsa\(digits.count * 8 - (digits.first?.leadingZeroBitCount ?? 0))"
            pem = Self.pem(
                Self.rsaEncryption, Self.element(0x30, Self.integer(modulus) + Self.integer(exponent)))
            return
        }
        let known = ApplicationKeyType.allCases.first {
            $0.kind.pair?.publicValue != nil && $0.variant.matches(attributes)
        }
        if let known, let raw = known.variant.rawPublicKey, let value = known.kind.pair?.publicValue {
            type = known.rawValue
            // The value may be wrapped in an OCTET STRING.
            pem = attributes.value(value).map { Self.pem(raw.algorithm, $0.suffix(raw.bytes)) }
            return
        }
        guard let parameters = attributes.value(CKA.EC_PARAMS) else { return nil }
        type = known?.rawValue ?? "ec"
        pem = attributes.value(CKA.EC_POINT).map { value in
            // Most tokens wrap the point in an OCTET STRING.
            let point = [2, 3].map { Array(value.dropFirst($0)) }.first { Self.element(4, $0) == value }
            return Self.pem(Self.ecPublicKey + parameters, point ?? value)
        }
    }

    private static func pem(_ algorithm: [UInt8], _ key: [UInt8]) -> String {
        pem(der: element(0x30, element(0x30, algorithm) + element(3, [0] + key)))
    }

    static func pem(der: [UInt8]) -> String {
        let text = Data(der).base64EncodedString(options: [.lineLength64Characters, .endLineWithLineFeed])
        return "-----BEGIN PUBLIC KEY-----\n\(text)\n-----END PUBLIC KEY-----\n"
    }

    private static func integer(_ bytes: [UInt8]) -> [UInt8] {
        let digits = Array(bytes.drop { $0 == 0 })
        return element(2, digits.first ?? 0x80 >= 0x80 ? [0] + digits : digits)
    }

    private static func element(_ tag: UInt8, _ content: [UInt8]) -> [UInt8] {
        guard content.count >= 0x80 else { return [tag, UInt8(content.count)] + content }
        let length = Array(ByteOrder.bigEndian(UInt64(content.count)).drop { $0 == 0 })
        return [tag, 0x80 | UInt8(length.count)] + length + content
    }
}
