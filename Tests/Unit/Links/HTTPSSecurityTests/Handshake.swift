// Runs TLS handshakes in memory, with either library on either side.

import HTTPSSecurity
import NIOCore
import NIOEmbedded
import NIOSSL
import NIOTLS
import TransportSecurity

/// Consumes the peer's bytes and returns its own. Throws if it rejects the peer.
struct TLSPeer {
    let exchange: ([UInt8]) throws -> [UInt8]
    /// Whether the handshake is complete, and the peer presented a certificate.
    let hasAuthenticated: () -> Bool

    func authenticates(with server: TLSPeer) -> Bool {
        var bytes: [UInt8] = []
        for _ in 0..<4 {
            guard let response = try? server.exchange(exchange(bytes)) else { return false }
            bytes = response
        }
        return hasAuthenticated() && server.hasAuthenticated()
    }
}

enum TLSLibrary: CaseIterable {
    case openSSL, nioSSL

    func peer(_ role: TLSEngine.Role, _ files: TransportIdentity) throws -> TLSPeer {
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
    init(_ engine: TLSEngine) {
        exchange = { bytes in
            try bytes.withUnsafeBytes { try engine.receive($0) }
            return engine.takeCiphertext(upTo: .max)
        }
        hasAuthenticated = { engine.isHandshakeComplete }
    }

    init(_ role: TLSEngine.Role, _ configuration: TLSConfiguration) throws {
        let context = try NIOSSLContext(configuration: configuration)
        let tls: NIOSSLHandler =
            role == .server
            ? NIOSSLServerHandler(context: context)
            : try NIOSSLClientHandler(context: context, serverHostname: "localhost")
        let observer = HandshakeObserver()
        let channel = EmbeddedChannel(handlers: [tls, observer])
        try channel.connect(to: .init(ipAddress: "127.0.0.1", port: 1)).wait()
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
