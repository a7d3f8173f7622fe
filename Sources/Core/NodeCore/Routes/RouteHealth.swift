import ClusterModel
import Failover

// Ranks the routes to one endpoint with the data path's router: the shortest route that is not ejected wins.
// Copies of a node share the router, so only the node that is stepped may use it.

/// The router over the routes to one endpoint.
struct RouteHealth: Sendable {
    /// The first node of each route, shortest route first.
    let nodes: [NodeID]
    private let router: Router

    init(nodes: [NodeID], after former: RouteHealth?) {
        self.nodes = nodes
        router = Router(
            endpoints: nodes.enumerated().map { RouterEndpoint(name: "\($1)", priority: $0) },
            inheriting: former?.router)
    }

    /// The best of these routes. An ejected one is still the last resort.
    func choose(among allowed: [NodeID], at now: Instant) -> NodeID? {
        var eligible = EndpointSet()
        for (position, node) in nodes.enumerated() where allowed.contains(node) { eligible.insert(position) }
        var call = router.begin(eligible: eligible, at: now)
        defer { router.finish(&call, at: now) }
        guard case .send(let attempt, _) = router.next(&call, at: now) else { return nil }
        return nodes[attempt.endpoint]
    }

    /// Ejects or readmits a route. Durations are withheld: a slow key generation says nothing about the route.
    func note(_ node: NodeID, works: Bool, at now: Instant) {
        guard let position = nodes.firstIndex(of: node) else { return }
        router.observed(works ? .success : .notDelivered, on: position, sentAt: now, at: now)
    }

    /// An ejected route that is due for a probe. The only route needs none, since it is used anyway.
    func takeProbe(at now: Instant) -> NodeID? {
        guard nodes.count > 1, router.hasEjected else { return nil }
        return router.takeProbe(at: now).map { nodes[$0] }
    }
}

extension EndpointFailure {
    /// Whether the same HSM might succeed through another node.
    var concernsRoute: Bool {
        !isPolicyRefusal
            && FailureTable.standard.classify(self).map { $0.failureClass != .badRequest } ?? false
    }
}
