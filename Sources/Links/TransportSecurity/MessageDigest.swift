import COpenSSL

// The provider hashes long inputs itself, with the OpenSSL that it contains for TLS.

/// A hash of data that arrives in pieces.
// Sendable: it belongs to one PKCS#11 operation, and is used only under the lock of that operation's session.
package final class MessageDigest: @unchecked Sendable {
    private let context: OpaquePointer

    /// Nil if OpenSSL does not offer the function.
    /// - Parameter name: OpenSSL's name, such as SHA256.
    package init?(_ name: String) {
        let (function, context) = (EVP_MD_fetch(nil, name, nil), EVP_MD_CTX_new())
        defer { EVP_MD_free(function) }
        guard let context, function != nil, EVP_DigestInit_ex(context, function, nil) == 1 else {
            EVP_MD_CTX_free(context)
            ERR_clear_error()
            return nil
        }
        self.context = context
    }

    deinit { EVP_MD_CTX_free(context) }

    /// False if OpenSSL fails.
    package func add(_ bytes: [UInt8]) -> Bool {
        bytes.withUnsafeBytes { EVP_DigestUpdate(context, $0.baseAddress, $0.count) == 1 }
    }

    /// Ends the computation; nil if OpenSSL fails.
    package func finish() -> [UInt8]? {
        var digest = [UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE))
        var count: UInt32 = 0
        guard EVP_DigestFinal_ex(context, &digest, &count) == 1 else { return nil }
        return Array(digest.prefix(Int(count)))
    }
}
