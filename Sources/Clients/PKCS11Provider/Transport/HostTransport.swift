package import ClusterModel
package import Failover
package import OperationWire

// The seam between the C functions and whatever carries their requests: shared-memory rings to the token
// hosts of this machine, a TLS connection to a node, or a fake in tests. Calls run on the application's
// threads. Only name lookups have threads of their own (`NodeName`).

/// A request that was sent and whose reply is awaited.
package protocol PendingReply: AnyObject, Sendable {}

/// What came of waiting.
package enum HostAnswer: Sendable {
    /// The bytes of an `OperationReply`.
    case reply([UInt8])
    /// The token host is gone; whether it did anything is unknown.
    case lost
    /// The node on the way has no way to the token host, or no room for the request: nothing has happened.
    case refused(isBusy: Bool)

    func delivery(of request: UInt64) -> Delivery {
        switch self {
        case .reply(let bytes): Delivery(bytes, number: request)
        case .lost: .lost
        case .refused(let isBusy): .notDelivered(isBusy: isBusy)
        }
    }
}

/// The token host cannot be reached or has no room, so that the request was not sent.
package struct HostUnreachable: Error, Hashable, Sendable {
    /// True when it can be reached, but has no room for the request.
    package var isBusy: Bool
    package init(isBusy: Bool = false) { self.isBusy = isBusy }
}

/// The way to one token host, for good: asked for once and kept.
package protocol HostRoute: AnyObject, Sendable {}

/// The way to the token hosts. Safe to use from any number of threads at once.
package protocol HostTransport: AnyObject, Sendable {
    /// The way to a token host; the same for the same route.
    func route(_ route: RouteTable.Route, to endpoint: Directory.Endpoint) -> any HostRoute
    /// How a host is. Goes on connecting where there is no connection, but never waits.
    func condition(of route: any HostRoute) -> RouteCondition
    /// Sends a request, connecting first where there is no connection.
    /// - Parameters:
    ///   - replyBytes: The most bytes of the reply that is expected.
    ///   - connectBy: When to give up connecting, so that a frozen host does not use up the caller's time.
    ///   - deadline: When nobody waits for the reply any more.
    func begin(
        _ request: [UInt8], over route: any HostRoute, replyBytes: Int, connectBy: Instant,
        deadline: Instant
    ) throws(HostUnreachable) -> any PendingReply
    /// Waits until one of several replies is there.
    /// - Returns: Its position and the answer; nil when the time is over.
    func wait(for pending: [any PendingReply], nanoseconds: Int64) -> (position: Int, answer: HostAnswer)?
    /// The answer if it is there already; nil otherwise.
    func poll(_ pending: any PendingReply) -> HostAnswer?
    /// The reply is no longer wanted.
    func abandon(_ pending: any PendingReply)
    /// Connects to further nodes, for their routes and directories. Never waits.
    func connectToAllNodes()
    /// Whether the request went over a link that is silent, while its route now works over another.
    func isBypassed(_ pending: any PendingReply, over route: any HostRoute) -> Bool
    /// Keeps the application's objects on a token host when the connection to it is lost.
    func retain(_ route: any HostRoute)
    /// Passes on, for people to read, how often the application has turned away from an endpoint so far.
    func note(failovers: UInt64, from route: any HostRoute)
    /// Closes all connections. Nothing is called afterwards.
    func close()
}

extension HostTransport {
    package func connectToAllNodes() {}
    package func isBypassed(_ pending: any PendingReply, over route: any HostRoute) -> Bool { false }
    package func retain(_ route: any HostRoute) {}

    /// Tells nobody.
    package func note(failovers: UInt64, from route: any HostRoute) {}
}
