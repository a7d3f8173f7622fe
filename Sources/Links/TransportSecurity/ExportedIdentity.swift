// The HTTPS server and client use another TLS library. They get their certificates from here, so that all ports accept
// the same files.

#if !hasFeature(Embedded)
    import COpenSSL
    import ClusterModel
    import Glibc

    /// A certificate chain and its key in DER.
    package struct ExportedIdentity: Sendable {
        /// The holder's certificate first.
        package let chain: [[UInt8]]
        package let key: SecretValue

        package init(_ identity: TransportIdentity) throws(TransportSetupError) {
            let (list, key) = try identity.load()
            guard list.matches(key) else {
                throw .keyDoesNotMatchCertificate(
                    keyPath: identity.privateKeyPath, certificatePath: identity.certificateChainPath)
            }
            chain = withExtendedLifetime(list) {
                list.certificates.map { certificate in written { i2d_X509_bio($0, certificate) } }
            }
            var bytes = withExtendedLifetime(key) { written { i2d_PKCS8PrivateKeyInfo_bio($0, key.pointer) } }
            self.key = SecretValue(moving: &bytes)
        }

        /// The holder, serial number and key fingerprint of the one cluster certificate in a file.
        package static func certificate(
            in path: String, passphrase: KeyPassphrase?
        ) throws(TransportSetupError) -> (name: CertificateName, id: CertificateID, key: String) {
            let list = try CertificateList(path: path, passphrase: try passphrase?.read())
            defer { withExtendedLifetime(list) {} }
            let named = list.certificates.filter { PeerCertificate.name(in: $0) != nil }
            guard named.count == 1, let name = PeerCertificate.name(in: named[0]),
                let id = PeerCertificate.id(of: named[0])
            else { throw .clientNameMissing(path: path) }
            let key = written { i2d_PUBKEY_bio($0, X509_get0_pubkey(named[0])) }
            return (name, id, Hex.encode(SHA256.hash(key)))
        }
    }

    /// The CA certificates, marked as trusted, in a file that exists only in memory and as long as this object.
    ///
    /// NIOSSL has no option for partial chains. It accepts an issuing CA as an anchor only with such a mark, and reads
    /// marks only from files.
    package final class TrustAnchors: Sendable {
        private let descriptor: Int32
        package var path: String { "/proc/self/fd/\(descriptor)" }

        package convenience init(_ authorityPath: String) throws(TransportSetupError) {
            let list = try CertificateList(path: authorityPath)
            defer { withExtendedLifetime(list) {} }
            try self.init(list.certificates, from: authorityPath)
        }

        /// Takes any number of certificates in DER. `authorityPath` names their source in errors.
        package convenience init(der: [[UInt8]], from authorityPath: String) throws(TransportSetupError) {
            let list = try CertificateList(der: der, from: authorityPath)
            defer { withExtendedLifetime(list) {} }
            try self.init(list.certificates, from: authorityPath)
        }

        private init(_ certificates: [OpaquePointer], from authorityPath: String) throws(TransportSetupError)
        {
            let text = certificates.flatMap { certificate in
                for purpose in [NID_server_auth, NID_client_auth] {
                    X509_add1_trust_object(certificate, OBJ_nid2obj(purpose))
                }
                return written { PEM_write_bio_X509_AUX($0, certificate) }
            }
            descriptor = COpenSSL_memory_file()
            guard descriptor >= 0, write(descriptor, text, text.count) == text.count else {
                throw .fileUnreadable(path: authorityPath, errno: errno)
            }
        }

        deinit { close(descriptor) }
    }

    private func written(_ body: (OpaquePointer?) -> Int32) -> [UInt8] {
        let sink = BIO_new(BIO_s_mem())
        defer { BIO_free(sink) }
        guard body(sink) == 1 else { return [] }
        return [UInt8](unsafeUninitializedCapacity: Int(BIO_ctrl_pending(sink))) { buffer, count in
            count = max(0, Int(BIO_read(sink, buffer.baseAddress, Int32(buffer.count))))
        }
    }
#endif
