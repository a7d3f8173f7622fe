// Values that describe one master key wherever it lives: its algorithm, the identity stamped on every copy
// (CKA_ID), and the check value by which copies are compared. The seed document calls the algorithms
// DES-EDE3, AES128 and AES256.

/// The algorithm of a master key, with the seed document's names and two more that exist only where a key comes
/// from elsewhere.
package enum KeyAlgorithm: String, Hashable, Sendable, Codable, CaseIterable {
    /// AES with a 16-byte key.
    case aes128
    /// AES with a 24-byte key. Imported only.
    case aes192
    /// AES with a 32-byte key.
    case aes256
    /// Two-key triple DES (16 bytes with parity). Withdrawn by NIST before the three-key form; imported only.
    case desEDE2 = "des-ede2"
    /// Three-key triple DES (24 bytes with parity). Withdrawn by NIST (SP 800-67, end of 2023).
    case desEDE3 = "des-ede3"

    /// The length of the key in bytes.
    package var keyBytes: Int {
        switch self {
        case .aes128, .desEDE2: 16
        case .aes192, .desEDE3: 24
        case .aes256: 32
        }
    }

    /// The cipher's block, in bytes.
    package var blockBytes: Int { isTripleDES ? 8 : 16 }

    /// The name that people see: `AES128`, `AES256`, `DES-EDE3`.
    package var displayName: String { rawValue.uppercased() }

    /// True for triple DES with two or three keys.
    package var isTripleDES: Bool { self == .desEDE2 || self == .desEDE3 }

    /// True when NIST has withdrawn the algorithm and a person should be warned before a key is made.
    package var isWithdrawn: Bool { isTripleDES }

    /// True for what the cluster generates; the others can only be imported.
    package var isGenerated: Bool { Self.generated.contains(self) }

    /// The algorithms that the cluster generates, as the seed document lists them.
    package static let generated: [KeyAlgorithm] = [.aes128, .aes256, .desEDE3]
}

/// What a master key may be used for on the token. Decided when the key is made (PKCS#11 §4.4).
package struct KeyUsage: OptionSet, Hashable, Sendable, Codable {
    package var rawValue: UInt8
    /// Wraps the bits.
    package init(rawValue: UInt8) { self.rawValue = rawValue }
    /// CKA_DERIVE: the least that diversification by `*_ECB_ENCRYPT_DATA` needs.
    package static let derive = KeyUsage(rawValue: 1)
    /// CKA_SIGN and CKA_VERIFY: diversification by CMAC on tokens without SP 800-108.
    package static let mac = KeyUsage(rawValue: 2)
    /// CKA_ENCRYPT: diversification by plain encryption.
    package static let encrypt = KeyUsage(rawValue: 4)
    /// CKA_DECRYPT.
    package static let decrypt = KeyUsage(rawValue: 8)
    /// CKA_WRAP.
    package static let wrap = KeyUsage(rawValue: 16)
    /// CKA_UNWRAP.
    package static let unwrap = KeyUsage(rawValue: 32)

    /// What a master key may do of which nobody said what it is for: whatever a CMS may diversify by.
    package static let diversification: KeyUsage = [.derive, .mac, .encrypt]

    /// What the factory key of a supplier's cards may do: answer cards, or have their keys derived from it.
    package static let factoryKey: KeyUsage = [.derive, .mac, .encrypt, .decrypt]

    /// What a template permits.
    package init(permittedBy template: [ObjectAttribute]) {
        self = Self.attributes.reduce(into: []) { usage, item in
            if item.types.contains(where: template.flag) { usage.insert(item.use) }
        }
    }

    /// Each use with the CKA_ numbers that permit it.
    package static let attributes: [(use: KeyUsage, types: [UInt64])] = [
        (.derive, [CKA.DERIVE]), (.mac, [CKA.SIGN, CKA.VERIFY]),
        (.encrypt, [CKA.ENCRYPT]), (.decrypt, [CKA.DECRYPT]),
        (.wrap, [CKA.WRAP]), (.unwrap, [CKA.UNWRAP]),
    ]
}

/// An opaque 16-byte identifier, printed as a UUID (RFC 9562).
package struct Identifier128: Hashable, Comparable, Sendable {
    // Two words rather than an array: identifiers are dictionary keys everywhere.
    private let high: UInt64
    private let low: UInt64

    /// Exactly 16 bytes.
    package var bytes: [UInt8] { ByteOrder.bigEndian(high) + ByteOrder.bigEndian(low) }

    /// Wraps 16 bytes; nil for any other count.
    package init?(bytes: [UInt8]) {
        guard bytes.count == 16 else { return nil }
        high = bytes[..<8].reduce(0) { $0 << 8 | UInt64($1) }
        low = bytes[8...].reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// An identifier from two halves, most significant first.
    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    /// Reads `xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx` in either case; nil for anything else.
    package init?(_ text: String) {
        let characters = Array(text.utf8)
        guard characters.count == Self.textBytes else { return nil }
        var words: (UInt64, UInt64) = (0, 0)
        for (position, character) in characters.enumerated() {
            if Self.isHyphen(position) {
                guard character == UInt8(ascii: "-") else { return nil }
                continue
            }
            guard let digit = Hex.value(character) else { return nil }
            words = (words.0 << 4 | words.1 >> 60, words.1 << 4 | UInt64(digit))
        }
        self.init(high: words.0, low: words.1)
    }

    /// Orders identifiers by their bytes.
    package static func < (left: Identifier128, right: Identifier128) -> Bool {
        (left.high, left.low) < (right.high, right.low)
    }

    private static let textBytes = 36

    private static func isHyphen(_ position: Int) -> Bool {
        position == 8 || position == 13 || position == 18 || position == 23
    }
}

extension Identifier128: CustomStringConvertible {
    /// The UUID form, lower case.
    package var description: String {
        String(unsafeUninitializedCapacity: Self.textBytes) { buffer in
            var words = (high, low)
            for position in 0..<Self.textBytes {
                if Self.isHyphen(position) {
                    buffer[position] = UInt8(ascii: "-")
                    continue
                }
                buffer[position] = Hex.digit(UInt8(words.0 >> 60))
                words = (words.0 << 4 | words.1 >> 60, words.1 << 4)
            }
            return Self.textBytes
        }
    }
}

// The provider for Windows is Embedded Swift, which has no coders.
#if !hasFeature(Embedded)
    extension Identifier128: Codable {
        /// Reads the UUID form.
        package init(from decoder: any Decoder) throws {
            let text = try decoder.singleValueContainer().decode(String.self)
            guard let value = Identifier128(text) else {
                throw DecodingError.dataCorrupted(
                    .init(codingPath: decoder.codingPath, debugDescription: "not a UUID"))
            }
            self = value
        }

        /// Writes the UUID form.
        package func encode(to encoder: any Encoder) throws {
            var container = encoder.singleValueContainer()
            try container.encode(description)
        }
    }
#endif

/// Names one client request, so that repeating it cannot make a second key.
package typealias RequestID = Identifier128

/// Names one key generation in the catalog; stamped on every object that it makes.
package typealias OperationID = Identifier128

/// The CKA_ID of one attempt to make a master key: operation (16 bytes) | term (8) | attempt (2), big-endian.
///
/// PKCS#11 cannot fence a late writer, so the fencing token is stamped on the object itself: an object
/// whose identity no activation names is invisible, whoever made it and whenever it appears.
package struct KeyIdentity: Hashable, Comparable, Sendable, Codable {
    /// The generation this object belongs to.
    package var operation: OperationID
    /// The term of the leader that asked for it.
    package var term: Term
    /// The number of the attempt within the operation, from 1.
    package var attempt: UInt16

    package init(operation: OperationID, term: Term, attempt: UInt16) {
        self.operation = operation
        self.term = term
        self.attempt = attempt
    }

    /// The number of bytes of every such CKA_ID.
    package static let byteCount = 26

    /// The CKA_ID.
    package var bytes: [UInt8] {
        operation.bytes + ByteOrder.bigEndian(term.rawValue) + [UInt8(attempt >> 8), UInt8(attempt & 0xFF)]
    }

    /// Reads a CKA_ID; nil when it does not have this form. Whether the operation exists only the
    /// catalog knows.
    package init?(bytes: [UInt8]) {
        guard bytes.count == Self.byteCount, let operation = OperationID(bytes: Array(bytes[0..<16])) else {
            return nil
        }
        self.operation = operation
        term = Term(bytes[16..<24].reduce(0) { $0 << 8 | UInt64($1) })
        attempt = UInt16(bytes[24]) << 8 | UInt16(bytes[25])
    }

    /// Orders identities by operation, term and attempt.
    package static func < (left: KeyIdentity, right: KeyIdentity) -> Bool {
        (left.operation, left.term, left.attempt) < (right.operation, right.term, right.attempt)
    }
}

/// What a token proves about a key it holds, without giving the key away.
package struct KeyProof: Hashable, Sendable, Codable {
    /// The key check value: the first three bytes of the encryption of a zero block (24 bits: a check
    /// against mistakes, not an identity), as upper-case hexadecimal. Computed, never read.
    package var keyCheckValue: String
    /// The encryption of a zero block under a key derived from the challenge, as hexadecimal.
    package var probe: String

    package init(keyCheckValue: String, probe: String) {
        self.keyCheckValue = keyCheckValue
        self.probe = probe
    }
}
