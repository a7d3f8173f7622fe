// A node proves who it is with a certificate of the cluster's own authority. The three files are read
// once, at the start or on reload, and checked against each other and against the configuration before
// any connection is made: a wrong file should fail the start with a sentence, not every handshake with a
// riddle. Source: RFC 5280 (certificates), RFC 8446 (TLS 1.3), OpenSSL 3.0 manual.

import COpenSSL
import ClusterModel

/// Where a node's certificate, private key and cluster authority are kept.
package struct TransportIdentity: Hashable, Sendable {
    /// The node's certificate, followed by intermediate certificates if there are any.
    package var certificateChainPath: String
    /// The private key of that certificate; Ed25519 or ECDSA P-256 are advised.
    package var privateKeyPath: String
    /// The authority that issues node certificates; several during its renewal.
    package var authorityPath: String

    package var passphrase: KeyPassphrase?
    /// Whether a key file that every user can read is rejected.
    package var requiresPrivateMode = true

    package init(
        certificateChainPath: String, privateKeyPath: String, authorityPath: String,
        passphrase: KeyPassphrase? = nil
    ) {
        self.passphrase = passphrase
        self.certificateChainPath = certificateChainPath
        self.privateKeyPath = privateKeyPath
        self.authorityPath = authorityPath
    }

    /// The chain, with the key's certificate first, and the key.
    func load() throws(TransportSetupError) -> (chain: CertificateList, key: PrivateKey) {
        let secret = try passphrase?.read()
        let chain = try CertificateList(path: certificateChainPath, passphrase: secret)
        let key = try PrivateKey(path: privateKeyPath, isSecret: requiresPrivateMode, passphrase: secret)
        chain.moveToFront(certificateOf: key)
        return (chain, key)
    }

    /// Reads and checks the files without opening a connection, so that a configuration check can report
    /// what a start would.
    /// - Throws: the first fault found.
    package func check(local: NodeID, clusterName: String) throws(TransportSetupError) {
        _ = try TLSContext(
            identity: self, expected: CertificateName(clusterName: clusterName, node: local))
    }
}

/// TLS 1.3 with mutual certificates, ready for any number of connections in either role.
package final class TLSContext: @unchecked Sendable {
    // Safe to share: the SSL_CTX is complete before `init` returns and isn't changed afterwards; OpenSSL
    // documents making connections (SSL_new) from one context in several threads as safe.
    let pointer: OpaquePointer
    /// When the own certificates end.
    package let validity: CertificateValidity

    /// Reads the files of a node.
    /// - Throws: the first thing wrong with them.
    package convenience init(
        identity: TransportIdentity, expected: CertificateName
    ) throws(TransportSetupError) {
        guard CertificateName.isCluster(expected.clusterName) else {
            throw .clusterNameInvalid(expected.clusterName)
        }
        try self.init(identity) { (chain) throws(TransportSetupError) in
            try chain.requireLeaf(validFor: expected)
        }
    }

    /// Reads the files of a client, whichever cluster it belongs to.
    /// - Throws: the first thing wrong with them.
    package static func client(
        _ identity: TransportIdentity
    ) throws(TransportSetupError) -> (context: TLSContext, name: CertificateName) {
        var name: CertificateName?
        let context = try TLSContext(identity) { (chain) throws(TransportSetupError) in
            name = try chain.requireName()
        }
        guard let name else { throw .clientNameMissing(path: identity.certificateChainPath) }
        return (context, name)
    }

    private init(
        _ identity: TransportIdentity, check: (CertificateList) throws(TransportSetupError) -> Void
    ) throws(TransportSetupError) {
        let authorities = try CertificateList(path: identity.authorityPath)
        let (chain, key) = try identity.load()
        try check(chain)
        guard let leaf = chain.certificates.first, chain.matches(key) else {
            throw .keyDoesNotMatchCertificate(
                keyPath: identity.privateKeyPath, certificatePath: identity.certificateChainPath)
        }
        try authorities.requireOneValid()
        validity = try Self.verify(chain, by: authorities)

        OpenSSLErrors.clear()
        guard let context = SSL_CTX_new(TLS_method()) else {
            throw .refusedByOpenSSL(path: "TLS", reason: OpenSSLErrors.text(of: OpenSSLErrors.first()))
        }
        pointer = context
        SSL_CTX_set_security_level(context, TLSPolicy.openSSLSecurityLevel)
        COpenSSL_forbid_resumption(context)
        COpenSSL_set_write_modes(context)
        COpenSSL_require_peer_certificate(context, TLSPolicy.openSSLChainDepth)
        guard Self.setVersion(of: context), setSignatureSchemes() else {
            throw .refusedByOpenSSL(path: "TLS 1.3", reason: OpenSSLErrors.text(of: OpenSSLErrors.first()))
        }
        for authority in authorities.certificates
        where X509_STORE_add_cert(SSL_CTX_get_cert_store(context), authority) != 1 {
            throw refusal(of: identity.authorityPath)
        }
        guard SSL_CTX_use_certificate(context, leaf) == 1 else {
            throw refusal(of: identity.certificateChainPath)
        }
        for intermediate in chain.certificates.dropFirst()
        where COpenSSL_add_chain_certificate(context, intermediate) != 1 {
            throw refusal(of: identity.certificateChainPath)
        }
        guard SSL_CTX_use_PrivateKey(context, key.pointer) == 1 else {
            throw refusal(of: identity.privateKeyPath)
        }
    }

    deinit { SSL_CTX_free(pointer) }

    static func setVersion(of context: OpaquePointer) -> Bool {
        [SSL_CTRL_SET_MIN_PROTO_VERSION, SSL_CTRL_SET_MAX_PROTO_VERSION].allSatisfy {
            SSL_CTX_ctrl(context, $0, .init(TLSPolicy.version.rawValue), nil) == 1
        }
    }

    private func setSignatureSchemes() -> Bool {
        func set(_ names: [String]) -> Bool {
            var list = Array(names.joined(separator: ":").utf8) + [0]
            return SSL_CTX_ctrl(pointer, SSL_CTRL_SET_SIGALGS_LIST, 0, &list) == 1
        }
        // One unknown name would fail the whole list.
        let available = TLSPolicy.openSSLSignatureSchemes.filter { set([$0]) }
        OpenSSLErrors.clear()
        return set(TLSPolicy.signatureSchemes.map { $0.name } + available)
    }

    private func refusal(of path: String) -> TransportSetupError {
        .refusedByOpenSSL(path: path, reason: OpenSSLErrors.text(of: OpenSSLErrors.first()))
    }

    /// Whether the authorities vouch for the chain, and for how long.
    static func verify(
        _ chain: CertificateList, by authorities: CertificateList
    ) throws(TransportSetupError) -> CertificateValidity {
        let store = X509_STORE_new()
        let verification = X509_STORE_CTX_new()
        let untrusted = COpenSSL_new_stack()
        defer {
            X509_STORE_CTX_free(verification)
            COpenSSL_free_stack(untrusted)
            X509_STORE_free(store)
        }
        X509_STORE_set_flags(store, .init(X509_V_FLAG_PARTIAL_CHAIN))
        for authority in authorities.certificates { X509_STORE_add_cert(store, authority) }
        for intermediate in chain.certificates.dropFirst() { COpenSSL_push(untrusted, intermediate) }
        guard X509_STORE_CTX_init(verification, store, chain.certificates.first, untrusted) == 1 else {
            throw .refusedByOpenSSL(
                path: chain.path, reason: OpenSSLErrors.text(of: OpenSSLErrors.first()))
        }
        guard X509_verify_cert(verification) == 1 else {
            let code = X509_STORE_CTX_get_error(verification)
            let isLeaf = X509_STORE_CTX_get_error_depth(verification) == 0
            if code == X509_V_ERR_CERT_HAS_EXPIRED {
                throw isLeaf ? .certificateExpired(path: chain.path) : .issuerExpired(path: chain.path)
            }
            if code == X509_V_ERR_CERT_NOT_YET_VALID {
                throw .certificateNotYetValid(path: isLeaf ? chain.path : authorities.path)
            }
            throw .notIssuedByAuthority(
                certificatePath: chain.path, authorityPath: authorities.path,
                reason: String(cString: X509_verify_cert_error_string(.init(code))))
        }
        var ends: [Int64] = []
        while let certificate = COpenSSL_verified(verification, Int32(ends.count)) {
            ends.append(CertificateValidity.end(of: certificate))
        }
        let own = ends.removeFirst()
        return CertificateValidity(endsAt: own, authorityEndsAt: ends.min() ?? own)
    }
}

/// When a certificate ends, and when what vouches for it does; in seconds since 1970.
package struct CertificateValidity: Hashable, Sendable {
    package var endsAt: Int64
    package var authorityEndsAt: Int64

    package init(endsAt: Int64, authorityEndsAt: Int64) {
        self.endsAt = endsAt
        self.authorityEndsAt = authorityEndsAt
    }

    static func end(of certificate: OpaquePointer) -> Int64 {
        let epoch = ASN1_TIME_set(nil, 0)
        defer { ASN1_TIME_free(epoch) }
        var (days, seconds): (Int32, Int32) = (0, 0)
        // What cannot be read has ended: it was refused before.
        guard ASN1_TIME_diff(&days, &seconds, epoch, X509_get0_notAfter(certificate)) == 1 else { return 0 }
        return Int64(days) * 86_400 + Int64(seconds)
    }
}

/// The certificates of one file, in order.
final class CertificateList {
    let path: String
    private(set) var certificates: [OpaquePointer] = []

    /// More certificates than this in one file is a system bundle, not a cluster authority.
    private static let maxCertificates = 32

    init(path: String, passphrase: SecretValue? = nil) throws(TransportSetupError) {
        self.path = path
        certificates = try CredentialFile(path, isSecret: false, passphrase: passphrase).certificates()
        guard certificates.count <= CertificateList.maxCertificates else {
            throw .fileTooLarge(path: path)
        }
        guard !certificates.isEmpty else {
            throw .notPEM(path: path, expected: "CERTIFICATE")
        }
    }

    init(der: [[UInt8]], from source: String) throws(TransportSetupError) {
        path = source
        certificates = der.compactMap { bytes in
            bytes.withUnsafeBufferPointer {
                var start = $0.baseAddress
                return d2i_X509(nil, &start, .init($0.count))
            }
        }
        guard !der.isEmpty, certificates.count == der.count else {
            throw .notPEM(path: source, expected: "CERTIFICATE")
        }
    }

    deinit { for certificate in certificates { X509_free(certificate) } }

    func matches(_ key: PrivateKey) -> Bool { index(of: key) == 0 }

    func moveToFront(certificateOf key: PrivateKey) {
        if let index = index(of: key) { certificates.insert(certificates.remove(at: index), at: 0) }
    }

    private func index(of key: PrivateKey) -> Int? {
        defer { OpenSSLErrors.clear() }
        return certificates.firstIndex { X509_check_private_key($0, key.pointer) == 1 }
    }

    private func requireValidLeaf() throws(TransportSetupError) -> OpaquePointer {
        guard let leaf = certificates.first else { throw .notPEM(path: path, expected: "CERTIFICATE") }
        if COpenSSL_compare_with_now(X509_get0_notAfter(leaf)) < 0 { throw .certificateExpired(path: path) }
        if COpenSSL_compare_with_now(X509_get0_notBefore(leaf)) > 0 {
            throw .certificateNotYetValid(path: path)
        }
        return leaf
    }

    func requireName() throws(TransportSetupError) -> CertificateName {
        guard let name = PeerCertificate.name(in: try requireValidLeaf()) else {
            throw .clientNameMissing(path: path)
        }
        return name
    }

    func requireLeaf(validFor expected: CertificateName) throws(TransportSetupError) {
        let leaf = try requireValidLeaf()
        guard let found = PeerCertificate.name(in: leaf), case .node = found.holder else {
            throw .nodeIdentityMissing(path: path, expected: expected)
        }
        guard found == expected else {
            throw .identityOfOtherNode(path: path, expected: expected, found: found)
        }
        guard COpenSSL_serves_both_roles(leaf) == 1 else { throw .purposeMissing(path: path) }
    }

    func requireOneValid() throws(TransportSetupError) {
        let valid = certificates.contains { COpenSSL_compare_with_now(X509_get0_notAfter($0)) > 0 }
        guard valid else { throw .certificateExpired(path: path) }
    }
}

/// A private key that is released with its owner.
final class PrivateKey {
    let pointer: OpaquePointer

    init(path: String, isSecret: Bool, passphrase: SecretValue?) throws(TransportSetupError) {
        pointer = try CredentialFile(path, isSecret: isSecret, passphrase: passphrase).privateKey()
    }

    deinit { EVP_PKEY_free(pointer) }
}

/// What a certificate says about its holder.
enum PeerCertificate {
    private static let maxURIs = 16
    private static let maxURIBytes = 256

    static func id(of certificate: OpaquePointer) -> CertificateID? {
        guard let name = name(in: certificate), let serial = X509_get0_serialNumber(certificate) else {
            return nil
        }
        let bytes = UnsafeBufferPointer(
            start: ASN1_STRING_get0_data(serial), count: Int(ASN1_STRING_length(serial)))
        return CertificateID(holder: name.holder, serial: Array(bytes))
    }

    /// Whom the certificate names; nil when that is nobody, or more than one.
    static func name(in certificate: OpaquePointer) -> CertificateName? {
        var uris: [String] = []
        for index in 0..<maxURIs {
            var length: Int32 = -1
            let bytes = [CChar](unsafeUninitializedCapacity: maxURIBytes) { buffer, count in
                length = COpenSSL_subject_uri(
                    certificate, Int32(index), buffer.baseAddress, Int32(buffer.count))
                count = max(0, Int(length))
            }
            if length == -1 { break }
            guard length >= 0 else { continue }
            uris.append(String(decoding: bytes.map { UInt8(bitPattern: $0) }, as: UTF8.self))
        }
        return CertificateName(among: uris)
    }
}

/// OpenSSL inside a library that is a guest in somebody else's process.
package enum GuestOpenSSL {
    /// To be called before anything else: the administrator's openssl.cnf is not read (it may load engines,
    /// such as one that calls this very library), and nothing is left to be run when the process ends.
    package static func prepare() {
        _ = OPENSSL_init_ssl(UInt64(OPENSSL_INIT_NO_LOAD_CONFIG) | UInt64(OPENSSL_INIT_NO_ATEXIT), nil)
    }
}
