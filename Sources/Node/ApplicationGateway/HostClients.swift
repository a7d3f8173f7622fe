import ClusterModel
import OperationWire
import RingLink

// A token host keeps a login and session objects for each ring connection. The gateway therefore holds ring
// connections for each client, not for each network connection: a client finds its state again whether it connects
// directly, reconnects, or is relayed by another node.

/// One client's connections to this node's token hosts. Confined to the gateway's thread.
final class HostClient {
    let identity: GatewayClient
    /// That of the first connection or the latest login.
    private var origin: String
    private var logins: [String: RelayedLogin] = [:]
    private var rings: [String: StandingRing] = [:]
    private var failovers: [String: UInt64] = [:]
    /// The number of connections and peers through which it is attached.
    fileprivate var references = 0
    /// It has objects that cannot be recreated elsewhere.
    var isRetained = false

    fileprivate init(_ identity: GatewayClient, origin: String) {
        self.identity = identity
        self.origin = origin
    }

    /// The connection to a serving token host, and whether one is being set up.
    func ring(_ endpoint: String, _ directory: PublishedDirectory) -> (
        client: RingClient?, isConnecting: Bool
    ) {
        // Without users a token host admits everybody, and the client's own node may be configured differently.
        guard let path = directory.sockets[endpoint],
            directory.loginRequired || identity.privilege != .application
        else { return (nil, false) }
        var ring = rings[endpoint] ?? StandingRing(path: path)
        let client = ring.step()
        rings[endpoint] = ring
        if let client, client.isUnnoted {
            if identity.privilege == .node { client.noteOwnWork() }
            client.note(origin: origin)
            client.note(failovers: failovers[endpoint] ?? 0)
        }
        return (client?.health.state == .serving ? client : nil, ring.isConnecting)
    }

    /// Decides whether a call goes to the token host.
    /// - Parameter peer: The node that relayed it; nil if the client is connected to this one.
    func judge(
        _ call: HostCall, from peer: NodeID?, origin: String, _ directory: PublishedDirectory
    ) -> RelayedLogin.Verdict {
        let endpoint = call.route.endpoint
        let isNode = identity.privilege == .node
        let isTrusted = peer == nil || !directory.loginRequired || logins[endpoint]?.trusts(peer) == true
        // A token host rejects what cannot be decoded.
        guard isNode || !isTrusted || OperationRequest.changesLogin(call.request),
            directory.sockets[endpoint] != nil, var request = try? OperationRequest(decoding: call.request)
        else { return .send(nil) }
        defer { request.wipe() }
        if isNode {
            let rejection = OperationReply(
                number: request.number, returnValue: CKR.FUNCTION_NOT_SUPPORTED, origin: .tokenHost)
            return request.operation.isUsedByNodes ? .send(nil) : .reject(rejection)
        }
        if case .logIn = request.operation {
            // The audit log names the path of the login.
            self.origin = origin
            ring(endpoint, directory).client?.note(origin: origin)
        }
        return logins[endpoint, default: RelayedLogin()].judge(request, from: peer)
    }

    func confirm(_ change: RelayedLogin.Change, on endpoint: String, from peer: NodeID?) {
        logins[endpoint]?.confirm(change, from: peer)
    }

    func note(failovers count: UInt64, from endpoint: String, _ directory: PublishedDirectory) {
        guard directory.sockets[endpoint] != nil else { return }
        failovers[endpoint] = count
        ring(endpoint, directory).client?.note(failovers: count)
    }
}

/// All clients of this node's token hosts. Confined to the gateway's thread.
final class HostClients {
    private let limits: GatewayLimits
    private var clients: [GatewayClient: HostClient] = [:]
    /// Retained clients without a connection, oldest first.
    private var detached: [(client: HostClient, since: Int64)] = []

    init(limits: GatewayLimits) { self.limits = limits }

    func attach(_ identity: GatewayClient, origin: String) -> HostClient {
        let client = clients[identity] ?? HostClient(identity, origin: origin)
        clients[identity] = client
        client.references += 1
        if client.isRetained { detached.removeAll { $0.client === client } }
        return client
    }

    /// - Parameter isFinal: The client has ended, rather than lost its connection.
    func detach(_ client: HostClient, isFinal: Bool) {
        client.references -= 1
        if isFinal { client.isRetained = false }
        guard client.references == 0 else { return }
        if client.isRetained {
            detached.append((client, RingClock.now()))
        } else {
            clients[client.identity] = nil
        }
    }

    func expire(at now: Int64) {
        while let oldest = detached.first,
            detached.count > limits.retainedClients || now - oldest.since > limits.idleNanoseconds
        {
            clients[detached.removeFirst().client.identity] = nil
        }
    }
}
