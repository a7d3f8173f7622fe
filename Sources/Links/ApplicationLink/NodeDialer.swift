import ClusterModel
import TransportSecurity

// A link is either TLS to a configured node or the Unix socket of this machine's node. Only dialing differs.

/// How a link connects to its node and authenticates it.
enum NodeDialer: Sendable {
    case local(SocketAddress)
    case remote(NodeName, ClientIdentity)

    private static let options = SocketOptions(
        keepaliveIdleSeconds: 20, keepaliveIntervalSeconds: 5, keepaliveProbes: 3,
        userTimeoutMilliseconds: 10_000)

    /// For messages.
    var name: String { nodeName?.node.description ?? "the local node" }
    var isLocal: Bool { nodeName == nil }

    var nodeName: NodeName? {
        guard case .remote(let name, _) = self else { return nil }
        return name
    }

    /// Starts to connect. Successive attempts use the node's addresses in turn.
    func connect(attempt: Int) throws(LinkFailure) -> (socket: Int32, address: SocketAddress) {
        let address: SocketAddress
        switch self {
        case .local(let path): address = path
        case .remote(let name, _):
            let candidates = name.addresses
            name.refresh()
            guard !candidates.isEmpty else { throw .addressUnresolvable(host: name.node.host) }
            address = candidates[attempt % candidates.count]
        }
        return (try Self.connect(to: address), address)
    }

    /// Starts to connect a direct channel.
    func channel(to address: SocketAddress, key: PreSharedKey) throws(LinkFailure) -> SecureStream {
        guard case .remote(_, let identity) = self else { throw .certificateMissing }
        let engine = try TLSEngine(context: identity.channelContext(), key: key)
        return SecureStream(socket: try Self.connect(to: address), engine: engine)
    }

    private static func connect(to address: SocketAddress) throws(LinkFailure) -> Int32 {
        switch SystemCalls.beginConnect(to: address, options: Self.options) {
        case .success(let socket): return socket
        case .failure(let problem): throw .connectFailed(errno: problem.number)
        }
    }

    /// The node's name no longer resolves to this address.
    func hasMoved(from address: SocketAddress) -> Bool {
        nodeName?.addresses.contains { $0.bytes == address.bytes } == false
    }

    /// The stream owns the socket, also if this throws.
    func stream(on socket: Int32) throws(LinkFailure) -> SecureStream {
        guard case .remote(_, let identity) = self else { return SecureStream(unixSocket: socket) }
        return try SecureStream(socket: socket, context: identity.latestContext(), role: .client)
    }

    func authenticate(_ stream: SecureStream) throws(LinkFailure) {
        guard case .remote(_, let identity) = self else { return }
        guard case .node = try stream.peerName(in: identity.name.clusterName) else {
            throw .nodeIdentityMissing
        }
    }
}
