import CSHA256

// SHA-256 for the audit log, bearer tokens and checksums.

package enum SHA256 {
    /// The 32 bytes of the hash.
    package static func hash(_ bytes: [UInt8]) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        CSHA256_hash(bytes, bytes.count, &digest)
        return digest
    }
}
