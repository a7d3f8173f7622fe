// A node's gateway in the test's process, with token hosts that are threads: they echo, or do what the first
// byte of a request says.

import CertificateFixture
import ClusterModel
import DirectChannel
import Foundation
import Logging
import OperationWire
import RingLink
import Synchronization
import TransportSecurity

@testable import ApplicationGateway
@testable import ApplicationLink

/// What the first byte of a request asks for.
enum Order {
    static let echo: UInt8 = 0
    /// Sleeps for so many milliseconds (second byte times ten), then echoes.
    static let sleep: UInt8 = 1
    /// Replies with as many bytes as the next four say.
    static let produce: UInt8 = 2
    /// Replies with the number of the client.
    static let whoAmI: UInt8 = 3
    /// Waits for the service's `release`, then echoes.
    static let hold: UInt8 = 4
}

final class Tally: Sendable {
    let count = Atomic<Int>(0)
}

final class EchoService: RingService {
    let served = Tally()
    let release = DispatchSemaphore(value: 0)
    let sockets = Mutex<[ChannelSocket]>([])
    let channels = Mutex<[DirectChannel]>([])
    let handshakeNanoseconds: Atomic<Int64> = Atomic(ApplicationLinkLimits.handshakeNanoseconds)
    let origins = Mutex<[RingClientNotes]>([])
    let present = Atomic<Int>(0)
    func mayConnect(_ peer: RingPeer) -> Bool { true }
    func connectionLimit(of peer: RingPeer) -> Int { 1_024 }
    func connected(_ client: UInt64, _ peer: RingPeer, _ notes: RingClientNotes) {
        present.add(1, ordering: .relaxed)
        origins.withLock { $0.append(notes) }
    }
    func disconnected(_ client: UInt64) { present.subtract(1, ordering: .relaxed) }
    func makeWorker() -> any RingWorker { Worker(served, release) }

    func makeChannel(on socket: ChannelSocket, parameters: UnsafeRawBufferPointer, from peer: RingPeer)
        -> (any HostChannel)?
    {
        sockets.withLock { $0.append(socket) }
        let channel = DirectChannel(
            on: socket, parameters: parameters,
            handshakeNanoseconds: handshakeNanoseconds.load(ordering: .relaxed),
            frameNanoseconds: 3_000_000_000)
        if let channel { channels.withLock { $0.append(channel) } }
        return channel
    }

    private final class Worker: RingWorker {
        private let served: Tally
        private let release: DispatchSemaphore

        init(_ served: Tally, _ release: DispatchSemaphore) {
            self.served = served
            self.release = release
        }

        func serve(
            _ request: UnsafeRawBufferPointer, from client: UInt64, deadline: Int64, into reply: inout [UInt8]
        ) {
            served.count.add(1, ordering: .relaxed)
            switch request.first {
            case Order.sleep?:
                usleep(UInt32(request[1]) * 10_000)
                reply.append(contentsOf: request)
            case Order.hold? where request.count == 1:
                _ = release.wait(timeout: .now() + 60)
                reply.append(contentsOf: request)
            case Order.produce?:
                let count = request.loadUnaligned(fromByteOffset: 1, as: UInt32.self)
                reply = [UInt8](repeating: 7, count: Int(count))
            case Order.whoAmI?: reply = [UInt8(truncatingIfNeeded: client)]
            default: reply.append(contentsOf: request)
            }
        }
    }
}

/// The links between the gateways of a test, and the cluster's answer to a read.
final class TestPeers: Sendable {
    struct Member: GatewayCluster {
        let node: NodeID
        let peers: TestPeers

        func send(_ message: [UInt8], to other: NodeID) -> Bool {
            guard let gateway = peers.gateways.withLock({ $0[other] }) else { return false }
            if peers.silent.withLock({ $0.isDisjoint(with: [node, other]) }) {
                gateway.receive(message, from: node)
            }
            return true
        }

        func noteRevoked(_ certificate: CertificateID, from address: String) {}
        func noteUse(of certificate: CertificateID, expiresAt: Int64, from address: String, isNew: Bool) {}

        func synchronize(completion: @escaping @Sendable (DirectoryFreshness) -> Void) {
            completion(peers.onRead.withLock { $0 }(node) ? .confirmed : .unconfirmed)
        }
    }

    let gateways = Mutex<[NodeID: ApplicationGateway]>([:])
    let silent = Mutex<Set<NodeID>>([])
    let onRead = Mutex<@Sendable (NodeID) -> Bool>({ _ in true })

    func add(_ gateway: ApplicationGateway, as node: NodeID) {
        gateways.withLock { gateways in
            for (id, other) in gateways {
                other.linkChanged(node, isUp: true)
                gateway.linkChanged(id, isUp: true)
            }
            gateways[node] = gateway
        }
    }
}

/// Gateways of some nodes in front of the same two token hosts, and what applications need.
final class GatewayStage {
    let authority: TestAuthority
    let folder: String
    let peers = TestPeers()
    let services = [EchoService(), EchoService()]
    private(set) var servers: [RingServer] = []
    private(set) var gateways: [ApplicationGateway] = []
    private(set) var epoch: UInt64 = 1

    init(nodes: Int = 1, limits: GatewayLimits = GatewayLimits()) throws {
        authority = try TestAuthority()
        folder = "/tmp/hsmcluster-gateway-\(UInt32.random(in: 0 ... .max))"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        for (index, service) in services.enumerated() {
            let server = try RingServer(
                settings: RingServerSettings(
                    path: socket(index), workers: 4, incarnation: UInt64(index + 1)),
                service: service)
            try server.start()
            server.announce(.serving)
            servers.append(server)
        }
        try publish()
        for index in 0..<nodes { gateways.append(try gateway(UInt64(index + 1), limits: limits)) }
    }

    deinit {
        for gateway in gateways { gateway.stop() }
        for server in servers { server.stop() }
        try? FileManager.default.removeItem(atPath: folder)
    }

    func socket(_ index: Int) -> String { "\(folder)/h\(index)" }

    func gateway(
        _ node: UInt64, port: UInt16 = 0, limits: GatewayLimits = GatewayLimits(), run: String? = nil
    ) throws -> ApplicationGateway {
        var settings = GatewaySettings(
            host: "127.0.0.1", port: port, identity: try authority.identity(of: node), clusterName: "test",
            node: NodeID(node), runDirectory: run ?? folder)
        settings.limits = limits
        let made = try ApplicationGateway(settings: settings, logger: Logger(label: "gateway"))
        try made.start(in: TestPeers.Member(node: NodeID(node), peers: peers))
        peers.add(made, as: NodeID(node))
        return made
    }

    /// Publishes a directory with so many keys.
    func publish(keys: Int = 3, loginRequired: Bool = true, applied: UInt64 = 0, in run: String? = nil) throws
    {
        epoch = applied == 0 ? epoch + 1 : Directory.epoch(after: 0, applied: applied)
        let directory = Directory(
            epoch: epoch, clusterName: "test", tokenLabel: "test", tokenSerialNumber: "0123456789abcdef",
            loginRequired: loginRequired,
            endpoints: [0, 1].map { .init(name: "hsm-\($0)", service: .inService, socketPath: socket($0)) },
            mechanisms: [],
            keys: (1...keys).map { number in
                .init(
                    number: UInt64(number), objectClass: 4, keyType: 0x1F, label: "key \(number)",
                    identifier: [1], length: 32, flags: [.derive], replicas: [])
            })
        let path = (run ?? folder) + "/" + PulsePage.journalFileName
        try Data(try directory.encode()).write(to: URL(filePath: path), options: .atomic)
    }

    func links(
        _ identity: TransportIdentity? = nil, to some: [ApplicationGateway]? = nil
    ) throws -> NodeLinks {
        let nodes = (some ?? gateways).compactMap { NodeAddress("127.0.0.1:\($0.port)") }
        return try NodeLinks(
            RemoteNodes(
                NodeLinkConfiguration(nodes: nodes, identity: identity ?? authority.client("payments"))))
    }
}

/// So many milliseconds from now.
func soon(_ milliseconds: Int64 = 10_000) -> Int64 { RingClock.now() + milliseconds * 1_000_000 }

/// Looks again and again until something holds; false after ten seconds.
func eventually(_ condition: () -> Bool) -> Bool {
    let end = soon()
    while RingClock.now() < end {
        if condition() { return true }
        usleep(2_000)
    }
    return condition()
}

extension NodeLinks {
    /// Waits until a node is connected; false if `end` comes first.
    func waitUntilReady(_ end: Int64) -> Bool {
        while RingClock.now() < end {
            step()
            if isReady { return true }
            usleep(200)
        }
        return false
    }

    /// Waits until the path to a route is in this state.
    func finds(_ route: String, ready: Bool = true) -> Bool {
        eventually {
            step()
            return path(to: RouteName(parsing: route))?.isReady == ready
        }
    }

    /// One whole call.
    func call(_ endpoint: String, _ request: [UInt8], milliseconds: Int64 = 5_000) throws -> LinkAnswer {
        let end = soon(milliseconds)
        let call = try begin(RouteName(parsing: endpoint), request, replyBytes: 1 << 20, deadline: end)
        guard wait(for: [call], until: end) != nil else {
            abandon(call)
            return .lost
        }
        return take(call)
    }

    /// As `call`, repeated as the router would if no node is connected or the link is lost.
    func persist(_ endpoint: String, _ request: [UInt8]) throws -> LinkAnswer {
        let end = soon()
        while true {
            _ = waitUntilReady(end)
            do {
                let answer = try call(endpoint, request)
                if answer != .lost || RingClock.now() >= end { return answer }
            } catch {
                guard RingClock.now() < end else { throw error }
                usleep(1_000)
            }
        }
    }
}

/// The resident memory of this process, in KiB.
func residentKiB() -> Int {
    let text = (try? String(contentsOfFile: "/proc/self/statm", encoding: .utf8)) ?? ""
    let fields = text.split(separator: " ")
    return fields.count > 1 ? (Int(fields[1]) ?? 0) * 4 : 0
}

/// A TCP connection that says anything.
final class RawClient {
    let socket: Int32

    init(port: UInt16) throws {
        let address = SystemCalls.numericAddresses(host: "127.0.0.1", port: port)[0]
        socket = Glibc.socket(address.family, Int32(SOCK_STREAM.rawValue), 0)
        let outcome = address.bytes.withUnsafeBytes { bytes in
            bytes.withMemoryRebound(to: sockaddr.self) {
                connect(socket, $0.baseAddress, socklen_t(address.bytes.count))
            }
        }
        guard outcome == 0 else { throw CocoaError(.fileReadUnknown) }
    }

    deinit { close(socket) }

    func say(_ bytes: [UInt8]) { _ = send(socket, bytes, bytes.count, Int32(MSG_NOSIGNAL)) }

    /// True once the other side has closed.
    var isOver: Bool {
        var bytes = [UInt8](repeating: 0, count: 4_096)
        while true {
            let count = recv(socket, &bytes, bytes.count, Int32(MSG_DONTWAIT))
            if count == 0 { return true }
            if count < 0 { return errno != EAGAIN }
        }
    }
}
