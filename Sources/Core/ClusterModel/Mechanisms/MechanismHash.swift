// The hash functions that are part of standard mechanisms.

/// The hash function of a row of `MechanismTable`.
package enum MechanismHash: Hashable, Sendable {
    case md2, md5, sha1, sha224, sha256, sha384, sha512
    /// SHA-512/224, SHA-512/256 and SHA-512/t.
    case sha512t224, sha512t256, sha512t
    /// SHA3-224 to SHA3-512.
    case sha3x224, sha3x256, sha3x384, sha3x512
    case shake128, shake256, ripemd128, ripemd160
    case blake2b160, blake2b256, blake2b384, blake2b512
    case gostR3411, fastHash

    /// Its name in OpenSSL and the content of its OID; nil if only HSMs compute it.
    package var identifiers: (name: String, oid: [UInt8])? {
        func nist(_ arc: UInt8) -> [UInt8] { [0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, arc] }
        return switch self {
        case .md5: ("MD5", [0x2A, 0x86, 0x48, 0x86, 0xF7, 0xD, 2, 5])
        case .sha1: ("SHA1", [0x2B, 0xE, 3, 2, 0x1A])
        case .sha224: ("SHA224", nist(4))
        case .sha256: ("SHA256", nist(1))
        case .sha384: ("SHA384", nist(2))
        case .sha512: ("SHA512", nist(3))
        case .sha512t224: ("SHA512-224", nist(5))
        case .sha512t256: ("SHA512-256", nist(6))
        case .sha3x224: ("SHA3-224", nist(7))
        case .sha3x256: ("SHA3-256", nist(8))
        case .sha3x384: ("SHA3-384", nist(9))
        case .sha3x512: ("SHA3-512", nist(10))
        case .md2, .sha512t, .shake128, .shake256, .ripemd128, .ripemd160, .blake2b160, .blake2b256,
            .blake2b384, .blake2b512, .gostR3411, .fastHash:
            nil
        }
    }

    /// SoftHSM rejects an HMAC key that is shorter than the digest. No such rule is known for the HMACs that it lacks.
    var minimumHMACKeyBytes: UInt64 {
        switch self {
        case .md5: 16
        case .sha1: 20
        case .sha224: 28
        case .sha256: 32
        case .sha384: 48
        case .sha512: 64
        case .md2, .sha512t224, .sha512t256, .sha512t, .sha3x224, .sha3x256, .sha3x384, .sha3x512, .shake128,
            .shake256, .ripemd128, .ripemd160, .blake2b160, .blake2b256, .blake2b384, .blake2b512, .gostR3411,
            .fastHash:
            0
        }
    }
}
