import ApplicationGateway
import ApplicationLink
import ClusterConfiguration
import ClusterModel
import ClusterTransport
import Dispatch
import NodeCore
import OperationWire
import Synchronization
import TransportSecurity

// The gateway knows nothing of consensus or of the peer transport, so that it can be tested without them.

/// Gives the gateway access to the peer links and to linearizable reads.
final class GatewayBridge: GatewayCluster {
    private let transport: ClusterTransport
    private let loop: NodeLoop
    private let publisher: DirectoryPublisher
    private let certificates: CertificateUseStore
    private let overdueReads = Atomic(0)

    /// Long enough for an election, and shorter than the default deadline of an application's call.
    private static let readMilliseconds = 1_700
    private static let pollMilliseconds = 2

    init(
        transport: ClusterTransport, loop: NodeLoop, publisher: DirectoryPublisher,
        certificates: CertificateUseStore
    ) {
        self.certificates = certificates
        self.transport = transport
        self.loop = loop
        self.publisher = publisher
    }

    func send(_ message: [UInt8], to node: NodeID) -> Bool {
        transport.send(Frame(kind: RelayMessage.kind, payload: message), to: node)
    }

    /// Answers by the deadline. If a read is overdue or cannot succeed, it answers at once, so that an outage does not
    /// slow down every search. The overdue read stays pending, and its end shows that the outage is over.
    func synchronize(completion: @escaping @Sendable (DirectoryFreshness) -> Void) {
        let deadline = DispatchTime.now() + .milliseconds(Self.readMilliseconds)
        let fresh = Identifier128.fresh()
        loop.queue.async { [self] in
            guard overdueReads.load(ordering: .relaxed) == 0, !loop.lacksQuorum else {
                return completion(withoutConfirmation)
            }
            let isAnswered = Atomic(false)
            let finish: @Sendable (DirectoryFreshness) -> Void = { [self] freshness in
                guard isAnswered.exchange(true, ordering: .relaxed) else { return completion(freshness) }
                overdueReads.subtract(1, ordering: .relaxed)
            }
            _ = loop.ask(.confirmRead, fresh: fresh) { [self] reply in
                guard case .committed(let index) = reply else {
                    return loop.queue.async { finish(self.withoutConfirmation) }
                }
                loop.queue.async { self.publish(index, by: deadline, finish) }
            }
            loop.queue.asyncAfter(deadline: deadline) { [self] in
                guard !isAnswered.exchange(true, ordering: .relaxed) else { return }
                overdueReads.add(1, ordering: .relaxed)
                completion(withoutConfirmation)
            }
        }
    }

    /// Read on the node's queue.
    private var withoutConfirmation: DirectoryFreshness { loop.snapshot.isLagging ? .outdated : .unconfirmed }

    /// Without the port, so that the connections of one machine are aggregated.
    private static func host(of address: String) -> Substring {
        address[..<(address.lastIndex(of: ":") ?? address.endIndex)]
    }

    func noteUse(of certificate: CertificateID, expiresAt: Int64, from address: String, isNew: Bool) {
        let host = String(Self.host(of: address).filter { !"[]".contains($0) })
        certificates.record(certificate, expiresAt: expiresAt, from: host, isNew: isNew)
    }

    func noteRevoked(_ certificate: CertificateID, from address: String) {
        let host = Self.host(of: address)
        loop.audit.record(
            AuditEvent(
                .failedLogin, actor: AuditEvent.unknownActor, action: "application.login",
                subject: "revoked certificate (\(certificate))", outcome: "refused: unauthorized",
                source: "\(certificate.holder) at \(host)"))
    }

    private func publish(
        _ index: LogIndex, by deadline: DispatchTime,
        _ completion: @escaping @Sendable (DirectoryFreshness) -> Void
    ) {
        let node = loop.snapshot
        if node.appliedIndex >= index {
            return publisher.publish(current: node) { completion($0 ? .confirmed : .outdated) }
        }
        guard DispatchTime.now() < deadline, node.health == .healthy else { return completion(.outdated) }
        loop.queue.asyncAfter(deadline: .now() + .milliseconds(Self.pollMilliseconds)) {
            self.publish(index, by: deadline, completion)
        }
    }
}

extension GatewaySettings {
    init(_ configuration: NodeConfiguration) {
        let listener = configuration.isWitness ? nil : configuration.applicationListener
        self.init(
            host: listener?.host, port: UInt16(clamping: listener?.port ?? 0),
            identity: configuration.identity,
            clusterName: configuration.cluster, node: configuration.node,
            runDirectory: configuration.stateDirectory + "/run")
        limits.connections = configuration.applicationConnections ?? limits.connections
        limits.connectionsOfClient = configuration.connectionsPerClient ?? limits.connectionsOfClient
    }
}
