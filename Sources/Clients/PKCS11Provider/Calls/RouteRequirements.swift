internal import CCryptoki
internal import Failover
internal import OperationWire

// Finds the routes that can serve a call. HSMs enter service while a call waits, so it may move to a newer directory.

/// What a call needs of a route, and the directory in which it looks for one.
struct RouteRequirements {
    private(set) var view: DirectoryView
    private let only: Int?
    private let sources: [KeySource]
    private let mechanism: FlatMechanism?
    private let excluded: EndpointSet
    /// The routes that the call has had in any directory. Each move adds one, which bounds the number of moves.
    private var offered = EndpointSet()

    init(
        view: DirectoryView, sources: [KeySource], mechanism: FlatMechanism?, only: Int?,
        excluded: EndpointSet
    ) {
        self.view = view
        self.sources = sources
        self.mechanism = mechanism
        self.only = only
        self.excluded = excluded
    }

    var allowsEveryRoute: Bool { only == nil && excluded.isEmpty }

    /// The routes for the next attempt; never empty.
    mutating func offer() throws(Refusal) -> EndpointSet {
        let routes = try routes(in: view)
        offered = offered.union(routes)
        return routes
    }

    /// Moves to `newer` if that has a further route for the call. Callers look up the resulting position in their own
    /// view, so both must list the same routes. They do when only the service state or the replicas have changed.
    mutating func advance(to newer: DirectoryView?) -> Bool {
        guard let newer, newer !== view, newer.table.routes == view.table.routes,
            let routes = try? routes(in: newer), !routes.subtracting(offered).isEmpty
        else { return false }
        view = newer
        return true
    }

    private func routes(in view: DirectoryView) throws(Refusal) -> EndpointSet {
        let wanted = only.map { EndpointSet($0) } ?? EndpointSet(first: view.routes.count)
        let available = wanted.intersection(view.usable).subtracting(excluded)
        let offering = mechanism.map { view.endpoints(for: $0) } ?? .all
        let holding = sources.reduce(available) { $0.intersection(view.able($1)) }
        let eligible = holding.intersection(offering)
        guard eligible.isEmpty else { return eligible }
        // An outage says nothing about the key or the mechanism.
        let unavailable = sources.reduce(wanted.subtracting(available).intersection(offering)) {
            $0.intersection(view.able($1, among: .all))
        }
        guard unavailable.isEmpty, !view.usable.isEmpty else { throw .device }
        guard holding.isEmpty else { throw Refusal(CKR_MECHANISM_INVALID) }
        for case .token(let number) in sources
        where view.key(number: number)?.flags.contains(.damaged) == true {
            throw Refusal(CKR_DEVICE_ERROR, "every replica of the key is damaged; see 'hsmcluster status'")
        }
        // A key without a replica, or a generated session key whose endpoint is gone.
        throw sources.isEmpty ? .device : .keyHandle
    }
}
