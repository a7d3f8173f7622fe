import ClusterModel
internal import Synchronization

// Which endpoint gets the next operation, for any number of threads. The rules are those of `EndpointBoard`, and so are
// the states.

/// Chooses the endpoint of every operation and learns from what came of it. Safe to use from any number of
/// threads.
package final class Router: Sendable {
    let board: EndpointBoard

    /// A router for these endpoints.
    /// - Parameters:
    ///   - endpoints: At most `RouterLimits.endpoints`; more are ignored.
    ///   - former: What it knows of endpoints of the same name is shared, so that calls of both
    ///     count the same.
    ///   - firstTurn: Another number for each process, so that not all begin at the same endpoint.
    package init(
        endpoints: [RouterEndpoint], settings: RouterSettings = RouterSettings(),
        inheriting former: Router? = nil, firstTurn: UInt64 = 0
    ) {
        let endpoints = Array(endpoints.prefix(RouterLimits.endpoints))
        let cells = endpoints.map { endpoint in
            guard let known = former?.board.cell(named: endpoint.name) else {
                return EndpointCell(endpoint)
            }
            known.change { $0.configure(concurrencyLimit: endpoint.concurrencyLimit) }
            return known
        }
        board = EndpointBoard(
            endpoints: endpoints, cells: cells, settings: settings,
            turns: former?.board.turns ?? Turns(first: firstTurn),
            overload: former?.board.overload ?? OverloadState())
    }

    /// The endpoints, in the order in which positions count.
    package var endpoints: [RouterEndpoint] { board.endpoints }

    /// How it behaves.
    package var settings: RouterSettings { board.settings }

    /// What is known of an endpoint; nil when there is none at this position.
    package func state(of position: Int) -> EndpointState? {
        board.cells.indices.contains(position) ? board.cells[position].change { $0 } : nil
    }

    /// Operations under way at an endpoint from this router and those that it inherited from.
    package func outstanding(at position: Int) -> Int {
        board.cells.indices.contains(position)
            ? board.cells[position].outstanding.load(ordering: .relaxed) : 0
    }

    /// Says what its host publishes of an endpoint.
    /// - Parameters:
    ///   - isReady: Whether it can be reached and serves, as far as anybody knows without asking it.
    ///   - outstanding: Operations that it carries out, whoever sent them; 0 when unknown.
    ///   - isComputing: Its operations are computed by the processors of this machine.
    ///   - distance: Of endpoints with the same priority, those with the lowest distance are used; below 65,536.
    package func setCondition(
        isReady: Bool, outstanding: Int, isComputing: Bool = false, distance: Int = 0, at position: Int
    ) {
        guard board.cells.indices.contains(position) else { return }
        let cell = board.cells[position]
        if cell.isReady.load(ordering: .relaxed) != isReady {
            cell.isReady.store(isReady, ordering: .relaxed)
        }
        if cell.elsewhere.load(ordering: .relaxed) != outstanding {
            cell.elsewhere.store(outstanding, ordering: .relaxed)
        }
        if cell.isComputing.load(ordering: .relaxed) != isComputing {
            cell.isComputing.store(isComputing, ordering: .relaxed)
        }
        if cell.distance.load(ordering: .relaxed) != distance {
            cell.distance.store(distance, ordering: .relaxed)
        }
    }

    /// Says whether its token host reports that the HSM works, but slowly.
    package func setSaturated(_ isSaturated: Bool, at position: Int) {
        guard board.cells.indices.contains(position) else { return }
        let presence = board.cells[position].presence
        guard presence.isSaturated.load(ordering: .relaxed) != isSaturated else { return }
        presence.isSaturated.store(isSaturated, ordering: .relaxed)
        if isSaturated { board.endUnresponsiveness(of: position) }
    }

    /// Whether that holds for one of these routes.
    package func isSaturated(_ routes: EndpointSet) -> Bool { board.isSaturated(routes) }

    /// Whether calls of this type have used up their wait for one of these routes, at any time.
    package func hasGivenUp(_ type: CallType, on routes: EndpointSet) -> Bool {
        routes.contains { board.hasGivenUp(type, on: $0, after: .min) }
    }

    /// The positions by condition and distance, best first, for requests that are not routed as calls.
    package func ranked(_ positions: EndpointSet) -> [Int] {
        positions.map { (board.cost(of: $0), $0) }.sorted { $0 < $1 }.map { $0.1 }
    }

    /// The positions that are tied for the first place in `ranked`.
    package func nearest(_ positions: EndpointSet) -> EndpointSet {
        let costs: [(cost: Int, position: Int)] = positions.map { (board.cost(of: $0), $0) }
        let lowest: Int? = costs.map { $0.cost }.min()
        return costs.reduce(EndpointSet()) { $1.cost == lowest ? $0.union(EndpointSet($1.position)) : $0 }
    }

    /// Those of the routes that are in service, ready and not ejected.
    package func healthy(among routes: EndpointSet) -> EndpointSet { board.healthy(among: routes) }

    /// Those of the routes whose token hosts serve, even if they have been ejected for being slow.
    package func ready(among routes: EndpointSet) -> EndpointSet {
        routes.subset { $0 < board.count && board.score(of: $0).isReady }
    }

    /// All routes to the HSM at this position.
    package func device(at position: Int) -> EndpointSet { board.device(at: position) }

    /// The number of different HSMs behind these routes.
    package func deviceCount(_ routes: EndpointSet) -> Int { board.deviceCount(routes) }

    /// Begins a call that has no lasting effect, so that a copy of it may go to another endpoint.
    /// - Parameters:
    ///   - eligible: Who can do it at all, such as those with a verified replica of the key.
    ///   - deadline: When it must have ended; nil for the time in the settings.
    ///   - rounds: How often it may begin again when all have failed; nil for the number in the settings.
    package func begin(
        eligible: EndpointSet = .all, deadline: Instant? = nil, rounds: Int? = nil, at now: Instant
    ) -> RoutedCall {
        // One damaged replica can lose a vote, which must not stop the keys that no other HSM has.
        let outvoted = board.distrusted(at: now).intersection(eligible)
        let distrusted = outvoted == eligible ? EndpointSet() : outvoted
        var call = RoutedCall(
            eligible: eligible.subtracting(distrusted),
            deadline: deadline ?? Instant(nanoseconds: now.nanoseconds + settings.deadlineNanoseconds),
            rounds: rounds ?? settings.rounds, turn: board.turns.present(at: now.nanoseconds), begunAt: now)
        call.distrusted = distrusted
        return call
    }

    /// What the call is to do now.
    package func next(_ call: inout RoutedCall, at now: Instant) -> CallStep {
        board.advance(&call, at: now)
    }

    /// Says how an attempt of the call ended.
    package func ended(
        _ call: inout RoutedCall, on endpoint: Int, _ outcome: AttemptOutcome, at now: Instant
    ) -> CallProgress {
        board.land(&call, endpoint, outcome, at: now)
    }

    /// Ends the call; what is still in flight is let go.
    package func finish(_ call: inout RoutedCall, at now: Instant) {
        board.letGo(&call, at: now)
    }

    /// Records that the HSM at this position has taken part in a comparison.
    package func confirmed(_ type: CallType, on position: Int) {
        for route in device(at: position) { board.cells[route].presence.clear(type) }
    }

    /// Whether one of these routes has completed a call since `time`, or is saturated.
    package func hasProgressed(_ routes: EndpointSet, after time: Instant) -> Bool {
        board.hasProgressed(routes, after: time)
    }

    /// True when an endpoint is out, so that `takeProbe` is worth a call.
    package var hasEjected: Bool { board.hasEjected }

    /// An endpoint that is to be probed now, in the background: half-open, and nobody else is at it. Say with
    /// `probed` what came of it.
    package func takeProbe(at now: Instant) -> Int? {
        board.dueProbe(at: now)
    }

    /// Says what came of a probe.
    /// - Parameter response: How long the good answer took, in nanoseconds; nil when there was none.
    package func probed(_ position: Int, succeededIn response: Int64?, at now: Instant) {
        board.landProbe(position, succeededIn: response, at: now)
    }

    /// Something was learned outside of a call, as by the control plane.
    /// - Parameter outcome: Failures count as after their repetition.
    package func observed(
        _ outcome: AttemptOutcome, on endpoint: Int, sentAt: Instant, at now: Instant
    ) {
        guard board.cells.indices.contains(endpoint) else { return }
        let attempt = Attempt(endpoint: endpoint, sentAt: sentAt, position: 1, isHedge: false)
        board.note(attempt, outcome, hasRetried: true, at: now)
    }
}
