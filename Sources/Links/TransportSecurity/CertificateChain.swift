// Inspects certificates outside of a handshake, for diagnostics and renewal.

#if !hasFeature(Embedded)
    import COpenSSL
    import ClusterModel

    /// A certificate, followed by any intermediates.
    package struct CertificateChain {
        private let list: CertificateList

        package init(path: String) throws(TransportSetupError) { list = try CertificateList(path: path) }

        /// `source` names the certificates in errors.
        package init(der: [[UInt8]], from source: String) throws(TransportSetupError) {
            list = try CertificateList(der: der, from: source)
        }

        package var name: CertificateName? { leaf(PeerCertificate.name) }
        package var id: CertificateID? { leaf(PeerCertificate.id) }
        /// In seconds since 1970.
        package var expiresAt: Int64 { leaf(CertificateValidity.end) }

        /// Whether a client that connects to this address or host name accepts the certificate.
        package func isValid(for host: String) -> Bool {
            leaf { X509_check_ip_asc($0, host, 0) == 1 || X509_check_host($0, host, 0, 0, nil) == 1 }
        }

        /// Throws `certificateExpired` only if the CA has issued the certificate.
        @discardableResult
        package func verify(by authorities: CertificateChain) throws(TransportSetupError)
            -> CertificateValidity
        {
            defer { withExtendedLifetime((list, authorities.list)) {} }
            return try TLSContext.verify(list, by: authorities.list)
        }

        private func leaf<Value>(_ read: (OpaquePointer) -> Value) -> Value {
            withExtendedLifetime(list) { read(list.certificates[0]) }
        }
    }
#endif
