import ClusterModel

// The state of control-plane calls on their way to an endpoint.

/// The calls in progress, and the routes that failed recently.
struct RoutedCalls: Sendable {
    /// Who receives the result.
    enum Caller: Sendable {
        /// The leader's key operations; `LeaderWork.errands` says which.
        case leader
        case service(ClientRequestID)
        /// Nobody: the call tests an ejected route.
        case probe
        case peer(NodeID, incarnation: UInt64, sequence: UInt64)
    }

    /// Which routes a call may take.
    enum Scope: Hashable, Sendable {
        case any
        /// No route that needs two relays.
        case direct
        /// The token host of this node only.
        case node(NodeID)
        /// The route that begins at this node, direct or not.
        case firstHop(NodeID)
    }

    struct Call: Sendable {
        var caller: Caller
        var endpoint: EndpointName
        /// Every attempt must reach the same token.
        var serialNumber: String?
        var request: EndpointRequest
        var scope: Scope
        var deadline: Instant
        /// When a peer that waits for the result last had a sign of life.
        var reportedAt: Instant
        var tried: [NodeID] = []
        var attemptsInFlight = 0
        var failure: EndpointFailure?
    }

    /// One call on one route.
    struct Attempt: Sendable {
        var call: CallID
        var node: NodeID
        var heardAt: Instant
        /// When another route is tried as well, even if this node shows signs of life; nil once that has happened.
        var hedgeAt: Instant?
    }

    var calls: [CallID: Call] = [:]
    var attempts: [CallID: Attempt] = [:]
    var health: [EndpointName: RouteHealth] = [:]
    var received: [NodeID: ReplayWindow] = [:]

    /// The best route that the call may take and has not tried.
    mutating func choose(from routes: [Route], for call: Call, at now: Instant) -> Route? {
        let (nodes, former) = (routes.map(\.node), health[call.endpoint])
        if former?.nodes != nodes {
            health[call.endpoint] = nodes.isEmpty ? nil : RouteHealth(nodes: nodes, after: former)
        }
        let allowed = routes.filter { route in
            guard !call.tried.contains(route.node) else { return false }
            switch call.scope {
            case .any: return true
            case .firstHop(let node): return route.node == node
            case .direct: return !route.isIndirect
            case .node(let node): return route.node == node && !route.isIndirect
            }
        }
        let chosen = health[call.endpoint]?.choose(among: allowed.map(\.node), at: now)
        return allowed.first { $0.node == chosen }
    }
}

extension EndpointRequest {
    /// Only a node itself decides when its PIN is tried, and its vault gives peers nothing but wrapped keys.
    var isRelayable: Bool {
        switch self {
        case .vault(.package): true
        case .logIn, .forgetRejectedPIN, .vault: false
        default: true
        }
    }
}
