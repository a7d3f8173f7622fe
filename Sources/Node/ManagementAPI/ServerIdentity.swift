// What the server proves itself with, and whom it trusts. Certificates end and authorities change while the node goes
// on for years, so each connection takes what is the latest when it comes.

import HTTPSSecurity
import HummingbirdCore
import Logging
import NIOCore
import NIOSSL
import Synchronization
import TransportSecurity

/// The certificate, key and authority of the API server.
final class ServerIdentity: Sendable {
    private let configuration: ManagementServerConfiguration
    private let latest: Mutex<NIOSSLContext>

    /// Reads the PEM files.
    init(_ configuration: ManagementServerConfiguration) throws(ManagementServerError) {
        self.configuration = configuration
        latest = Mutex(try Self.context(configuration))
    }

    /// For the next connection.
    var context: NIOSSLContext { latest.withLock { $0 } }

    /// Reads the PEM files anew; nothing changes when they cannot be used.
    func reload() throws(ManagementServerError) {
        let context = try Self.context(configuration)
        latest.withLock { $0 = context }
    }

    private static func context(
        _ configuration: ManagementServerConfiguration
    ) throws(ManagementServerError) -> NIOSSLContext {
        let (anchors, identity): (TrustAnchors, ExportedIdentity)
        do throws(TransportSetupError) {
            anchors = try TrustAnchors(configuration.authorityFile)
            var files = TransportIdentity(
                certificateChainPath: configuration.certificateFile, privateKeyPath: configuration.keyFile,
                authorityPath: configuration.authorityFile,
                passphrase: configuration.passphraseFile.map { .file($0) })
            // The peer transport checks the mode of the same file.
            files.requiresPrivateMode = false
            identity = try ExportedIdentity(files)
        } catch {
            throw ManagementServerError(description: "\(error).")
        }
        defer { withExtendedLifetime(anchors) {} }
        let unsupported = ManagementServerError(
            description:
                "HTTPS cannot use \(configuration.certificateFile). Issue it for an RSA, P-256, P-384, P-521 or Ed25519 key."
        )
        let minimum = configuration.allowsTLS12 ? TLSPolicy.legacyVersion : TLSPolicy.version
        guard var tls = try? TLSConfiguration.server(identity, trusting: anchors, minimumVersion: minimum)
        else { throw unsupported }
        // A client that went away does not say goodbye; stopping the node should not wait for that.
        tls.shutdownTimeout = .seconds(1)
        guard let context = try? NIOSSLContext(configuration: tls) else { throw unsupported }
        return context
    }
}

/// HTTP behind TLS.
struct SecureHTTP: ServerChildChannel {
    let http: HTTP1Channel
    let identity: ServerIdentity

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<HTTP1Channel.Value> {
        channel.eventLoop.makeCompletedFuture {
            try channel.pipeline.syncOperations.addHandler(NIOSSLServerHandler(context: identity.context))
        }.flatMap { http.setup(channel: channel, logger: logger) }
    }

    func handle(value: HTTP1Channel.Value, logger: Logger) async {
        await http.handle(value: value, logger: logger)
    }
}
