// Decides which routes can serve a call, for applications and nodes alike.

/// What a call needs of a route.
package struct RouteRequirements: Sendable {
    /// The routes that have all keys of the call or can create them, in service or not. Nil if it has no key.
    package var keyHolders: EndpointSet?
    /// Every replica of one of the keys is damaged.
    package var hasDamagedKey: Bool = false
    package var mechanism: UInt64?
    /// The caller's own restriction, as when a second HSM must confirm the first.
    package var allowed: EndpointSet
    /// False for a request that may also go to an HSM that is out of service.
    package var needsService: Bool
    /// The routes with an open stream, which may finish although its HSM is being drained.
    package var resumed: EndpointSet = EndpointSet()

    package init(
        keyHolders: EndpointSet? = nil, mechanism: UInt64? = nil, allowed: EndpointSet = .all,
        needsService: Bool = true
    ) {
        self.keyHolders = keyHolders
        self.mechanism = mechanism
        self.allowed = allowed
        self.needsService = needsService
    }
}

extension RouteTable {
    /// Never empty. The error tells an outage from a call that no HSM could serve.
    package func eligibleRoutes(for needs: RouteRequirements) throws(CallError) -> EndpointSet {
        let all: EndpointSet = EndpointSet(first: routes.count)
        let available: EndpointSet = needs.allowed.intersection(needs.needsService ? inService : all)
        let holders: EndpointSet = all.intersection(needs.keyHolders ?? all)
        let capable: EndpointSet = holders.intersection(needs.mechanism.map { routes(offering: $0) } ?? all)
        let eligible: EndpointSet = capable.intersection(available).union(needs.resumed)
        guard eligible.isEmpty else { return eligible }
        guard capable.isEmpty, !inService.isEmpty else { throw CallError(.noEndpoint) }
        guard holders.intersection(available).isEmpty else { throw CallError(.missingMechanism) }
        throw CallError(
            needs.hasDamagedKey ? .damagedKey : needs.keyHolders == nil ? .noEndpoint : .missingKey)
    }
}
