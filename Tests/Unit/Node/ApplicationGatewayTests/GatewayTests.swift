import CertificateFixture
import ClusterModel
import Foundation
import OperationWire
import RingLink
import Synchronization
import Testing
import TransportSecurity

@testable import ApplicationGateway
@testable import ApplicationLink

@Suite(.serialized) struct GatewayTests {
    @Test func callsGoThroughTheNodeToTheTokenHostsAndBack() throws {
        let stage = try GatewayStage()
        let links = try stage.links()
        defer { links.close() }
        #expect(links.waitUntilReady(soon()))
        #expect(try links.call("hsm-0", [Order.echo, 1, 2]) == .reply([Order.echo, 1, 2]))
        #expect(try links.call("hsm-1", [Order.echo, 9]) == .reply([Order.echo, 9]))
        #expect(try links.call("hsm-9", [Order.echo]) == .failed(.unreachable))
        let large: UInt32 = 1 << 20
        let order = [Order.produce] + withUnsafeBytes(of: large.littleEndian) { Array($0) }
        #expect(try links.call("hsm-0", order) == .reply([UInt8](repeating: 7, count: Int(large))))
        #expect(
            links.finds("hsm-1", ready: true))
    }

    @Test func renewedFilesAreUsedByTheNextConnectionOfBothSides() throws {
        let stage = try GatewayStage()
        let identity = try stage.authority.client("payments")
        let links = try stage.links(identity)
        defer { links.close() }
        #expect(links.waitUntilReady(soon()))

        // Another authority, whose files take the places of the first one's.
        let other = try TestAuthority()
        func replace(_ file: String, by new: String) throws {
            let bytes = try Data(contentsOf: URL(filePath: new))
            try bytes.write(to: URL(filePath: file))
        }
        let (client, node) = (try other.client("payments"), try other.identity(of: 1))
        let own = try stage.authority.identity(of: 1)
        try replace(own.certificateChainPath, by: node.certificateChainPath)
        #expect(throws: TransportSetupError.self) { try stage.gateways[0].reloadIdentity() }
        #expect(try links.call("hsm-0", [Order.echo, 1]) == .reply([Order.echo, 1]))
        try replace(own.privateKeyPath, by: node.privateKeyPath)
        try replace(identity.certificateChainPath, by: client.certificateChainPath)
        try replace(identity.privateKeyPath, by: client.privateKeyPath)
        try replace(stage.authority.certificatePath, by: other.certificatePath)
        try stage.gateways[0].reloadIdentity()
        links.rest()
        #expect(links.waitUntilReady(soon()))
        #expect(try links.call("hsm-0", [Order.echo, 2]) == .reply([Order.echo, 2]))
        // Whoever comes with the files of before is a stranger.
        let unknown = try TestAuthority()
        try withExtendedLifetime(unknown) {
            let stranger = try stage.links(try unknown.client("payments"))
            defer { stranger.close() }
            #expect(!stranger.waitUntilReady(soon(300)))
        }
    }

    @Test func manyThreadsPipelineOnOneConnection() throws {
        let stage = try GatewayStage()
        let links = try stage.links()
        defer { links.close() }
        #expect(links.waitUntilReady(soon()))
        let right = Atomic<Int>(0)
        DispatchQueue.concurrentPerform(iterations: 16) { thread in
            for number in 0..<100 {
                let request = [Order.echo, UInt8(thread), UInt8(number)]
                if (try? links.call("hsm-\(number % 2)", request)) == .reply(request) {
                    right.add(1, ordering: .relaxed)
                }
            }
        }
        #expect(right.load(ordering: .relaxed) == 1_600)
        #expect(stage.gateways[0].connectionCount == 1)
    }

    @Test func slowCallsDoNotHoldFastOnesUp() throws {
        let stage = try GatewayStage()
        let links = try stage.links()
        defer { links.close() }
        #expect(links.waitUntilReady(soon()))
        let slow = try links.begin(
            RouteName(parsing: "hsm-0"), [Order.hold], replyBytes: 16, deadline: soon(60_000))
        for number in 0..<50 {
            let request = [Order.echo, UInt8(number)]
            #expect(try links.call("hsm-1", request) == .reply(request))
        }
        #expect(!links.poll(slow))
        stage.services[0].release.signal()
        #expect(links.wait(for: [slow], until: soon()) == 0)
        #expect(links.take(slow) == .reply([Order.hold]))
    }

    @Test func theDirectoryComesWithTheLinkAndFollowsChanges() throws {
        let stage = try GatewayStage()
        let links = try stage.links()
        defer { links.close() }
        func keys() -> Int? { links.directory?.keys.count }
        func comes(_ count: Int) -> Bool {
            eventually {
                links.step()
                return keys() == count
            }
        }
        #expect(comes(3))
        let first = links.directoryVersion
        try stage.publish(keys: 10_000)
        #expect(comes(10_000))
        #expect(links.directoryVersion != first)
        #expect(try links.call("hsm-0", [Order.echo]) == .reply([Order.echo]))
    }

    @Test func eachApplicationIsAClientOfItsOwn() throws {
        let stage = try GatewayStage()
        let (one, other) = (try stage.links(), try stage.links(stage.authority.client("other")))
        defer {
            one.close()
            other.close()
        }
        let numbers = [try one.persist("hsm-0", [Order.whoAmI]), try other.persist("hsm-0", [Order.whoAmI])]
        #expect(numbers[0] != numbers[1])
        #expect(try one.persist("hsm-0", [Order.whoAmI]) == numbers[0])
        one.note(failovers: 5, from: RouteName(parsing: "hsm-0"))
        #expect(
            eventually {
                one.step()
                return stage.services[0].origins.withLock { notes in
                    notes.contains { $0.failovers == 5 && $0.origin.hasPrefix("client payments, process ") }
                }
            })
    }

    @Test func anotherNodeTakesOverUnderLoadWithoutALostCall() throws {
        let stage = try GatewayStage(nodes: 3)
        let links = try stage.links()
        defer { links.close() }
        #expect(links.waitUntilReady(soon()))
        let right = Atomic<Int>(0)
        let wrong = Atomic<Int>(0)
        let isOver = Atomic<Bool>(false)
        let doomed = Array(stage.gateways.prefix(2))
        let closer = Thread {
            func awaitCalls() {
                let before = right.load(ordering: .relaxed)
                _ = eventually { right.load(ordering: .relaxed) > before + 100 }
            }
            for gateway in doomed {
                awaitCalls()
                gateway.stop()
            }
            awaitCalls()
            isOver.store(true, ordering: .relaxed)
        }
        closer.start()
        DispatchQueue.concurrentPerform(iterations: 8) { thread in
            var number: UInt8 = 0
            while !isOver.load(ordering: .relaxed) {
                number &+= 1
                let request = [Order.echo, UInt8(thread), number]
                // A moment without any node is the router's business, which asks again.
                let answer = try? links.persist("hsm-\(number % 2)", request)
                if answer == .reply(request) {
                    right.add(1, ordering: .relaxed)
                } else {
                    wrong.add(1, ordering: .relaxed)
                }
            }
        }
        #expect(wrong.load(ordering: .relaxed) == 0)
        #expect(right.load(ordering: .relaxed) > 100)
    }

    @Test func aFrozenNodeIsPassedOver() throws {
        let stage = try GatewayStage(nodes: 1)
        // It takes connections, and does TLS, and then says nothing more.
        let mute = try MuteNode(stage.authority)
        let nodes = [mute.port, stage.gateways[0].port].compactMap { NodeAddress("127.0.0.1:\($0)") }
        let links = try NodeLinks(
            RemoteNodes(NodeLinkConfiguration(nodes: nodes, identity: stage.authority.client("payments"))))
        defer { links.close() }
        #expect(
            eventually {
                links.step()
                return mute.hasWelcomed && links.isReady
            })
        #expect(try links.persist("hsm-0", [Order.echo, 3]) == .reply([Order.echo, 3]))
    }

    @Test func aTokenHostThatGoesIsSaidSoAndOneThatComesBackIsUsed() throws {
        let stage = try GatewayStage()
        let links = try stage.links()
        defer { links.close() }
        #expect(links.waitUntilReady(soon()))
        #expect(try links.call("hsm-0", [Order.echo]) == .reply([Order.echo]))
        stage.servers[0].stop()
        #expect(
            links.finds("hsm-0", ready: false))
        #expect(try links.call("hsm-0", [Order.echo]) == .failed(.unreachable))
        #expect(try links.call("hsm-1", [Order.echo]) == .reply([Order.echo]))
        _ = stage.servers[0].waitUntilStopped(until: soon())
        let again = try RingServer(
            settings: RingServerSettings(path: stage.socket(0), workers: 2, incarnation: 9),
            service: stage.services[0])
        try again.start()
        again.announce(.serving)
        defer { again.stop() }
        #expect(eventually { (try? links.call("hsm-0", [Order.echo])) == .reply([Order.echo]) })
    }
}

/// Does TLS and the greeting as a node, then falls silent.
final class MuteNode: Sendable {
    let port: UInt16
    private let welcomed = Atomic<Bool>(false)
    var hasWelcomed: Bool { welcomed.load(ordering: .relaxed) }

    init(_ authority: TestAuthority) throws {
        let context = try TLSContext(
            identity: try authority.identity(of: 9),
            expected: CertificateName(clusterName: "test", node: NodeID(9)))
        let address = SystemCalls.numericAddresses(host: "127.0.0.1", port: 0)[0]
        let listener = try SystemCalls.listen(on: address, backlog: 8).get()
        port = SystemCalls.localPort(of: listener)
        Thread.detachNewThread { [self] in
            defer { Glibc.close(listener) }
            var streams: [SecureStream] = []
            let end = soon(20_000)
            while RingClock.now() < end {
                usleep(1_000)
                let options = GatewayDoor.socketOptions
                if case .success((let socket, _)) = SystemCalls.accept(from: listener, options: options),
                    let stream = try? SecureStream(socket: socket, context: context, role: .server)
                {
                    streams.append(stream)
                }
                for stream in streams where !hasWelcomed {
                    _ = try? stream.receive()
                    guard let frame = try? stream.next(), case .hello = frame else { continue }
                    let status = ApplicationHostStatus(endpoint: "hsm-0", isReady: true, outstanding: 0)
                    for frame in [ApplicationFrame.welcome(version: 1, node: 9), .status([status])] {
                        if let bytes = try? frame.encode() { try? stream.send(bytes) }
                    }
                    welcomed.store(true, ordering: .relaxed)
                }
            }
        }
    }
}
