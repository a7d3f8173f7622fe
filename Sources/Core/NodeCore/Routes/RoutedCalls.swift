import ClusterModel

// The state of control-plane calls on their way to an endpoint. `Failover.Router` is not used here: it is shared mutable
// state, whereas a `Node` is a value that is copied for status reports and replayed by the simulator.

/// The calls in progress, and the routes that failed recently.
struct RoutedCalls: Sendable {
    /// Who receives the result.
    enum Caller: Sendable {
        /// The leader's key operations; `LeaderWork.errands` says which.
        case leader
        case service(ClientRequestID)
        case peer(NodeID, incarnation: UInt64, sequence: UInt64)
    }

    /// Which routes a call may take.
    enum Scope: Hashable, Sendable {
        case any
        /// No route that needs two relays.
        case direct
        /// The token host of this node only.
        case node(NodeID)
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
    var failedAt: [EndpointName: [NodeID: Instant]] = [:]
    var received: [NodeID: ReplayWindow] = [:]

    /// The shortest untried route that has not failed since `horizon`, otherwise the one that failed longest ago.
    func choose(from routes: [Route], for call: Call, horizon: Instant) -> Route? {
        func lastFailure(_ route: Route) -> Instant {
            max(failedAt[call.endpoint]?[route.node] ?? horizon, horizon)
        }
        let allowed = routes.filter { route in
            guard !call.tried.contains(route.node) else { return false }
            switch call.scope {
            case .any: return true
            case .direct: return !route.isIndirect
            case .node(let node): return route.node == node && !route.isIndirect
            }
        }
        return allowed.min { lastFailure($0) < lastFailure($1) }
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

extension EndpointFailure {
    /// CKR_GENERAL_ERROR, FUNCTION_FAILED, DEVICE_ERROR, DEVICE_REMOVED, SESSION_CLOSED, SESSION_HANDLE_INVALID,
    /// TOKEN_NOT_PRESENT and USER_NOT_LOGGED_IN: what modules return when they lose their connection.
    private static let connectionErrors: Set<UInt64> = [0x05, 0x06, 0x30, 0x32, 0xB0, 0xB3, 0xE0, 0x101]
    private static let vendorDefined: UInt64 = 0x8000_0000

    /// Whether the same HSM might succeed through another node.
    var concernsRoute: Bool {
        switch kind {
        case .deadlineExceeded, .tokenHostLost, .moduleUnavailable, .tokenNotFound, .pinUnavailable,
            .credentialRejected, .busy, .notLoggedIn:
            true
        case .returnValue:
            returnValue.map { Self.connectionErrors.contains($0) || $0 >= Self.vendorDefined } ?? false
        default: false
        }
    }
}
