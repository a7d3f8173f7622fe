import CSHA256

// SHA-256 for the audit log, bearer tokens and checksums.

package enum SHA256 {
    /// The 32 bytes of the hash.
    package static func hash(_ bytes: [UInt8]) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        CSHA256_hash(bytes, bytes.count, &digest)
        return digest
    }

    /// Hashes data that arrives in pieces.
    package struct Hasher: Sendable {
        private var context = SHA256_CTX()
        private var length = 0

        package init() { CSHA256_begin(&context) }

        package mutating func add(_ bytes: [UInt8]) {
            CSHA256_add(&context, bytes, bytes.count)
            length += bytes.count
        }

        /// Of the data so far.
        package var digest: ResultDigest {
            var hash = [UInt8](repeating: 0, count: 32)
            CSHA256_peek(context, &hash)
            return ResultDigest(length: length, hash: hash)
        }
    }
}
