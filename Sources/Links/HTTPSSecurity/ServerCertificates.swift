// Reads the certificates of a server. The HTTP client reports neither them nor why it has rejected them.

import NIOCore
import NIOPosix
import NIOSSL
import NIOTLS

package enum ServerCertificates {
    private static let timeout = TimeAmount.seconds(2)

    /// The chain in DER that the server at `https://host:port` presents. It is not verified, and no data is sent.
    package static func fetch(from url: String, context: NIOSSLContext, on loop: any EventLoop)
        -> EventLoopFuture<[[UInt8]]>
    {
        let address = url.trimmingPrefix("https://").prefix { $0 != "/" }
        guard url.hasPrefix("https://"), let colon = address.lastIndex(of: ":"),
            let port = Int(address[colon...].dropFirst())
        else { return loop.makeFailedFuture(ChannelError.operationUnsupported) }
        let host = String(address[..<colon].filter { !"[]".contains($0) })
        let serverName = (try? SocketAddress(ipAddress: host, port: 0)) == nil ? host : nil
        let chain = loop.makePromise(of: [[UInt8]].self)
        let bootstrap = ClientBootstrap(group: loop).connectTimeout(timeout).channelInitializer { channel in
            loop.makeCompletedFuture {
                let tls = try NIOSSLClientHandler(
                    context: context, serverHostname: serverName,
                    customVerificationCallback: { certificates, verdict in
                        chain.completeWith(Result { try certificates.map { try $0.toDERBytes() } })
                        // A completed handshake leaves no error in the server's log.
                        verdict.succeed(.certificateVerified)
                    })
                try channel.pipeline.syncOperations.addHandlers(tls, CloseAfterHandshake())
            }
        }
        bootstrap.connect(host: host, port: port).flatMap { channel in
            let timer = loop.scheduleTask(in: timeout) { channel.close(promise: nil) }
            return channel.closeFuture.always { _ in timer.cancel() }
        }.whenComplete { _ in chain.fail(ChannelError.eof) }
        return chain.futureResult
    }
}

private final class CloseAfterHandshake: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case TLSUserEvent.handshakeCompleted = event { context.close(promise: nil) }
    }
}
