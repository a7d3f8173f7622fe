import ApplicationLink
import ClusterModel
import Glibc
import Logging
import OperationWire
import RingLink
import Synchronization
import TransportSecurity

// Accepting, TLS, and the look at the certificate, on a thread of its own: strangers can cost it time and
// nobody else. Who does not finish in time, or stands behind too many others, is sent away.

/// The entrance of a gateway.
final class GatewayDoor: Sendable {
    private struct Stranger {
        var stream: SecureStream
        var address: String
        var until: Int64
        /// Nil once the connection is known not to be a direct channel.
        var hello: HelloReader?
    }

    private let settings: GatewaySettings
    /// For those who come next.
    private let context: Mutex<TLSContext>
    private let channelContext: ChannelContext
    /// -1 if no port is configured.
    private let listener: Int32
    private let localListener: Int32
    private let logger: Logger
    private let mailbox: GatewayMailbox
    private let pipe = WakePipe()
    private let mustStop = Atomic<Bool>(false)

    /// How often refusals are logged at most, in nanoseconds.
    private static let logNanoseconds: Int64 = 1_000_000_000
    private static let tickNanoseconds: Int64 = 500_000_000
    private static let acceptPauseMicroseconds: UInt32 = 50_000
    static let socketOptions = SocketOptions(
        keepaliveIdleSeconds: 20, keepaliveIntervalSeconds: 5, keepaliveProbes: 3,
        userTimeoutMilliseconds: 10_000)

    init(
        _ settings: GatewaySettings, _ context: TLSContext, _ channelContext: ChannelContext,
        _ listener: Int32, local: Int32, _ logger: Logger, _ mailbox: GatewayMailbox
    ) {
        self.settings = settings
        self.context = Mutex(context)
        self.listener = listener
        localListener = local
        self.logger = logger
        self.channelContext = channelContext
        self.mailbox = mailbox
    }

    func use(_ context: TLSContext) { self.context.withLock { $0 = context } }

    func stop() {
        mustStop.store(true, ordering: .sequentiallyConsistent)
        pipe.wake()
    }

    /// Serves until `stop`.
    @Sendable func run() {
        // Clients of a stopping node must be refused at once instead of waiting in the backlog.
        defer { for descriptor in [listener, localListener] where descriptor >= 0 { close(descriptor) } }
        var strangers: [Stranger] = []
        var loggedAt = Int64.min
        func refuse(_ address: String, _ failure: LinkFailure) {
            // Ports are scanned all day; one line a second says enough.
            let now = RingClock.now()
            guard loggedAt == .min || now - loggedAt >= Self.logNanoseconds else { return }
            loggedAt = now
            logger.notice(
                "rejected an application connection: \(failure)",
                metadata: ["address": "\(address)", "failure": "\(failure.name)"])
        }
        while !mustStop.load(ordering: .sequentiallyConsistent) {
            var watched = [pipe.descriptor, listener, localListener].map { WatchedDescriptor($0) }
            for one in strangers {
                watched.append(
                    WatchedDescriptor(one.stream.descriptor, forRoom: one.stream.unsentBytes > 0))
            }
            FinePoll.wait(&watched, nanoseconds: Self.tickNanoseconds)
            pipe.drain()
            let now = RingClock.now()
            var kept: [Stranger] = []
            for (index, var stranger) in strangers.enumerated() {
                do throws(LinkFailure) {
                    guard now < stranger.until else { throw .handshakeTimedOut }
                    if watched[3 + index].isReady, try goOn(&stranger) { continue }
                    kept.append(stranger)
                } catch { refuse(stranger.address, error) }
            }
            strangers = kept
            if watched[1].isReady { accept(into: &strangers, refuse) }
            if watched[2].isReady { acceptLocal() }
        }
    }

    private func acceptLocal() {
        guard
            case .success((let socket, _)) = SystemCalls.accept(
                from: localListener, options: Self.socketOptions)
        else {
            usleep(Self.acceptPauseMicroseconds)
            return
        }
        let stream = SecureStream(unixSocket: socket)
        guard let peer = RingPeer(socket: socket) else { return }
        mailbox.post(
            .accepted(
                AcceptedConnection(
                    stream: stream, name: "user \(peer.user) on node \(settings.node)", address: "local",
                    privilege: peer.user == geteuid() || peer.user == 0 ? .serviceUser : .application,
                    isLocal: true, account: peer.accountName)))
    }

    /// True when the listener has finished with the connection.
    private func goOn(_ stranger: inout Stranger) throws(LinkFailure) -> Bool {
        switch try stranger.hello?.peek() {
        case nil, .otherProtocol: stranger.hello = nil
        case .incomplete: return false
        case .rejected(let failure): throw failure
        // This is not worth logging: the application has paused, or a load balancer has chosen another node.
        case .unknownKey: return true
        case .verified(let key):
            // Only a verified hello uses the key up, because anyone on the network can read its identity.
            if let grant = mailbox.channelKeys.remove(key.identity) {
                mailbox.post(.attached(ChannelAttachment(stream: stranger.stream, grant: grant)))
            }
            return true
        }
        if try !stranger.stream.receive() { try stranger.stream.flush() }
        guard stranger.stream.isSecure else { return false }
        let name = try stranger.stream.peerName(in: settings.clusterName)
        let accepted = AcceptedConnection(stream: stranger.stream, name: "\(name)", address: stranger.address)
        mailbox.post(.accepted(accepted))
        return true
    }

    private func accept(into strangers: inout [Stranger], _ refuse: (String, LinkFailure) -> Void) {
        for _ in 0..<settings.limits.handshakes {
            switch SystemCalls.accept(from: listener, options: Self.socketOptions) {
            case .success((let socket, let address)):
                do throws(LinkFailure) {
                    let stream = try SecureStream(
                        socket: socket, context: context.withLock { $0 }, role: .server)
                    let verifier = try HelloVerifier(context: channelContext) { [mailbox] in
                        mailbox.channelKeys.key(for: $0, at: RingClock.now())
                    }
                    if strangers.count >= settings.limits.handshakes {
                        let oldest = strangers.removeFirst()
                        refuse(oldest.address, .tooManyUnauthenticated)
                    }
                    strangers.append(
                        Stranger(
                            stream: stream, address: address,
                            until: RingClock.now() + settings.limits.handshakeNanoseconds,
                            hello: HelloReader(socket: socket, verifier: verifier)))
                } catch { refuse(address, error) }
            case .failure(let problem):
                guard problem.number != EAGAIN, problem.number != EINTR else { return }
                refuse("-", .acceptFailed(errno: problem.number))
                // Out of descriptors, say: the listener stays readable.
                usleep(Self.acceptPauseMicroseconds)
                return
            }
        }
    }
}
