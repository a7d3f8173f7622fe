// Runs TLS handshakes in memory, with either library on either side. Loading certificates does not show that
// a peer accepts them: the libraries support different algorithms.

import NIOCore
import NIOEmbedded
import NIOSSL
import NIOTLS
import TransportSecurity

/// Consumes the peer's bytes and returns its own. Throws if it rejects the peer.
package struct TLSPeer {
    let exchange: ([UInt8]) throws -> [UInt8]
    /// Whether the handshake is complete, and the peer presented a certificate.
    let hasAuthenticated: () -> Bool

    package func authenticates(with server: TLSPeer) -> Bool {
        var bytes: [UInt8] = []
        for _ in 0..<4 {
            guard let response = try? server.exchange(exchange(bytes)) else { return false }
            bytes = response
        }
        return hasAuthenticated() && server.hasAuthenticated()
    }
}

package enum TLSLibrary: CaseIterable, Sendable {
    case openSSL, nioSSL

    /// Whether a client and a server that both have these files accept each other.
    package func accepts(_ files: TransportIdentity) -> Bool {
        (try? peer(.client, files).authenticates(with: peer(.server, files))) ?? false
    }

    package func peer(_ role: TLSEngine.Role, _ files: TransportIdentity) throws -> TLSPeer {
        switch self {
        case .openSSL: return try TLSPeer(TLSEngine(context: TLSContext.client(files).context, role: role))
        case .nioSSL:
            let (identity, anchors) = (try ExportedIdentity(files), try TrustAnchors(files.authorityPath))
            defer { withExtendedLifetime(anchors) {} }
            return try TLSPeer(
                role,
                role == .server
                    ? .server(identity, trusting: anchors, minimumVersion: TLSPolicy.version)
                    : .client(identity, trusting: anchors, minimumVersion: TLSPolicy.version))
        }
    }
}

extension TLSPeer {
    package init(_ engine: TLSEngine) {
        exchange = { bytes in
            try bytes.withUnsafeBytes { try engine.receive($0) }
            return engine.takeCiphertext(upTo: .max)
        }
        hasAuthenticated = { engine.isHandshakeComplete }
    }

    /// The connection has no address, so a client verifies the host name only if it is given one.
    package init(_ role: TLSEngine.Role, _ configuration: TLSConfiguration, host: String? = nil) throws {
        var configuration = configuration
        if host == nil, configuration.certificateVerification == .fullVerification {
            configuration.certificateVerification = .noHostnameVerification
        }
        let context = try NIOSSLContext(configuration: configuration)
        let tls: NIOSSLHandler =
            role == .server
            ? NIOSSLServerHandler(context: context)
            : try NIOSSLClientHandler(context: context, serverHostname: host)
        let observer = HandshakeObserver()
        let channel = EmbeddedChannel(handlers: [tls, observer])
        channel.connect(to: try .init(ipAddress: "127.0.0.1", port: 1), promise: nil)
        exchange = { bytes in
            if !bytes.isEmpty { try channel.writeInbound(ByteBuffer(bytes: bytes)) }
            var output: [UInt8] = []
            while let buffer = try channel.readOutbound(as: ByteBuffer.self) {
                output += buffer.readableBytesView
            }
            return output
        }
        hasAuthenticated = { observer.isComplete && tls.peerCertificate != nil }
    }
}

private final class HandshakeObserver: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    var isComplete = false

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case TLSUserEvent.handshakeCompleted = event { isComplete = true }
    }
}
