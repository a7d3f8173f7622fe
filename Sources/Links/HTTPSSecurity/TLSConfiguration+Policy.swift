// Applies `TLSPolicy` to NIOSSL. It is not part of `TransportSecurity`, because the provider must not link NIOSSL.

import NIOSSL
import TransportSecurity

extension TLSConfiguration {
    /// A server that verifies a client's certificate if there is one; a client without one may have a token.
    /// The configuration is usable as long as the anchors exist.
    package static func server(
        _ identity: ExportedIdentity, trusting anchors: TrustAnchors, minimumVersion: TLSPolicy.Version
    ) throws -> TLSConfiguration {
        var tls = makeServerConfiguration(
            certificateChain: try identity.sslChain, privateKey: try identity.sslKey)
        tls.applyPolicy(anchors, minimumVersion)
        tls.cipherSuites = TLSPolicy.legacyCipherSuites
        tls.certificateVerification = .optionalVerification
        return tls
    }

    /// A client that verifies the server's certificate and host name. Without anchors, it trusts the system's CAs.
    /// The configuration is usable as long as the anchors exist.
    package static func client(
        _ identity: ExportedIdentity? = nil, trusting anchors: TrustAnchors?,
        minimumVersion: TLSPolicy.Version
    ) throws -> TLSConfiguration {
        var tls = makeClientConfiguration()
        tls.applyPolicy(anchors, minimumVersion)
        tls.certificateVerification = .fullVerification
        if let identity {
            (tls.certificateChain, tls.privateKey) = (try identity.sslChain, try identity.sslKey)
        }
        return tls
    }

    private mutating func applyPolicy(_ anchors: TrustAnchors?, _ minimumVersion: TLSPolicy.Version) {
        trustRoots = anchors.map { .file($0.path) } ?? .default
        minimumTLSVersion =
            switch minimumVersion {
            case .tls12: .tlsv12
            case .tls13: .tlsv13
            }
        // BoringSSL signs with Ed25519 and P-521 by default, but verifies them only if they are listed.
        let legacy = minimumVersion == TLSPolicy.legacyVersion ? TLSPolicy.legacySignatureSchemes : []
        verifySignatureAlgorithms = (TLSPolicy.signatureSchemes + legacy).map {
            SignatureAlgorithm(rawValue: $0.number)
        }
    }
}

extension ExportedIdentity {
    fileprivate var sslChain: [NIOSSLCertificateSource] {
        get throws { try chain.map { .certificate(try NIOSSLCertificate(bytes: $0, format: .der)) } }
    }

    fileprivate var sslKey: NIOSSLPrivateKeySource {
        get throws { .privateKey(try NIOSSLPrivateKey(bytes: key.bytes(), format: .der)) }
    }
}
