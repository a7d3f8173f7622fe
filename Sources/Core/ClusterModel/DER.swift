// Writes DER (ITU-T X.690). Callers have the parts of a key as PKCS#11 attributes, and OpenSSL 3.0 can encode only the
// algorithms and curves that it implements.

package enum DER {
    /// An element with a one-byte tag.
    package static func element(_ tag: UInt8, _ content: [UInt8]) -> [UInt8] {
        guard content.count >= 0x80 else { return [tag, UInt8(content.count)] + content }
        let length = ByteOrder.bigEndian(UInt64(content.count)).drop { $0 == 0 }
        var header: [UInt8] = [tag, 0x80 | UInt8(length.count)]
        header += length
        return header + content
    }

    /// An unsigned big-endian number, which may have leading zeros. An empty array means zero.
    package static func integer(_ magnitude: [UInt8]) -> [UInt8] {
        var digits = Array(magnitude.drop { $0 == 0 })
        // INTEGER is signed, and has at least one byte.
        if digits.isEmpty || digits[0] >= 0x80 { digits.insert(0, at: 0) }
        return element(2, digits)
    }

    /// A BIT STRING of whole bytes.
    package static func bitString(_ bytes: [UInt8]) -> [UInt8] { element(3, [0] + bytes) }

    package static func octetString(_ bytes: [UInt8]) -> [UInt8] { element(4, bytes) }

    package static var null: [UInt8] { element(5, []) }

    /// The arcs are already encoded in base 128.
    package static func objectIdentifier(_ arcs: [UInt8]) -> [UInt8] { element(6, arcs) }

    package static func sequence(_ elements: [UInt8]...) -> [UInt8] { element(0x30, elements.flatMap { $0 }) }

    /// The AlgorithmIdentifier of an RSA key (RFC 3279 §2.3.1).
    package static var rsaAlgorithm: [UInt8] {
        sequence(objectIdentifier([0x2A, 0x86, 0x48, 0x86, 0xF7, 0x0D, 1, 1, 1]), null)
    }

    /// The AlgorithmIdentifier of an EC key (RFC 5480 §2.1.1), from its CKA_EC_PARAMS.
    package static func ecAlgorithm(_ parameters: [UInt8]) -> [UInt8] {
        sequence(objectIdentifier([0x2A, 0x86, 0x48, 0xCE, 0x3D, 2, 1]), parameters)
    }

    /// RSAPublicKey (RFC 8017 §A.1.1).
    package static func rsaPublicKey(modulus: [UInt8], exponent: [UInt8]) -> [UInt8] {
        sequence(integer(modulus), integer(exponent))
    }
}
