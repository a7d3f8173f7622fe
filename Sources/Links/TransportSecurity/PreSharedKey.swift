import COpenSSL
import ClusterModel

// An external pre-shared key of TLS 1.3 (RFC 8446 §2.2). It authenticates both ends of one direct channel, so that a
// token host needs no certificate.

/// A random identity, which the ClientHello shows in the clear, and a random secret.
package struct PreSharedKey: Sendable {
    private static var encodedBytes: Int { identityBytes + secretBytes }
    private static let identityBytes: Int = 16
    private static let secretBytes: Int = 32

    package let identity: [UInt8]
    /// The identity, followed by the secret.
    package let encoded: SecretValue

    /// Nil if the length is wrong.
    package init?(encoded: SecretValue) {
        guard encoded.count == Self.encodedBytes else { return nil }
        var bytes = encoded.bytes()
        defer { bytes.zero() }
        identity = Array(bytes[..<Self.identityBytes])
        self.encoded = encoded
    }

    /// Reads the key at the start of a buffer; nil if the buffer is too short.
    package init?(prefixOf buffer: UnsafeRawBufferPointer) {
        var bytes = Array(buffer.prefix(Self.encodedBytes))
        self.init(encoded: SecretValue(moving: &bytes))
    }

    /// Nil if OpenSSL's generator fails.
    package static func random() -> PreSharedKey? {
        var bytes = [UInt8](repeating: 0, count: encodedBytes)
        guard RAND_priv_bytes(&bytes, Int32(encodedBytes)) == 1 else { return nil }
        return PreSharedKey(encoded: SecretValue(moving: &bytes))
    }

    /// OpenSSL takes a key as an SSL_SESSION, which the caller owns. The session's ID is the identity.
    func createSession(for ssl: OpaquePointer) -> OpaquePointer? {
        guard let cipher = SSL_CIPHER_find(ssl, TLSPolicy.channelCipherSuite.number),
            let session = SSL_SESSION_new()
        else { return nil }
        var bytes = encoded.bytes()
        defer { bytes.zero() }
        let hasSecret: Bool = bytes[Self.identityBytes...].withUnsafeBufferPointer {
            SSL_SESSION_set1_master_key(session, $0.baseAddress, $0.count) == 1
        }
        guard hasSecret, SSL_SESSION_set1_id(session, identity, UInt32(identity.count)) == 1,
            SSL_SESSION_set_cipher(session, cipher) == 1,
            SSL_SESSION_set_protocol_version(session, Int32(TLSPolicy.version.rawValue)) == 1
        else {
            SSL_SESSION_free(session)
            return nil
        }
        return session
    }
}
