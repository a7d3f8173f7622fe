// The TLS versions, signature algorithms and trust anchors that every connection accepts. `TLSContext` applies them to
// OpenSSL, and `HTTPSSecurity` to NIOSSL.
//
// Every certificate in a CA file is a trust anchor, including an issuing CA: its root would also admit the other CAs
// below it. No other certificate is trusted.

package enum TLSPolicy {
    /// The raw values are the protocol's version numbers.
    package enum Version: UInt16, Sendable {
        case tls12 = 0x0303
        case tls13 = 0x0304
    }

    /// A signature algorithm of the handshake, with its name and number in the IANA registry (RFC 8446 §4.2.3).
    package struct SignatureScheme: Sendable {
        package let name: String
        package let number: UInt16
    }

    package static let version = Version.tls13
    /// The ALPN name (RFC 7301) of a connection that a node passes to a token host.
    package static let channelProtocol: String = "hsmcluster-channel/2"
    /// Channels have one cipher suite, because a pre-shared key belongs to one hash function (RFC 8446 §4.2.11).
    static var channelCipherSuite: (name: String, number: [UInt8]) {
        ("TLS_AES_256_GCM_SHA384", [0x13, 0x02])
    }
    /// The minimum for etcd, and for the API with `allowTLS12`.
    package static let legacyVersion = Version.tls12
    /// What the API offers with TLS 1.2: forward secrecy and authenticated encryption, as in TLS 1.3.
    package static let legacyCipherSuites = "ECDHE+AESGCM:ECDHE+CHACHA20"

    /// Accepted by both libraries, in order of preference.
    package static let signatureSchemes = [
        SignatureScheme(name: "ecdsa_secp256r1_sha256", number: 0x0403),
        SignatureScheme(name: "ecdsa_secp384r1_sha384", number: 0x0503),
        SignatureScheme(name: "ecdsa_secp521r1_sha512", number: 0x0603),
        SignatureScheme(name: "ed25519", number: 0x0807),
        SignatureScheme(name: "rsa_pss_rsae_sha256", number: 0x0804),
        SignatureScheme(name: "rsa_pss_rsae_sha384", number: 0x0805),
        SignatureScheme(name: "rsa_pss_rsae_sha512", number: 0x0806),
        SignatureScheme(name: "rsa_pkcs1_sha256", number: 0x0401),
        SignatureScheme(name: "rsa_pkcs1_sha384", number: 0x0501),
        SignatureScheme(name: "rsa_pkcs1_sha512", number: 0x0601),
    ]

    // MARK: Exceptions for certificates and peers that work with released versions

    /// Also accepted where `legacyVersion` is.
    package static let legacySignatureSchemes = [SignatureScheme(name: "rsa_pkcs1_sha1", number: 0x0201)]

    /// Also accepted by OpenSSL, if the installed version has them. NIOSSL does not verify these.
    static let openSSLSignatureSchemes = [
        "ed448", "rsa_pss_pss_sha256", "rsa_pss_pss_sha384", "rsa_pss_pss_sha512",
        "ecdsa_brainpoolP256r1tls13_sha256", "ecdsa_brainpoolP384r1tls13_sha384",
        "ecdsa_brainpoolP512r1tls13_sha512",
        "mldsa44", "mldsa65", "mldsa87",
    ]

    /// OpenSSL rejects RSA keys below 2,048 bits and certificates signed with SHA-1. HTTPS accepts both.
    static let openSSLSecurityLevel: Int32 = 2
    /// The most intermediate certificates that OpenSSL accepts below an anchor. HTTPS accepts more.
    static let openSSLChainDepth: Int32 = 4
}
