import ClusterModel
internal import Synchronization

// Routing for calls that need answers from several HSMs.

extension EndpointBoard {
    /// All routes to the HSM at this position.
    func device(at position: Int) -> EndpointSet {
        endpoints[position].sameDevice.union(EndpointSet(position))
    }

    /// Sends the request to a further HSM at once, if the call needs more answers than it awaits.
    func widen(_ call: inout RoutedCall, at now: Instant) -> CallStep? {
        // The attempt in flight may be crashing a second token host.
        guard call.width > 1, call.crashes.count == 0, !call.isFull, deviceCount(call.inFlight) < call.width
        else {
            return nil
        }
        let candidates = call.inFlight.reduce(able(call).subtracting(call.failed)) {
            $0.subtracting(device(at: $1))
        }
        let age = now.nanoseconds - call.begunAt.nanoseconds
        let skipped =
            call.insistsOnConfirmation
            ? absent(among: candidates, for: call.type, at: now) : silent(among: candidates, at: now)
        let wanted: EndpointSet = preferringTimely(candidates.subtracting(skipped), for: call, at: now)
        guard case .endpoint(let position, _) = preference(call, wanted, age, at: now),
            let outstanding = claim(position, within: score(of: position).limit)
        else { return nil }
        return begin(&call, on: position, outstanding, isHedge: false, at: now)
    }

    /// Abandons an attempt whose answer the call no longer awaits.
    func abandonSurplus(_ call: inout RoutedCall, at now: Instant) -> CallStep? {
        let surplus = call.inFlight.intersection(call.excluded)
        guard let position = surplus.first(where: { _ in true }) else { return nil }
        holdAgainst(&call, at: now)
        release(position)
        return call.remove(endpoint: position).map { .abandon($0) }
    }

    /// Lets a call go on for `patience`, with the routes that are not known to be silent.
    func limit(_ call: inout RoutedCall, to patience: Duration, at now: Instant) {
        (call.patienceEnds, call.patienceStep, call.unconfirmedSince) = (now + patience, patience, nil)
        call.requiresConfirmation = false
        call.excluded = call.excluded.union(silent(among: able(call), at: now))
    }

    /// An HSM that completes other calls is only busy, so the call keeps its place in the queue.
    func extendPatience(_ call: inout RoutedCall, at now: Instant) -> Bool {
        guard hasProgressed(able(call).subtracting(call.failed), after: now - call.patienceStep) else {
            guard let end = stepsAreOnTime(call, at: now) else { return false }
            call.patienceEnds = end
            return true
        }
        call.patienceEnds = now + call.patienceStep
        return true
    }

    /// The call's patience has ended. For a while, later calls do not wait for optional answers on these routes.
    func giveUpConfirmation(_ call: inout RoutedCall, at now: Instant) -> CallStep {
        holdAgainst(&call, at: now)
        // An answer that is merely late must not exempt later calls from their check.
        if call.marksSilence {
            for position in able(call).subtracting(call.failed) { change(position) { $0.silentAt = now } }
        }
        return .fail(.deadlineExceeded(last: call.last))
    }

    private func silent(among routes: EndpointSet, at now: Instant) -> EndpointSet {
        let recently = now.nanoseconds - RouterSettings.silenceNanoseconds
        return routes.subset { cells[$0].silentAt.load(ordering: .relaxed) > recently }
    }

    /// The routes to HSMs that were outvoted recently.
    func distrusted(at now: Instant) -> EndpointSet {
        EndpointSet(first: count).subset {
            cells[$0].distrustedUntil.load(ordering: .relaxed) > now.nanoseconds
        }
    }

    func trust(_ routes: EndpointSet) {
        for position in routes { cells[position].distrustedUntil.store(.min, ordering: .relaxed) }
    }

    func distrust(_ routes: EndpointSet, at now: Instant) {
        for position in routes {
            cells[position].distrustedUntil.store(
                now.nanoseconds + RouterSettings.distrustNanoseconds, ordering: .relaxed)
        }
    }
}
