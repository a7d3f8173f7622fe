// Opens direct channels, as the provider does or by hand.

import COpenSSL
import CertificateFixture
import ClusterModel
import Foundation
import OperationWire
import RingLink
import Testing

@testable import ApplicationGateway
@testable import ApplicationLink
@testable import TransportSecurity

extension NodeLinks {
    var openChannels: [LinkChannel] { links[0].state.withLock { $0.channels.filter { $0.phase == .open } } }

    func openChannel(to endpoint: String) throws {
        let isOpen = eventually {
            _ = try? persist(endpoint, [Order.echo])
            return openChannels.contains { $0.endpoint == endpoint }
        }
        try #require(isOpen)
    }

    /// A call to hsm-0 that must use its channel.
    func directCall(_ request: [UInt8]) throws -> LinkAnswer {
        let call = try begin(RouteName(parsing: "hsm-0"), request, replyBytes: 1 << 20, deadline: soon())
        #expect(!call.call.isOn(nil))
        try #require(wait(for: [call], until: soon()) == 0)
        return take(call)
    }
}

/// An application with a link, whose channels are under the test's control.
final class ManualClient {
    let stage: GatewayStage
    let identity: TransportIdentity
    let links: NodeLinks

    init() throws {
        stage = try GatewayStage()
        identity = try stage.authority.client("payments")
        links = try stage.links(identity)
        try #require(links.finds("hsm-0"))
        links.retain(RouteName(parsing: "hsm-0"))
        try #require(try links.persist("hsm-0", [Order.echo]) == .reply([Order.echo]))
    }

    deinit { links.close() }

    func attach(
        as other: TransportIdentity? = nil, secret: [UInt8]? = nil, node: UInt64 = 1,
        endpoint: String = "hsm-0", suite: String? = nil
    )
        throws -> SecureStream
    {
        let context = try TLSContext.client(other ?? identity).context
        if let suite { try #require(SSL_CTX_set_ciphersuites(context.pointer, suite) == 1) }
        let raw = try RawClient(port: stage.gateways[0].port)
        let stream = try SecureStream(
            socket: dup(raw.socket), context: context, role: .client,
            protocolName: TLSPolicy.channelProtocol)
        try stream.begin()
        try #require(eventually { (try? stream.receive()) != nil && stream.isSecure })
        try stream.send(
            ApplicationFrame.attach(node: node, secret: secret ?? links.links[0].secret, endpoint: endpoint)
                .encode())
        return stream
    }

    func channel(as other: TransportIdentity? = nil, suite: String? = nil) throws -> SecureStream {
        let stream = try attach(as: other, suite: suite)
        try #require(stream.nextFrame() == .status([]))
        return stream
    }
}

extension TransportIdentity {
    func certificateID() throws -> CertificateID {
        try #require(
            withExtendedLifetime(try CertificateList(path: certificateChainPath)) {
                PeerCertificate.id(of: $0.certificates[0])
            })
    }
}

extension ApplicationFrame {
    static func call(_ request: [UInt8], number: UInt64 = 1) -> Self {
        .call(
            number: number, deadlineMilliseconds: 20_000, replyBytes: 1 << 20, endpoint: "hsm-0",
            request: request)
    }
}

extension SecureStream {
    /// Nil at the end of the connection. Silence is a failure of the test.
    func nextFrame() -> ApplicationFrame? {
        var frame: ApplicationFrame?
        let hasResponded = eventually {
            frame = try? next()
            return frame != nil || (try? receive()) == nil
        }
        #expect(hasResponded)
        return frame
    }

    /// Skips heartbeats.
    func nextReply() -> ApplicationFrame? {
        while let frame = nextFrame() { if frame != .status([]) { return frame } }
        return nil
    }

    func call(_ request: [UInt8]) throws -> ApplicationFrame? {
        try send(ApplicationFrame.call(request).encode())
        return nextReply()
    }
}
