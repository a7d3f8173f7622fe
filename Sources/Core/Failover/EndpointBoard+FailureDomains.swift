import ClusterModel

// Routes share nodes and HSMs, so they do not fail independently. Silence does not show which part has failed.

extension EndpointBoard {
    /// The healthy candidates that share neither node nor HSM with a route that has failed this call or keeps it
    /// waiting. All candidates if there are none, or if that would pass over a better priority.
    func independent(_ candidates: EndpointSet, of call: RoutedCall) -> EndpointSet {
        var suspect = EndpointSet()
        for position in call.inFlight.union(call.failed) {
            suspect = suspect.union(endpoints[position].sameNode).union(endpoints[position].sameDevice)
        }
        guard !suspect.isEmpty else { return candidates }
        let healthy: [Int] = candidates.filter { score(of: $0).isWell }
        let best: Int? = healthy.map { endpoints[$0].rank }.min()
        var chosen = EndpointSet()
        for position in healthy where !suspect.contains(position) && endpoints[position].rank == best {
            chosen.insert(position)
        }
        return chosen.isEmpty ? candidates : chosen
    }

    /// The candidates other than `routes`, if one of them is healthy. A module that crashes on one node is likely to
    /// crash on the next, which would use up the request's last attempt.
    func avoiding(_ routes: EndpointSet, among candidates: EndpointSet) -> EndpointSet {
        guard !routes.isEmpty else { return candidates }
        let others = candidates.subtracting(routes)
        return others.contains(where: { score(of: $0).isWell }) ? others : candidates
    }

    /// After a route has fallen silent, the node's other routes must pass a probe, unless they have answered meanwhile.
    /// Otherwise a silent node would delay one call for each of its HSMs.
    func suspectNode(of attempt: Attempt, at now: Instant) {
        let siblings = endpoints[attempt.endpoint].sameNode
        let others: [Int] = EndpointSet(first: count).subtracting(siblings).filter { score(of: $0).isWell }
        let recently = attempt.sentAt.nanoseconds + settings.hedgeNanoseconds / 2
        for sibling in siblings where score(of: sibling).measuredAt < recently {
            // A mere suspicion must not send calls to a standby HSM.
            guard others.contains(where: { endpoints[$0].rank <= endpoints[sibling].rank }) else { continue }
            change(sibling) { $0.requireProbe(at: now) }
        }
    }

    /// The other routes to HSMs that already have the request and are not unusually late. A copy would only add to
    /// the load of such an HSM.
    func routesToSlowDevices(of call: RoutedCall, at now: Instant) -> EndpointSet {
        var routes = EndpointSet()
        for index in 0..<call.inFlightCount {
            let attempt = call.attempt(at: index)
            let score = score(of: attempt.endpoint)
            let waited = now.nanoseconds - attempt.sentAt.nanoseconds
            let isUsual = waited / Int64(settings.slownessFactor) < score.response
            guard score.isReady, isUsual && !call.needsSecondRoute(at: now) || isQueued(attempt, of: call)
            else { continue }
            routes = routes.union(endpoints[attempt.endpoint].sameDevice)
        }
        return routes
    }

    /// The number of different HSMs behind these routes.
    func deviceCount(_ routes: EndpointSet) -> Int {
        var counted = EndpointSet()
        var count = 0
        for position in routes where !counted.contains(position) {
            counted = counted.union(endpoints[position].sameDevice)
            count += 1
        }
        return count
    }
}
