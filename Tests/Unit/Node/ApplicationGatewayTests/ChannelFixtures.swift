// Opens direct channels, as the provider does or by hand.

import CertificateFixture
import ClusterModel
import Foundation
import OperationWire
import Synchronization
import Testing

@testable import ApplicationGateway
@testable import ApplicationLink
@testable import RingLink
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

/// An application whose link and channels are under the test's control.
final class ManualClient {
    let stage: GatewayStage
    let identity: TransportIdentity
    let link: SecureStream
    /// The node's first status.
    let status: [ApplicationHostStatus]

    init(limits: GatewayLimits = GatewayLimits()) throws {
        stage = try GatewayStage(limits: limits)
        identity = try stage.authority.client("payments")
        let raw = try RawClient(port: stage.gateways[0].port)
        link = try SecureStream(
            socket: dup(raw.socket), context: TLSContext.client(identity).context, role: .client)
        try link.begin()
        status = try link.greet()
        try link.send(ApplicationFrame.retain(endpoint: "hsm-0").encode())
        try #require(try link.echoes())
    }

    /// The number of sockets that have reached hsm-0.
    var passedSockets: Int { stage.services[0].sockets.withLock { $0.count } }

    func requestKey(for endpoint: String = "hsm-0") throws -> PreSharedKey? {
        try link.send(ApplicationFrame.requestChannel(endpoint: endpoint).encode())
        guard case .channelKey(endpoint, let key)? = link.nextReply() else { throw WireError.wrongFormat }
        return key.flatMap { PreSharedKey(encoded: $0) }
    }

    func channel(_ key: PreSharedKey? = nil) throws -> SecureStream {
        let key: PreSharedKey? = try key ?? requestKey()
        let engine = try TLSEngine(context: ChannelContext(role: .client), key: #require(key))
        let raw = try RawClient(port: stage.gateways[0].port)
        let stream = SecureStream(socket: dup(raw.socket), engine: engine)
        try stream.begin()
        try #require(stream.nextFrame() == .status([]))
        return stream
    }

    func isRejected(_ key: PreSharedKey) throws -> Bool {
        try isRejected(hello: TLSEngine(context: ChannelContext(role: .client), key: key).respond(to: []))
    }

    /// Whether the gateway closes the connection without sending a byte and without passing it on.
    func isRejected(hello: [UInt8]) throws -> Bool {
        let (raw, before) = (try RawClient(port: stage.gateways[0].port), passedSockets)
        raw.say(hello)
        var isClosed = false
        let hasResponded = eventually {
            do { return try SecureStream.read(from: raw.socket) != nil } catch { isClosed = true }
            return true
        }
        return hasResponded && isClosed && passedSockets == before
    }

    /// Changes what hsm-0 has written into its rings.
    func announceChannelVersion(_ version: UInt32) {
        for notes in stage.services[0].origins.withLock({ $0 }) {
            notes.rings.store32(RingLayout.channelVersion, version)
        }
    }
}

extension TLSEngine {
    /// One step of the handshake. A client begins with no input.
    func respond(to input: [UInt8]) throws -> [UInt8] {
        try input.withUnsafeBytes { try receive($0) }
        return takeCiphertext(upTo: .max)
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

    /// Completes the handshake of a link, and returns the node's first status.
    @discardableResult func greet() throws -> [ApplicationHostStatus] {
        try #require(eventually { (try? receive()) != nil && isSecure })
        try send(ApplicationFrame.hello(version: ApplicationLinkLimits.version, process: 1).encode())
        guard case .welcome? = nextFrame(), case .status(let status)? = nextFrame() else {
            throw WireError.wrongFormat
        }
        return status
    }

    /// Skips heartbeats and the directory.
    func nextReply() -> ApplicationFrame? {
        while let frame = nextFrame() {
            switch frame {
            case .status, .directory: continue
            default: return frame
            }
        }
        return nil
    }

    func echoes() throws -> Bool { try call([Order.echo]) == .reply(number: 1, reply: [Order.echo]) }

    func call(_ request: [UInt8]) throws -> ApplicationFrame? {
        try send(ApplicationFrame.call(request).encode())
        return nextReply()
    }
}
