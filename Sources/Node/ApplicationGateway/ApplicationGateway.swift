import ApplicationLink
import ClusterModel
import Glibc
import Logging
import OperationWire
import RingLink
import Synchronization
import TransportSecurity

// The gateway carries calls that cannot use shared memory: from applications on other machines to this node's token
// hosts, and from any caller to other nodes' token hosts. One thread accepts connections and does the TLS handshakes,
// which unauthenticated peers can request. Another thread moves frames and never waits for a client.
// A busy application bypasses that thread on direct channels (`GatewayChannels`).

/// A node's gateway. The methods may be called from any thread.
package final class ApplicationGateway: Sendable {
    private let settings: GatewaySettings
    private let logger: Logger
    private let door: GatewayDoor
    private let mailbox = GatewayMailbox()
    private let running = Atomic<Int>(0)
    /// The port that it listens on; 0 for none.
    package let port: UInt16

    /// Opens the sockets; nobody is served before `start`.
    /// - Throws: what is wrong with a file or the address.
    package init(settings: GatewaySettings, logger: Logger) throws(TransportSetupError) {
        self.settings = settings
        self.logger = logger
        let context = try Self.context(settings)
        let channelContext: ChannelContext
        do throws(LinkFailure) { channelContext = try ChannelContext(role: .server) } catch {
            throw .refusedByOpenSSL(path: "TLS 1.3", reason: error.description)
        }
        var listener: Int32 = -1
        if let host = settings.host {
            let addresses = SystemCalls.addresses(host: host, port: settings.port, passive: true)
            guard let address = addresses.first else { throw .listenAddressUnresolvable(host: host) }
            listener = try Self.listen(on: address, named: "\(host):\(settings.port)")
        }
        port = SystemCalls.localPort(of: listener)
        let path = settings.runDirectory + "/" + PulsePage.gatewayFileName
        guard let address = SocketAddress(path: path) else {
            throw .listenFailed(address: path, errno: ENAMETOOLONG)
        }
        unlink(path)
        let local = try Self.listen(on: address, named: path)
        // The same mode as the token hosts' sockets.
        chmod(path, 0o660)
        door = GatewayDoor(settings, context, channelContext, listener, local: local, logger, mailbox)
    }

    private static let backlog: Int32 = 1_024

    private static func listen(on address: SocketAddress, named name: String) throws(TransportSetupError)
        -> Int32
    {
        try SystemCalls.listen(on: address, backlog: backlog)
            .mapError { TransportSetupError.listenFailed(address: name, errno: $0.number) }.get()
    }

    private static func context(_ settings: GatewaySettings) throws(TransportSetupError) -> TLSContext {
        try TLSContext(
            identity: settings.identity,
            expected: CertificateName(clusterName: settings.clusterName, node: settings.node))
    }

    /// Reads the identity's files anew. Later connections use them; those that stand stay.
    /// - Throws: what is wrong with the files; the earlier ones stay in use then.
    package func reloadIdentity() throws(TransportSetupError) { door.use(try Self.context(settings)) }

    /// Starts the threads. Once.
    /// - Throws: the errno of a thread that cannot be started.
    package func start(in cluster: any GatewayCluster) throws(TransportSetupError) {
        let descriptors = DescriptorSet()
        guard descriptors.watch(WatchedDescriptor(mailbox.pipe.descriptor)) else {
            throw .listenFailed(address: settings.runDirectory, errno: errno)
        }
        let serve: @Sendable () -> Void = { [self] in
            GatewayLoop(GatewayState(settings: settings, cluster: cluster), mailbox, descriptors, logger)
                .run()
        }
        for body in [door.run, serve] {
            running.add(1, ordering: .sequentiallyConsistent)
            let problem = DetachedThread.start { [self] in
                body()
                running.subtract(1, ordering: .sequentiallyConsistent)
            }
            guard problem == 0 else {
                running.subtract(1, ordering: .sequentiallyConsistent)
                throw .listenFailed(address: settings.runDirectory, errno: problem)
            }
        }
    }

    /// Directs new calls to other nodes, and waits while multi-part operations continue here. One that is too long to
    /// be replayed would fail when the gateway stops.
    package func drain() {
        mailbox.post(.drain)
        let limits = settings.limits
        let end = RingClock.now() + limits.drainNanoseconds
        while running.load(ordering: .relaxed) > 0, RingClock.now() < end,
            RingClock.now() - limits.drainIdleNanoseconds < mailbox.streamStepAt.load(ordering: .relaxed)
        {
            usleep(10_000)
        }
    }

    /// Closes the port and all connections; waits for the threads, a second at most.
    package func stop() {
        door.stop()
        mailbox.post(.stop)
        let end = RingClock.now() + 1_000_000_000
        while running.load(ordering: .sequentiallyConsistent) > 0, RingClock.now() < end { usleep(1_000) }
    }

    /// How many applications are connected.
    package var connectionCount: Int { mailbox.connectionCount.load(ordering: .relaxed) }

    /// The node has published a new directory.
    package func directoryChanged() { mailbox.post(.directoryChanged) }

    /// Rejects these certificates from now on, and closes the connections that use them.
    package func update(revoked: Set<CertificateID>) {
        mailbox.pendingRevocations.add(1, ordering: .sequentiallyConsistent)
        mailbox.post(.revoked(revoked))
    }

    /// No further request is served for a certificate that was passed to `update(revoked:)`.
    package var hasEnforcedRevocations: Bool {
        mailbox.pendingRevocations.load(ordering: .sequentiallyConsistent) == 0
    }

    /// Stops reporting this node's routes to these endpoints as ready, whatever their health pages say.
    package func update(unusableEndpoints: [EndpointName]) {
        mailbox.post(.unusableEndpoints(Set(unusableEndpoints.map(\.rawValue))))
    }

    /// Tells all applications.
    package func update(_ condition: NodeCondition) { mailbox.post(.condition(condition)) }

    /// Closes the connections of applications and rejects later ones with this reason, until it is set to nil.
    /// - Parameter exceptLocal: Applications on this machine can still reach the token hosts of other nodes.
    package func rejectApplications(_ reason: String?, exceptLocal: Bool = false) {
        mailbox.post(.rejectApplications(reason: reason, exceptLocal: exceptLocal))
    }

    package func linkChanged(_ node: NodeID, isUp: Bool) { mailbox.post(.linkChanged(node, isUp: isUp)) }

    /// Takes an encoded `RelayMessage` from a member of the cluster.
    package func receive(_ message: [UInt8], from node: NodeID) {
        mailbox.post(.message(message, from: node))
    }

    /// The state of another node's token host; nil if that node is not connected.
    package func status(of route: RouteName) -> ApplicationHostStatus? {
        mailbox.routes.withLock { $0.first { $0.endpoint == route.description } }
    }

    /// Whether another node reports that the HSM at the end of this route is saturated.
    package func isSaturated(_ route: RouteName) -> Bool {
        mailbox.routes.withLock {
            $0.contains { SaturationEntry.route(in: $0.endpoint) == route.description }
        }
    }

    /// Sends a request of this node itself to another node's token host.
    package func call(_ route: RouteName, _ request: [UInt8], deadline: Int64) -> any PolledCall {
        let result = RelayedCall()
        let call = HostCall(
            number: 0, route: route, request: request, replyBytes: RingLimits.smallRequestBytes,
            startedAt: RingClock.now(), deadline: deadline)
        mailbox.post(.call(call, result))
        return result
    }
}

/// Wakes a thread out of its wait for descriptors.
final class WakePipe: Sendable {
    /// To wait for; -1 when there were no descriptors to be had.
    let descriptor: Int32
    private let other: Int32

    init() {
        var ends: [Int32] = [-1, -1]
        let made = pipe(&ends) == 0
        descriptor = made ? ends[0] : -1
        other = made ? ends[1] : -1
        for end in ends where end >= 0 {
            _ = fcntl(end, F_SETFD, FD_CLOEXEC)
            _ = fcntl(end, F_SETFL, O_NONBLOCK)
        }
    }

    deinit {
        close(descriptor)
        close(other)
    }

    func wake() {
        var byte: UInt8 = 1
        _ = write(other, &byte, 1)
    }

    /// Forgets the wake-ups that have come.
    func drain() {
        var bytes = [UInt8](repeating: 0, count: 64)
        while read(descriptor, &bytes, bytes.count) > 0 {}
    }
}

/// A connection whose client is authenticated.
// Sendable: the accepting thread hands it over and keeps no reference; after that one thread uses the stream.
struct AcceptedConnection: @unchecked Sendable {
    var stream: SecureStream
    var name: String
    var address: String
    var privilege = GatewayClient.Privilege.application
    var isLocal = false
    /// The account name of a local application.
    var account: String?
}
