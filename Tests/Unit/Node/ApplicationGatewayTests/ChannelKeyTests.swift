import COpenSSL
import CertificateFixture
import ClusterModel
import Foundation
import OperationWire
import RingLink
import Synchronization
import Testing

@testable import ApplicationGateway
@testable import ApplicationLink
@testable import TransportSecurity

// Only a current, unused key opens a direct channel. Any other connection ends at the gateway, without a response.

@Suite(.serialized) struct ChannelKeyTests {
    @Test func aWrongKeyIsRejectedAndDoesNotUseUpTheRightOne() throws {
        let client = try ManualClient()
        let key = try #require(try client.requestKey())
        var bytes = key.encoded.bytes()
        bytes[bytes.count - 1] ^= 1
        #expect(try client.isRejected(#require(PreSharedKey(encoded: SecretValue(moving: &bytes)))))
        #expect(try client.isRejected(#require(PreSharedKey.random())))
        #expect(try client.channel(key).echoes())
    }

    @Test func aKeyOpensOneChannelAndReplacesThePreviousOnes() throws {
        let client = try ManualClient()
        let replaced = try #require(try client.requestKey())
        let key = try #require(try client.requestKey())
        #expect(try client.isRejected(replaced))
        let first = try client.channel(key)
        #expect(try client.isRejected(key))
        #expect(try first.echoes())
        let second = try client.channel()
        #expect(first.nextFrame() == nil, "a client has one channel for each token host")
        #expect(try second.echoes())
        #expect(try client.requestKey(for: "hsm-9") == nil)
    }

    @Test func anExpiredKeyIsRejected() throws {
        var limits = GatewayLimits()
        limits.channelKeyNanoseconds = 0
        let client = try ManualClient(limits: limits)
        #expect(try client.isRejected(#require(try client.requestKey())))
    }

    @Test(arguments: [true, false]) func aHelloMayArriveInFragments(isChannel: Bool) throws {
        let client = try ManualClient()
        let engine =
            isChannel
            ? try TLSEngine(context: ChannelContext(role: .client), key: #require(try client.requestKey()))
            : try TLSEngine(context: TLSContext.client(client.identity).context, role: .client)
        let message = Array(try engine.respond(to: []).dropFirst(5))
        // Several records, which are cut again at other places.
        let records: [UInt8] = stride(from: 0, to: message.count, by: 100).flatMap { start -> [UInt8] in
            let piece = message[start...].prefix(100)
            return [22, 3, 1, 0, UInt8(piece.count)] + piece
        }
        let raw = try RawClient(port: client.stage.gateways[0].port)
        let cuts: [Int] = [0, 1, 4, 60, 107, records.count - 1, records.count]
        for (start, end) in zip(cuts, cuts.dropFirst()) {
            usleep(10_000)
            try #require(try SecureStream.read(from: raw.socket) == nil)
            raw.say(Array(records[start..<end]))
        }
        let stream = SecureStream(socket: dup(raw.socket), engine: engine)
        if isChannel { try #require(stream.nextFrame() == .status([])) } else { try stream.greet() }
        // The call is shorter than the hello, so it is noticed only if the socket's low-water mark has been reset.
        #expect(try stream.echoes())
    }

    @Test func anUnfinishedHandshakeIsEnded() throws {
        let client = try ManualClient()
        client.stage.services[0].handshakeNanoseconds.store(0, ordering: .relaxed)
        let engine = try TLSEngine(
            context: ChannelContext(role: .client), key: #require(try client.requestKey()))
        let raw = try RawClient(port: client.stage.gateways[0].port)
        raw.say(try engine.respond(to: []))
        #expect(eventually { raw.isOver })
        #expect(client.passedSockets == 1)
    }

    @Test func aCertificateDoesNotReplaceTheKey() throws {
        let client = try ManualClient()
        let key = try #require(try client.requestKey())
        func certifiedClient() throws -> TLSEngine {
            try TLSEngine(
                context: TLSContext.client(client.identity).context, role: .client,
                protocolName: TLSPolicy.channelProtocol)
        }
        #expect(try client.isRejected(hello: certifiedClient().respond(to: [])))
        let host = try TLSEngine(context: ChannelContext(role: .server), key: key)
        #expect(throws: LinkFailure.self) { try host.respond(to: certifiedClient().respond(to: [])) }

        let node = try TLSContext.client(client.stage.authority.identity(of: 1)).context
        for trustsNode in [false, true] {
            let context = try ChannelContext(role: .client)
            if trustsNode {
                try #require(SSL_CTX_load_verify_file(context.pointer, client.identity.authorityPath) == 1)
            }
            let provider = try TLSEngine(context: context, key: key)
            let response = try TLSEngine(context: node, role: .server).respond(to: provider.respond(to: []))
            #expect(throws: LinkFailure.self) { try provider.respond(to: response) }
            #expect(!provider.isHandshakeComplete)
        }
    }

    @Test func theHandshakeHasAKeyExchangeAndNoTicket() throws {
        let key = try #require(PreSharedKey.random())
        let context = try ChannelContext(role: .client)
        var group: [UInt8] = Array("X25519".utf8) + [0]
        try #require(SSL_CTX_ctrl(context.pointer, SSL_CTRL_SET_GROUPS_LIST, 0, &group) == 1)
        let provider = try TLSEngine(context: context, key: key)
        let host = try TLSEngine(context: ChannelContext(role: .server), key: key)
        let hello = try provider.respond(to: [])
        let response = try host.respond(to: hello)
        // RFC 8446 §4.2.9 and §4.2.8: the only mode is psk_dhe_ke, and the server sends its key share.
        #expect(hello.contains([0, 45, 0, 2, 1, 1]) && response.contains([0, 51, 0, 36, 0, 29]))
        #expect(try host.respond(to: provider.respond(to: response)).isEmpty)
        #expect(host.isHandshakeComplete && provider.isHandshakeComplete)
    }

    @Test func providersAndTokenHostsOfThePreviousReleaseUseTheGateway() throws {
        let client = try ManualClient()
        #expect(client.status.first { $0.endpoint == "@extensions" }?.outstanding == 0)
        let key = try #require(try client.requestKey())
        client.announceChannelVersion(1)
        #expect(try client.isRejected(key))
        #expect(try client.requestKey() == nil)
        #expect(try client.link.echoes())
    }
}
