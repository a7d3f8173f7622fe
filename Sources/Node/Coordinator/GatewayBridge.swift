import ApplicationGateway
import ClusterConfiguration
import ClusterModel
import ClusterTransport
import Dispatch
import NodeCore
import OperationWire
import TransportSecurity

// The gateway knows nothing of consensus or of the peer transport, so that it can be tested without them.

/// Gives the gateway access to the peer links and to linearizable reads.
struct GatewayBridge: GatewayCluster {
    let transport: ClusterTransport
    let loop: NodeLoop
    let publisher: DirectoryPublisher

    /// Long enough for an election, and shorter than the default deadline of an application's call.
    private static let readMilliseconds = 1_700
    private static let pollMilliseconds = 2

    func send(_ message: [UInt8], to node: NodeID) -> Bool {
        transport.send(Frame(kind: RelayMessage.kind, payload: message), to: node)
    }

    func synchronize(completion: @escaping @Sendable (Bool) -> Void) {
        let deadline = DispatchTime.now() + .milliseconds(Self.readMilliseconds)
        let fresh = Identifier128.fresh()
        loop.queue.async {
            // Otherwise every search would wait for an election that cannot succeed.
            guard !loop.lacksQuorum else { return completion(false) }
            let id = loop.ask(.confirmRead, fresh: fresh) { reply in
                guard case .committed(let index) = reply else { return completion(false) }
                loop.queue.async { publish(index, by: deadline, completion) }
            }
            loop.queue.asyncAfter(deadline: deadline) { loop.cancel(id) }
        }
    }

    func noteRevoked(_ certificate: CertificateID, from address: String) {
        // Without the port, so that repeated attempts are aggregated.
        let host = address[..<(address.lastIndex(of: ":") ?? address.endIndex)]
        loop.audit.record(
            AuditEvent(
                .failedLogin, actor: AuditEvent.unknownActor, action: "application.login",
                subject: "revoked certificate (\(certificate))", outcome: "refused: unauthorized",
                source: "\(certificate.holder) at \(host)"))
    }

    private func publish(
        _ index: LogIndex, by deadline: DispatchTime, _ completion: @escaping @Sendable (Bool) -> Void
    ) {
        let node = loop.snapshot
        if node.appliedIndex >= index { return publisher.publish(current: node, completion: completion) }
        guard DispatchTime.now() < deadline, node.health == .healthy else { return completion(false) }
        loop.queue.asyncAfter(deadline: .now() + .milliseconds(Self.pollMilliseconds)) {
            publish(index, by: deadline, completion)
        }
    }
}

extension GatewaySettings {
    init(_ configuration: NodeConfiguration) {
        let listener = configuration.applicationListener
        self.init(
            host: listener?.host, port: UInt16(clamping: listener?.port ?? 0),
            identity: configuration.identity,
            clusterName: configuration.cluster, node: configuration.node,
            runDirectory: configuration.stateDirectory + "/run")
        limits.connections = configuration.applicationConnections ?? limits.connections
        limits.connectionsOfClient = configuration.connectionsPerClient ?? limits.connectionsOfClient
    }
}
