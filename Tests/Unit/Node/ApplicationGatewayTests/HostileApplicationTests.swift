// Strangers and broken applications at the port: none of them stalls others or makes the node grow.

import CertificateFixture
import Foundation
import Glibc
import OperationWire
import RingLink
import Testing
import TransportSecurity

@testable import ApplicationGateway
@testable import ApplicationLink

@Suite(.serialized) struct HostileApplicationTests {
    private func serves(_ links: NodeLinks) -> Bool {
        (try? links.persist("hsm-0", [Order.echo, 4])) == .reply([Order.echo, 4])
    }

    /// A link of a test that sends what no application of ours would send.
    private func stream(_ stage: GatewayStage, _ identity: TransportIdentity) throws -> SecureStream {
        let (context, _) = try TLSContext.client(identity)
        let raw = try RawClient(port: stage.gateways[0].port)
        let stream = try SecureStream(socket: dup(raw.socket), context: context, role: .client)
        try stream.begin()
        let end = soon()
        while !stream.isSecure, RingClock.now() < end {
            if try !stream.receive() { usleep(500) }
        }
        return stream
    }

    private func ends(_ stream: SecureStream) -> Bool {
        eventually {
            do {
                while try stream.receive() {}
                return false
            } catch { return true }
        }
    }

    @Test func garbageAndSlowStrangersAreSentAwayWhileOthersAreServed() throws {
        var limits = GatewayLimits()
        limits.handshakes = 8
        limits.handshakeNanoseconds = 700_000_000
        let stage = try GatewayStage(limits: limits)
        let links = try stage.links()
        defer { links.close() }
        #expect(serves(links))
        var strangers: [RawClient] = []
        for index in 0..<40 {
            let one = try RawClient(port: stage.gateways[0].port)
            if index % 2 == 0 { one.say(Array("GET / HTTP/1.1\r\n\r\n".utf8)) }
            // Others say one byte of TLS and wait.
            if index % 2 == 1 { one.say([0x16]) }
            strangers.append(one)
            #expect(serves(links))
        }
        #expect(eventually { strangers.allSatisfy(\.isOver) })
        #expect(serves(links))
        let late = try stage.links(stage.authority.client("late"))
        defer { late.close() }
        #expect(serves(late))
    }

    @Test func onlyCertificatesOfTheClusterAreTaken() throws {
        let stage = try GatewayStage()
        let other = try TestAuthority()
        var wrong = try other.client("payments")
        wrong.authorityPath = stage.authority.certificatePath
        // The own check at the start refuses such files, so the link is made by hand.
        #expect(throws: TransportSetupError.self) { _ = try stage.links(wrong) }
        let elsewhere = try stage.authority.client("payments", cluster: "elsewhere")
        let refused = try stage.links(elsewhere)
        defer { refused.close() }
        #expect(!refused.waitUntilReady(soon(500)))
        #expect(refused.troubles.contains("otherCluster"))
        let nameless = try stage.authority.issue("nameless", names: "DNS:somebody")
        #expect(throws: TransportSetupError.clientNameMissing(path: nameless.certificateChainPath)) {
            _ = try stage.links(nameless)
        }
        // No certificate at all, with a program that does not care.
        let output = try TestAuthority.openssl(
            [
                "s_client", "-connect", "127.0.0.1:\(stage.gateways[0].port)", "-CAfile",
                stage.authority.certificatePath, "-tls1_3", "-quiet",
            ], mayFail: true)
        #expect(output.contains("certificate required") || output.contains("alert"))
        #expect(stage.gateways[0].connectionCount == 0)
        let links = try stage.links()
        defer { links.close() }
        #expect(serves(links))
    }

    @Test func framesThatAreNoneEndTheirConnectionOnly() throws {
        let stage = try GatewayStage()
        let links = try stage.links()
        defer { links.close() }
        #expect(serves(links))
        let hello = try ApplicationFrame.hello(version: 1, process: 1).encode()
        let call = try ApplicationFrame.call(
            number: 1, deadlineMilliseconds: 10, replyBytes: 1, endpoint: "hsm-0", request: [0]
        ).encode()
        let evil: [[UInt8]] = [
            [0xFF, 0xFF, 0xFF, 0x7F, 2],
            [0, 0, 0, 0],
            hello + [5, 0, 0, 0, 99, 1, 2, 3, 4],
            hello + hello,
            try ApplicationFrame.hello(version: 99, process: 1).encode(),
            hello + (try ApplicationFrame.welcome(version: 1, node: 1).encode()),
            // Before the greeting.
            call,
        ]
        for bytes in evil {
            let broken = try stream(stage, stage.authority.client("broken"))
            try broken.send(bytes)
            #expect(ends(broken))
            #expect(serves(links))
        }
    }

    @Test func whoSaysHalfAFrameOrTakesNoAnswersLosesTheConnectionAndNoMemoryGrows() throws {
        var limits = GatewayLimits()
        limits.frameNanoseconds = 600_000_000
        let stage = try GatewayStage(limits: limits)
        let links = try stage.links()
        defer { links.close() }
        #expect(serves(links))
        let hello = try ApplicationFrame.hello(version: 1, process: 1).encode()
        let half = try stream(stage, stage.authority.client("half"))
        try half.send(hello)
        try half.send([100, 0, 0, 0, 2, 1])
        #expect(ends(half))

        let before = residentKiB()
        let greedy = try stream(stage, stage.authority.client("greedy"))
        try greedy.send(hello)
        let size: UInt32 = 1 << 20
        let order = [Order.produce] + withUnsafeBytes(of: size.littleEndian) { Array($0) }
        var number: UInt64 = 0
        // It never reads: the gateway gives it up, and has kept a few answers at most.
        let isGone = eventually {
            number += 1
            let call = ApplicationFrame.call(
                number: number, deadlineMilliseconds: 5_000, replyBytes: 1 << 20, endpoint: "hsm-1",
                request: order)
            if let bytes = try? call.encode() { try? greedy.send(bytes) }
            if number % 50 == 0 { #expect(serves(links)) }
            return stage.gateways[0].connectionCount == 1
        }
        #expect(isGone)
        #expect(residentKiB() - before < 64 << 10)
        #expect(serves(links))
    }

    @Test func connectionsAndCallsAreBounded() throws {
        var limits = GatewayLimits()
        limits.connections = 6
        limits.connectionsOfClient = 4
        let stage = try GatewayStage(limits: limits)
        var all: [NodeLinks] = []
        defer { for one in all { one.close() } }
        for _ in 0..<4 {
            let one = try stage.links()
            #expect(serves(one))
            all.append(one)
        }
        let fifth = try stage.links()
        all.append(fifth)
        #expect(
            eventually {
                fifth.step()
                return fifth.troubles.contains("limit of 4 connections for this client")
            })
        #expect(!fifth.isReady)
        let other = try stage.links(stage.authority.client("other"))
        all.append(other)
        #expect(serves(other))

        var refused = 0
        var calls: [NodeCall] = []
        for _ in 0..<80 {
            do {
                calls.append(
                    try other.begin(
                        RouteName(parsing: "hsm-0"), [Order.sleep, 10], replyBytes: 16, deadline: soon(5_000))
                )
            } catch { refused += 1 }
        }
        #expect(refused == 80 - ApplicationLinkLimits.calls)
        for call in calls { other.abandon(call) }
        #expect(eventually { serves(other) })
    }

    @Test func aTokenHostKeepsNothingOfAnApplicationThatIsGone() throws {
        let stage = try GatewayStage()
        let links = try stage.links()
        #expect(serves(links))
        // The gateway itself looks how the token host is.
        let monitors = 1
        #expect(eventually { stage.services[0].present.load(ordering: .relaxed) == 1 + monitors })
        links.close()
        #expect(eventually { stage.services[0].present.load(ordering: .relaxed) == monitors })
    }
}
