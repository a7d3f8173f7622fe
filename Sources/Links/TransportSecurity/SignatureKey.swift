// Checks signatures of the audit, with no more than a public key in a file: an auditor needs neither an HSM nor a node.
// Source: OpenSSL 3.0 manual, EVP_DigestVerifyInit(3), PEM_read_bio_PUBKEY(3); RFC 3279 §2.2.3 (Ecdsa-Sig-Value).

import COpenSSL
import ClusterModel

/// A public key on P-256.
package final class SignatureKey: Sendable {
    // Safe: EVP_PKEY is not changed after it was read, and OpenSSL counts its references atomically.
    private nonisolated(unsafe) let key: OpaquePointer

    /// Reads a key in PEM; nil when there is none.
    package init?(pem: String) {
        let read = Array(pem.utf8).withUnsafeBytes { bytes -> OpaquePointer? in
            guard let source = BIO_new_mem_buf(bytes.baseAddress, Int32(bytes.count)) else { return nil }
            defer { BIO_free(source) }
            return PEM_read_bio_PUBKEY(source, nil, nil, nil)
        }
        guard let read else { return nil }
        key = read
    }

    deinit { EVP_PKEY_free(key) }

    /// Whether `signature` (r and s, 32 bytes each, as tokens give it) is one over SHA-256 of `message`.
    package func verifies(_ signature: [UInt8], of message: [UInt8]) -> Bool {
        guard signature.count == 64, let context = EVP_MD_CTX_new() else { return false }
        defer { EVP_MD_CTX_free(context) }
        let (r, s) = (Array(signature.prefix(32)), Array(signature.suffix(32)))
        let encoded = DER.sequence(DER.integer(r), DER.integer(s))
        guard EVP_DigestVerifyInit(context, nil, EVP_sha256(), nil, key) == 1 else { return false }
        return EVP_DigestVerify(context, encoded, encoded.count, message, message.count) == 1
    }
}
