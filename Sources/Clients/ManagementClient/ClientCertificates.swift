// Loads the client's certificate files before anything is sent, so that a missing or wrong file is named instead of
// surfacing as a failed handshake.

import Glibc
import HTTPSSecurity
import NIOSSL
import TransportSecurity

enum ClientCertificates {
    /// The configuration is usable as long as the anchors exist.
    static func tls(
        _ configuration: ManagementClientConfiguration
    ) throws(ManagementClientError) -> (tls: TLSConfiguration, anchors: TrustAnchors) {
        do {
            let anchors = try TrustAnchors(configuration.authorityFile)
            // A client with a token needs no certificate.
            let identity =
                configuration.certificateFile.isEmpty ? nil : try ExportedIdentity(configuration.identity)
            // The node's alert about an expired certificate can be lost when it closes the connection.
            let path = configuration.certificateFile
            if let identity, try CertificateChain(der: identity.chain, from: path).expiresAt < time(nil) {
                throw TransportSetupError.certificateExpired(path: path)
            }
            var tls = try TLSConfiguration.client(
                identity, trusting: anchors, minimumVersion: TLSPolicy.version)
            // A node that hangs does not say goodbye; nobody should wait for that.
            tls.shutdownTimeout = .milliseconds(200)
            return (tls, anchors)
        } catch {
            throw ManagementClientError(
                .certificate, title: "A certificate or key cannot be used",
                detail: error is TransportSetupError
                    ? "\(error)." : "\(configuration.certificateFile) has an unsupported key type.",
                whatToDo: "Check --ca, --cert and --key, or the section 'tls' of the client configuration.")
        }
    }
}

extension ManagementClientConfiguration {
    package var identity: TransportIdentity {
        var identity = TransportIdentity(
            certificateChainPath: certificateFile, privateKeyPath: keyFile, authorityPath: authorityFile,
            passphrase: passphrase)
        identity.requiresPrivateMode = false
        return identity
    }
}
