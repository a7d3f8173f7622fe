import ClusterModel
import OperationWire
internal import Synchronization

// A route is a token host: one HSM as reached by one node. The router chooses among routes rather than among HSMs,
// because either part can fail by itself. Applications and nodes build the same table from a directory.

/// What is known about a route without calling it.
package struct RouteCondition: Hashable, Sendable {
    /// The length of the path to a token host, shortest first.
    package enum Distance: Int, Hashable, Sendable {
        case sharedMemory, direct, relayed, directToOtherSite, relayedToOtherSite
        /// The token host's node is unhealthy, so its keys and permissions may be out of date.
        case lastResort

        /// A caller or a node without a site counts as near.
        package init(isRelayed: Bool, from site: String, to other: String) {
            if site.isEmpty || other.isEmpty || site == other {
                self = isRelayed ? .relayed : .direct
            } else {
                self = isRelayed ? .relayedToOtherSite : .directToOtherSite
            }
        }
    }

    /// The token host is reachable and serves.
    package var isReady: Bool
    /// Its operations in progress, from all clients; 0 if unknown.
    package var outstanding: Int
    /// Its operations are computed by this machine's processors.
    package var isComputing: Bool
    package var distance: Distance
    /// Its HSM has recently completed work for any client, but slowly. Nil keeps what is known.
    package var isSaturated: Bool?

    package init(
        isReady: Bool, outstanding: Int = 0, isComputing: Bool = false, distance: Distance = .sharedMemory,
        isSaturated: Bool? = false
    ) {
        self.isReady = isReady
        self.outstanding = outstanding
        self.isComputing = isComputing
        self.distance = distance
        self.isSaturated = isSaturated
    }
}

/// The routes of one directory and the router over them. Positions in `routes` are the router's positions.
package final class RouteTable: Sendable {
    package struct Route: Hashable, Sendable {
        package var name: RouteName
        /// The position in `Directory.endpoints`.
        package var endpoint: Int
        /// The node's site; empty if it has none.
        package var site: String
    }

    package let routes: [Route]
    package let router: Router
    /// The site of the directory's publisher; empty if it has none.
    package let site: String
    /// The routes that calls may use.
    package let inService: EndpointSet
    /// How the return values of each route are to be understood.
    package let failureTables: [FailureTable]
    private let byEndpoint: [EndpointSet]
    /// The routes to the HSMs that list each mechanism. Empty while no list is known.
    private let listing: [UInt64: EndpointSet]
    private let endpoints: [Directory.Endpoint]
    /// The mechanisms that appear in a capability record, so that other calls need no lookup.
    private let refusedMechanisms: Set<UInt64>
    let probes: RefusalProbes
    /// The directory reflects the log at least up to this index.
    private let logIndex: UInt64

    /// - Parameters:
    ///   - localNode: The node on this machine, if any.
    ///   - seed: Orders nodes at the same distance. Different seeds spread callers over the nodes.
    ///   - former: The table of the preceding directory, whose observations are kept.
    ///   - overrides: This machine's lines for the failure tables, by vendor. They take precedence.
    package init(
        _ directory: Directory, localNode: UInt64?, seed: UInt64, processors: Int, after former: RouteTable?,
        overrides: [String: String] = [:]
    ) {
        let routes: [Route] = Self.routes(of: directory, localNode: localNode, seed: seed)
        (self.routes, site) = (routes, directory.topology?.site ?? "")
        var byEndpoint = [EndpointSet](repeating: EndpointSet(), count: directory.endpoints.count)
        var inService = EndpointSet()
        var entries: [RouterEndpoint] = []
        for (position, route) in routes.enumerated() {
            let endpoint = directory.endpoints[route.endpoint]
            var entry = RouterEndpoint(
                name: route.name.description, weight: Int(clamping: endpoint.weight),
                priority: Int(clamping: endpoint.priority), isStandby: endpoint.service == .standby,
                concurrencyLimit: endpoint.concurrencyLimit == 0
                    ? RouterLimits.outstanding : Int(clamping: endpoint.concurrencyLimit),
                isInService: endpoint.service != .out)
            for (place, other) in routes.enumerated() where place != position {
                if other.endpoint == route.endpoint { entry.sameDevice.insert(place) }
                if other.name.node == route.name.node { entry.sameNode.insert(place) }
            }
            entries.append(entry)
            byEndpoint[route.endpoint].insert(position)
            if entry.isInService { inService.insert(position) }
        }
        self.byEndpoint = byEndpoint
        self.inService = inService
        let tables: [FailureTable] = directory.endpoints.map { entry in
            let table: FailureTable =
                (try? FailureTable(vendor: entry.failureVendor, overrides: entry.failureOverrides))
                ?? .standard
            return (try? table.overridden(by: overrides[entry.failureVendor] ?? "")) ?? table
        }
        failureTables = routes.map { tables[$0.endpoint] }
        var listing: [UInt64: EndpointSet] = [:]
        for offer in directory.offers where listing[offer.mechanism.type] == nil {
            listing[offer.mechanism.type] = offer.endpoints.reduce(EndpointSet()) {
                $0.union(byEndpoint[Int($1)])
            }
        }
        for mechanism in directory.mechanisms where listing[mechanism.type] == nil {
            listing[mechanism.type] = .all
        }
        for (endpoint, routes) in zip(directory.endpoints, byEndpoint) where endpoint.paddingGroup != 0 {
            let number: UInt64 = Self.routingNumber(ofPadding: endpoint.paddingGroup)
            if !listing.isEmpty { listing[number] = routes.union(listing[number] ?? EndpointSet()) }
        }
        self.listing = listing
        endpoints = directory.endpoints
        refusedMechanisms = Set(
            directory.endpoints.flatMap { $0.capabilities }.flatMap { $0.refusedUses }.map { $0.mechanism })
        probes = former?.probes ?? RefusalProbes()
        var settings = RouterSettings()
        settings.boundSilence(to: .milliseconds(Int64(directory.hedgeMilliseconds)))
        settings.deadline = .milliseconds(Int64(directory.deadlineMilliseconds))
        settings.processors = processors
        router = Router(
            endpoints: entries, settings: settings, inheriting: former?.router, firstTurn: seed >> 32)
        logIndex = directory.endpoints.reduce(Directory.applied(in: directory.epoch)) {
            max($0, $1.returnIndex)
        }
        guard let former else { return }
        // An operator decides when an HSM is used again. Calls in progress can still outvote it after it has left.
        let wereOut: [RouteName] = former.routes.indices.filter { !former.inService.contains($0) }
            .map { former.routes[$0].name }
        router.board.trust(
            EndpointSet(first: routes.count).subset {
                !inService.contains($0) || wereOut.contains(routes[$0].name)
            })
        // An idle caller has not seen the HSM out of service.
        for (endpoint, routes) in zip(directory.endpoints, byEndpoint)
        where endpoint.returnIndex > former.logIndex {
            router.board.trust(routes)
        }
    }

    /// Every endpoint's first route comes before any second one, so that the router's limit drops alternatives only.
    private static func routes(of directory: Directory, localNode: UInt64?, seed: UInt64) -> [Route] {
        // Rendezvous hashing: the callers of a lost node are spread evenly over the others.
        func order(_ node: RouteTopology.Node) -> UInt64 {
            var generator = SeededGenerator(seed: seed ^ (node.id &* 0xD6E8_FEB8_6659_FD93))
            return node.id == localNode ? 0 : generator.next()
        }
        let nodes: [RouteTopology.Node]? = directory.topology?.nodes.sorted { order($0) < order($1) }
        let choices: [[Route]] = directory.endpoints.enumerated().map { position, endpoint in
            guard let nodes else {
                let route = Route(name: RouteName(endpoint.name, on: nil), endpoint: position, site: "")
                return endpoint.socketPath.isEmpty ? [] : [route]
            }
            return nodes.filter { $0.endpoints.contains(endpoint.name) }.map {
                Route(name: RouteName(endpoint.name, on: $0.id), endpoint: position, site: $0.site)
            }
        }
        var routes: [Route] = []
        for rank in 0..<(nodes?.count ?? 1) {
            for choice in choices where rank < choice.count { routes.append(choice[rank]) }
        }
        return Array(routes.prefix(RouterLimits.endpoints))
    }

    /// The routes to the endpoint at this position of the directory.
    package func routes(to endpoint: UInt32) -> EndpointSet { byEndpoint[Int(endpoint)] }

    var endpointCount: Int { byEndpoint.count }

    /// The routes to the HSMs that list a mechanism. All routes if none does.
    package func routes(listing mechanism: UInt64) -> EndpointSet { listing[mechanism] ?? .all }

    /// The routes to the HSMs that may be asked for a mechanism.
    package func routes(offering mechanism: UInt64) -> EndpointSet {
        routes(listing: mechanism).union(routes(omitting: mechanism))
    }

    /// The routes to the HSMs that do not list a mechanism, but may still perform it.
    func routes(omitting mechanism: UInt64) -> EndpointSet {
        let others: EndpointSet = EndpointSet(first: routes.count).subtracting(
            listing[mechanism] ?? (listing.isEmpty ? .all : EndpointSet()))
        return others.isEmpty || MechanismTable.mayWorkUnlisted(mechanism) ? others : EndpointSet()
    }

    /// The same without the makes that have served their latest such call.
    func routes(lacking subject: RefusalProbes.Subject) -> EndpointSet {
        let omitting: EndpointSet = routes(omitting: subject.use.mechanism)
        guard !omitting.isEmpty else { return omitting }
        return routes(omitting, unlike: omitting.intersection(routes(toHSMs: probes.hsms(serving: subject))))
    }

    /// Whether the records or the mechanism lists predict that some HSM refuses a mechanism.
    package func hasRefusals(of mechanism: UInt64?) -> Bool {
        guard let mechanism else { return false }
        return !refusedMechanisms.isEmpty && refusedMechanisms.contains(mechanism)
            || !routes(omitting: mechanism).isEmpty
    }

    /// The routes to HSMs that have refused such a call in trials.
    /// - Parameter isFromMasterKey: Trials derive no keys. The entries of master keys of the same type then apply too,
    ///   and for an unusual size those of all sizes.
    func routes(refusing subject: RefusalProbes.Subject, isFromMasterKey: Bool) -> EndpointSet {
        guard let own: KeyVariant = subject.variant else { return EndpointSet() }
        func applies(_ variant: KeyVariant) -> Bool {
            variant == own
                || isFromMasterKey && !own.isMasterKey && variant.keyType == own.keyType
                    && (variant.isMasterKey
                        || own.kind?.descriptor.variants.contains { $0.size == own.size } != true)
        }
        return EndpointSet(first: routes.count).subset { route in
            endpoint(of: route).capabilities.contains { entry in
                applies(entry.variant) && entry.refusals.contains { $0.capability == .use(subject.use) }
            }
        }
    }

    /// The routes to the HSMs that are known not to create a session key with this operation. A mechanism list is not
    /// enough for that, because the HSM that omits the mechanism may be the only one that can use the key.
    /// - Parameter isCompared: The key is derived from a master key, so its calls would wait for every HSM.
    package func routes(ruledOutFor operation: Operation, _ variant: KeyVariant?, isCompared: Bool)
        -> EndpointSet
    {
        guard let use = operation.use else { return EndpointSet() }
        let subject: RefusalProbes.Subject = RefusalProbes.Subject(use: use, variant: variant)
        let lacking: EndpointSet = routes(omitting: use.mechanism)
            .intersection(routes(toHSMs: probes.hsms(refusing: subject)))
        guard isCompared else { return lacking }
        return lacking.union(routes(routes(refusing: subject, isFromMasterKey: true), stillRefusing: subject))
    }

    /// Records that an HSM has not created a session key again, because it does not know the operation's mechanism.
    package func noteMissing(_ operation: Operation, _ variant: KeyVariant?, on route: Int, at now: Instant) {
        guard let use = operation.use, routes(omitting: use.mechanism).contains(route) else { return }
        probes.noteMissing(
            RefusalProbes.Subject(use: use, variant: variant), on: endpoint(of: route).name, at: now)
    }

    func routes(_ refusing: EndpointSet, stillRefusing subject: RefusalProbes.Subject) -> EndpointSet {
        refusing.subtracting(routes(toHSMs: probes.hsms(serving: subject)))
    }

    /// Leaves out the refusing routes, unless no other is active.
    package func narrowing(_ eligible: EndpointSet, without refusing: EndpointSet) -> EndpointSet {
        let others: EndpointSet = eligible.subtracting(refusing)
        return active(among: others).isEmpty ? eligible : others
    }

    /// Those of the routes that are ready, in service and not on standby.
    package func active(among eligible: EndpointSet) -> EndpointSet {
        router.ready(among: eligible).subset { endpoints[routes[$0].endpoint].service == .inService }
    }

    /// The routes to the make of the oldest HSM among these, and whether that HSM imports keys.
    package func oldestMake(among eligible: EndpointSet) -> (routes: EndpointSet, importsKeys: Bool) {
        guard let oldest = eligible.min(by: { endpoint(of: $0).rank < endpoint(of: $1).rank }) else {
            return (eligible, true)
        }
        return (eligible.intersection(routes(withMakeOf: oldest)), endpoint(of: oldest).importsKeys)
    }

    /// The routes to the HSMs that are known to reveal the values of readable keys.
    package var revealingRoutes: EndpointSet {
        EndpointSet(first: routes.count).subset { endpoint(of: $0).revealsKeys }
    }

    package func endpoint(of route: Int) -> Directory.Endpoint { endpoints[routes[route].endpoint] }

    package func make(of route: Int) -> UInt64 { endpoints[routes[route].endpoint].make }

    /// The routes to all HSMs of this one's make. One that is known to differ from them is a make of its own.
    func routes(withMakeOf route: Int) -> EndpointSet {
        let usual: EndpointSet = EndpointSet(first: routes.count).subset {
            make(of: $0) == make(of: route)
                && !router.board.cells[$0].differsFromMake.load(ordering: .relaxed)
        }
        return usual.contains(route) ? usual : router.device(at: route)
    }

    /// Those of the routes whose make is not that of any route in `others`.
    func routes(_ routes: EndpointSet, unlike others: EndpointSet) -> EndpointSet {
        others.reduce(routes) { $0.subtracting(self.routes(withMakeOf: $1)) }
    }

    /// Records that HSMs have refused a call that the one on `route` has served. Trials do not find every policy.
    func noteDifference(of refusing: EndpointSet, from route: Int) {
        for other in refusing.subtracting(router.device(at: route)) where make(of: other) == make(of: route) {
            router.board.cells[other].differsFromMake.store(true, ordering: .relaxed)
        }
    }

    /// The routes between which a wrapped derived DES key can be compared. Nil if no two healthy HSMs would agree.
    package func routes(withEqualParityAmong eligible: EndpointSet) -> EndpointSet? {
        let groups: [EndpointSet] = ParityConvention.allCases.map { parity in
            eligible.subset { endpoints[routes[$0].endpoint].parity ?? parity == parity }
        }
        if groups.contains(eligible) { return eligible }
        return groups.first { router.deviceCount(router.healthy(among: $0)) > 1 }
    }

    package func routes(toHSMs names: [String]) -> EndpointSet {
        EndpointSet(first: routes.count).subset { names.contains(routes[$0].name.endpoint) }
    }

    /// The routes to a key's verified replicas.
    package func routes(to key: Directory.Key) -> EndpointSet {
        key.replicas.reduce(EndpointSet()) { $0.union(routes(to: $1.endpoint)) }
    }

    /// The CKA_ID of a key's verified replica at the end of a route.
    package func identifier(of key: Directory.Key, on route: Int) -> [UInt8]? {
        key.replicas.first { Int($0.endpoint) == routes[route].endpoint }?.identifier
    }

    package func reference(to key: Directory.Key, on route: Int) -> ObjectReference? {
        identifier(of: key, on: route).map { .clusterKey(objectClass: key.objectClass, identifier: $0) }
    }

    /// Passes every route's condition to the router. Equally long routes to one HSM are ranked rather than used in
    /// turn, because each token host needs its own login and its own copy of the caller's session objects.
    /// - Parameter preferred: These come before all others, whatever their distance, unless they are a last resort.
    package func update(preferring preferred: EndpointSet = .all, _ conditionOf: (Int) -> RouteCondition) {
        let healthyDistances: Int = RouteCondition.Distance.lastResort.rawValue
        for positions in byEndpoint {
            var ready = InlineArray<6, Int>(repeating: 0)
            for position in positions {
                let condition = conditionOf(position)
                let distance = condition.distance.rawValue
                let isAhead: Bool = preferred.contains(position) && condition.distance != .lastResort
                let tier: Int = isAhead ? distance : healthyDistances + distance
                router.setCondition(
                    isReady: condition.isReady, outstanding: condition.outstanding,
                    isComputing: condition.isComputing,
                    distance: tier * RouterLimits.endpoints + ready[distance], at: position)
                if let isSaturated = condition.isSaturated {
                    // The last report of a node that has fallen silent no longer holds.
                    router.setSaturated(isSaturated && condition.isReady, at: position)
                }
                if condition.isReady { ready[distance] += 1 }
            }
        }
    }
}
