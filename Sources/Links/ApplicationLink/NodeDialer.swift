import ClusterModel
import TransportSecurity

// A link is either TLS to a configured node or the Unix socket of this machine's node. Only dialing differs.

/// How a link connects to its node and authenticates it.
struct NodeDialer: Sendable {
    /// For messages.
    let name: String
    private let host: String
    private let candidates: [SocketAddress]
    /// Nil for the Unix socket of this machine's node.
    private let identity: ClientIdentity?

    private static let options = SocketOptions(
        keepaliveIdleSeconds: 20, keepaliveIntervalSeconds: 5, keepaliveProbes: 3,
        userTimeoutMilliseconds: 10_000)

    /// Resolves the node's name, which may block if it is not numeric.
    init(_ node: NodeAddress, _ identity: ClientIdentity) {
        let numeric = SystemCalls.numericAddresses(host: node.host, port: node.port)
        candidates =
            numeric.isEmpty
            ? SystemCalls.addresses(host: node.host, port: node.port, passive: false) : numeric
        name = node.description
        host = node.host
        self.identity = identity
    }

    init(local address: SocketAddress) {
        name = "the local node"
        host = ""
        candidates = [address]
        identity = nil
    }

    var isLocal: Bool { identity == nil }

    /// Starts to connect. Successive attempts use the node's addresses in turn.
    func connect(attempt: Int) throws(LinkFailure) -> Int32 {
        guard !candidates.isEmpty else { throw .addressUnresolvable(host: host) }
        switch SystemCalls.beginConnect(to: candidates[attempt % candidates.count], options: Self.options) {
        case .success(let socket): return socket
        case .failure(let problem): throw .connectFailed(errno: problem.number)
        }
    }

    /// The stream owns the socket, also if this throws.
    func stream(on socket: Int32) throws(LinkFailure) -> SecureStream {
        guard let identity else { return SecureStream(unixSocket: socket) }
        return try SecureStream(socket: socket, context: identity.latestContext(), role: .client)
    }

    func authenticate(_ stream: SecureStream) throws(LinkFailure) {
        guard let identity else { return }
        guard case .node = try stream.peerName(in: identity.name.clusterName) else {
            throw .nodeIdentityMissing
        }
    }
}
