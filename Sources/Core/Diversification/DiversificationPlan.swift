// A derived key is put together from a few block-cipher operations under the master key. Which ones depends on the
// method and its input, never on the key: so they are worked out first, as a value, and whoever holds the master key
// (a token, or a test) carries them out. All parts of a plan are independent of each other.
//
//   request + master's algorithm ──► plan ──► results of its parts ──► derived key

import ClusterModel

/// The block-cipher operations that a derived key is made of, and how their results are put together.
package struct DiversificationPlan: Hashable, Sendable {
    /// One operation under the master key.
    package enum Part: Hashable, Sendable {
        /// The encryption of whole blocks, each on its own (ECB).
        case encryption(of: [UInt8])
        case mac(MACInput)

        func resultBytes(block: Int) -> Int {
            switch self {
            case .encryption(let blocks): blocks.count
            case .mac: block
            }
        }
    }

    /// How the results of the parts become a key.
    package enum Assembly: Hashable, Sendable {
        /// One behind the other, cut at the end.
        case joined
        /// AN10922's AES-192: a[0..<8], then a[8..<16] XOR b[0..<8], then b[8..<16].
        case overlapped
        /// The two halves of a two-key triple DES key, then the first again: the same key in 24 bytes.
        case firstHalfRepeated
    }

    /// The master key's block, in bytes.
    package let blockBytes: Int
    /// The operations, in the order of their results.
    package let parts: [Part]
    /// How the results are put together.
    package let assembly: Assembly
    /// The size of the derived key in bytes.
    package let keyBytes: Int
    /// What the card uses the derived key with.
    package let kind: DerivedKeyKind
    /// What the derived key's parity bits hold.
    package let parity: DESParity

    init(
        blockBytes: Int, parts: [Part], assembly: Assembly = .joined, keyBytes: Int, kind: DerivedKeyKind,
        parity: DESParity
    ) {
        self.blockBytes = blockBytes
        self.parts = parts
        self.assembly = assembly
        self.keyBytes = keyBytes
        self.kind = kind
        self.parity = parity
    }

    /// The plan for `request` under a master key of `algorithm`.
    /// - Throws: what is wrong with the request.
    package init(
        _ request: DiversificationRequest, master algorithm: KeyAlgorithm
    ) throws(DiversificationError) {
        let plan: DiversificationPlan
        switch request.method {
        case .an10922: plan = try .an10922(request, algorithm)
        case .sp800108CMAC: plan = try .sp800108(request, algorithm)
        case .ecbEncryptData: plan = try .encryptData(request, algorithm)
        case .visa2, .emv: plan = try .cardKeySet(request, algorithm)
        case .kdf3: plan = try .kdf3(request, algorithm)
        }
        guard plan.parity == .asDerived || plan.kind == .tripleDES && plan.hasKeySize else { throw .noParity }
        self = plan
    }

    /// True when the derived key's size is one of its cipher, so that it has a check value.
    package var hasKeySize: Bool {
        switch kind {
        case .aes: [16, 24, 32].contains(keyBytes)
        case .tripleDES: [16, 24].contains(keyBytes)
        }
    }

    /// The data whose encryption, cut at the end, is the derived key as it stands: a token makes such a key inside
    /// (CKM_*_ECB_ENCRYPT_DATA). Nil where more than that is needed.
    package var encryptedData: [UInt8]? {
        guard case .encryption(let blocks)? = parts.first, parts.count == 1, assembly == .joined else {
            return nil
        }
        return blocks
    }

    /// Whether a token can create the key as an object, and compute its check value.
    package var fitsInside: Bool { encryptedData != nil && hasKeySize }

    /// The messages whose CMACs are the parts. Nil if a part is no MAC, or none that a token computes.
    package var messages: [[UInt8]]? {
        let messages: [[UInt8]] = parts.compactMap {
            if case .mac(let input) = $0 { input.message } else { nil }
        }
        return messages.count == parts.count ? messages : nil
    }

    /// The derived key from the results of all parts, in their order; the results are zeroed.
    /// - Precondition: every result has the length that its part gives.
    package func key(from results: inout [[UInt8]]) -> [UInt8] {
        defer { for index in results.indices { results[index].zero() } }
        precondition(results.map(\.count) == parts.map { $0.resultBytes(block: blockBytes) })
        var key: [UInt8] = []
        key.reserveCapacity(results.reduce(0) { $0 + $1.count } + keyBytes)
        switch assembly {
        case .joined:
            for result in results { key += result }
        case .overlapped:
            key += results[0][..<8]
            for index in 0..<8 { key.append(results[0][8 + index] ^ results[1][index]) }
            key += results[1][8...]
        case .firstHalfRepeated:
            for result in results { key += result }
            key += key[..<8]
        }
        for index in keyBytes..<max(keyBytes, key.count) { key[index] = 0 }
        key.removeLast(key.count - keyBytes)
        switch parity {
        case .asDerived: break
        case .odd: TripleDES.setOddParity(&key)
        case .version(let version): TripleDES.setVersion(version, in: &key)
        }
        return key
    }
}

/// Bounds on what may be asked for.
package enum DiversificationLimits {
    /// The longest input, in bytes.
    package static let inputBytes = 1_024
    /// The largest derived key, in bytes: what an 8-bit counter reaches with a block of 8 bytes.
    package static let keyBytes = 2_040
}
