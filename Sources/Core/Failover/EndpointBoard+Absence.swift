import ClusterModel
internal import Synchronization

// A master key result may be used unconfirmed only if every other HSM is absent. Load must never look like absence,
// and an HSM that hangs or is full must not stop the others. docs/design/results.md states the rules.

/// A wait for a second HSM that has ended without its result.
struct ConfirmationWait: Sendable {
    /// The routes that have not failed with a definite error.
    var routes: EndpointSet
    /// The routes that had the request and let it time out.
    var timedOut: EndpointSet
    var type: CallType
    var start: Instant
}

extension EndpointBoard {
    /// Makes the call wait for every HSM that is not absent.
    func awaitConfirmation(_ call: inout RoutedCall, at now: Instant) {
        guard call.unconfirmedSince == nil else { return }
        call.unconfirmedSince = now
        call.end(by: now + max(settings.deadline, RouterSettings.longestConfirmation))
    }

    /// A call that asks its HSMs in turn would fail on distant ones if both had to answer within one deadline.
    func allowLateConfirmation(_ call: inout RoutedCall, at now: Instant) {
        if now - call.begunAt >= settings.deadline / 4 { call.extend(to: now + settings.deadline) }
    }

    /// Whether an HSM that has not answered the call is only busy, for a call that does not wait to find out. Such
    /// calls leave a silent route alone for a while, so its last response can be that old.
    func hasBusyRoute(for call: RoutedCall, besides answered: EndpointSet, at now: Instant) -> Bool {
        let failed = call.unsuitable.reduce(answered.union(call.failed)) { $0.union(device(at: $1)) }
        let unanswered = call.eligible.intersection(EndpointSet(first: count)).subtracting(failed)
        return hasResponded(
            unanswered, after: now - .nanoseconds(RouterSettings.silenceNanoseconds) - settings.hedgeAfter)
    }

    /// Stops awaiting routes that are unreachable or keep failing, and those that any call has found absent.
    func excludeAbsent(_ call: inout RoutedCall, at now: Instant) {
        call.excluded = call.excluded.union(call.broken.subtracting(call.inFlight))
            .union(absent(among: able(call), for: call.type, at: now))
    }

    /// Whether an HSM that could confirm the call's result is merely busy or slow, given how the wait has ended.
    func isConfirmationOverdue(_ call: RoutedCall, after failure: CallFailure, at now: Instant) -> Bool {
        guard let since = call.unconfirmedSince, failure != .crashedHosts else { return false }
        var routes = able(call).subset { endpoints[$0].isInService }
        // Logging in again has not helped on these.
        if case .allFailed = failure { routes = routes.intersection(call.timedOut) }
        // If the first HSM has needed most of the time, the others may be only a little slower.
        let isConclusive = since - call.begunAt <= now - since
        let wait = ConfirmationWait(
            routes: routes, timedOut: isConclusive ? call.timedOut : EndpointSet(), type: call.type,
            start: call.begunAt)
        return !recordAbsence(after: wait, at: now)
    }

    /// Records what the wait has shown, and returns whether all of its routes are absent.
    func recordAbsence(after wait: ConfirmationWait, at now: Instant) -> Bool {
        // Responses in the first quarter may have been on their way when the HSM stopped.
        let quietSince = now - max(now - wait.start, settings.deadline) * 3 / 4
        var unresponsive = EndpointSet()
        for position in wait.routes.reduce(EndpointSet(), { $0.union(device(at: $1)) }) {
            let (presence, routes) = (cells[position].presence, device(at: position))
            if isSaturated(routes), !hasRejected(routes, after: wait.start) {
                presence.update(wait.type.forAllKeys) { $0.waited = 0 }
                // Its results may all come too late, and occasional errors between them must not add up.
                if !hasReturnedError(routes, of: wait.type, after: wait.start) {
                    presence.update(wait.type) { $0.endStreaks(settings) }
                }
            } else if wait.start <= quietSince, !routes.intersection(wait.timedOut).isEmpty,
                !hasResponded(routes, after: quietSince),
                // The request that timed out was then a repetition, which had less time.
                !hasReturnedError(routes.intersection(wait.routes), of: wait.type, after: quietSince)
            {
                unresponsive.insert(position)
                if wait.type.hasInvalidInput {
                    presence.invalidInputTimedOutAt.store(now.nanoseconds, ordering: .relaxed)
                } else {
                    presence.setUnresponsiveTime(now.nanoseconds, hasInvalidInput: false)
                }
            } else if wait.type.hasInvalidInput, hasResponded(routes, after: wait.start) {
                // The limit on waiting keeps valid calls working. Invalid input fails either way.
                presence.update(wait.type.forAllKeys) { $0.waited = 0 }
            } else {
                presence.update(wait.type.forAllKeys) { $0.addWait(from: wait.start, to: now) }
            }
        }
        skipFailingRoutes(after: wait, at: now)
        let others = wait.routes.subtracting(unresponsive)
        return absent(among: others, for: wait.type, at: now) == others
    }

    func absent(among routes: EndpointSet, for type: CallType, at now: Instant) -> EndpointSet {
        routes.subset {
            isUnresponsive($0, hasInvalidInput: type.hasInvalidInput, at: now)
                || hasGivenUp(type, on: $0, after: now.nanoseconds - settings.absenceNanoseconds)
        }
    }

    /// Any response of the HSM ends this. It also expires, except on a route that is not ready and so gets no probes.
    private func isUnresponsive(_ position: Int, hasInvalidInput: Bool, at now: Instant) -> Bool {
        if hasInvalidInput, !score(of: position).isReady, isSilentSinceInvalidInput(position) { return true }
        let time = cells[position].presence.unresponsiveTime(hasInvalidInput: hasInvalidInput)
        guard time != .min, !hasResponded(device(at: position), after: Instant(nanoseconds: time)) else {
            return false
        }
        return time > now.nanoseconds - settings.absenceNanoseconds || !score(of: position).isReady
    }

    private func isSilentSinceInvalidInput(_ position: Int) -> Bool {
        let time = cells[position].presence.invalidInputTimedOutAt.load(ordering: .relaxed)
        return time != .min && !hasResponded(device(at: position), after: Instant(nanoseconds: time))
    }

    /// A probe also times out behind a long queue, so it can only confirm or prolong what a call has found.
    func noteProbeTimeout(_ position: Int, at now: Instant) {
        for route in device(at: position) {
            for isInvalid in [false, true]
            where isUnresponsive(route, hasInvalidInput: isInvalid, at: now)
                || isInvalid && isSilentSinceInvalidInput(route)
            {
                cells[route].presence.setUnresponsiveTime(now.nanoseconds, hasInvalidInput: isInvalid)
            }
        }
    }

    /// Calls ask the HSM again.
    func endUnresponsiveness(of position: Int) {
        for route in device(at: position) {
            cells[route].presence.invalidInputTimedOutAt.store(.min, ordering: .relaxed)
            for isInvalid in [false, true] {
                cells[route].presence.setUnresponsiveTime(.min, hasInvalidInput: isInvalid)
            }
        }
    }

    func hasGivenUp(_ type: CallType, on position: Int, after time: Int64) -> Bool {
        let presence = cells[position].presence
        if presence.record(of: type)?.skippedAt ?? .min > time { return true }
        guard let record = presence.record(of: type.forAllKeys), record.waitedUntil > time,
            record.waited >= settings.deadlineNanoseconds * RouterSettings.refusedDeadlines
        else { return false }
        return !type.hasInvalidInput
            || !hasResponded(device(at: position), after: Instant(nanoseconds: record.waitedUntil))
    }

    private func hasResponded(_ routes: EndpointSet, after time: Instant) -> Bool {
        hasProgressed(routes, after: time) || hasRejected(routes, after: time)
    }

    private func hasRejected(_ routes: EndpointSet, after time: Instant) -> Bool {
        routes.contains { cells[$0].presence.rejectedAt.load(ordering: .relaxed) > time.nanoseconds }
    }

    func hasProgressed(_ routes: EndpointSet, after time: Instant) -> Bool {
        isSaturated(routes)
            || routes.contains { cells[$0].presence.progressedAt.load(ordering: .relaxed) > time.nanoseconds }
    }

    func isSaturated(_ routes: EndpointSet) -> Bool {
        routes.contains { cells[$0].presence.isSaturated.load(ordering: .relaxed) }
    }

    /// Whether a compared request is late only because its HSM is saturated. Ejecting the route, or sending a copy
    /// through another node, would multiply the load on an HSM that the call cannot do without.
    func isQueued(_ attempt: Attempt, of call: RoutedCall) -> Bool {
        call.insistsOnConfirmation && isSaturated(EndpointSet(attempt.endpoint))
    }

    /// Whether the attempt has waited long enough for the lack of a response to count as a timeout.
    func hasTimedOut(_ attempt: Attempt, at now: Instant) -> Bool {
        now - attempt.sentAt >= min(settings.hedgeAfter, settings.deadline / 2)
    }

    /// Records whether a route has failed the call with a definite error, or has only run out of time.
    func noteFailure(
        of attempt: Attempt, _ outcome: AttemptOutcome, in call: inout RoutedCall, at now: Instant
    ) {
        let error = RouteError(outcome, on: attempt.endpoint, sentAt: attempt.sentAt, receivedAt: now)
        if let error, error.kind != .device { return call.newErrors.append(error) }
        guard call.failed.contains(attempt.endpoint), let last = call.last, last.failureClass != .staleSession
        else { return }
        // Token hosts and relays report an expired request as a device error or a lost link.
        let hasExpired = call.deadline - now < RouterSettings.expiryMargin
        if outcome != .crashed, hasExpired || last.returnValue == nil, hasTimedOut(attempt, at: now) {
            call.timedOut.insert(attempt.endpoint)
        } else if !hasExpired {
            call.broken.insert(attempt.endpoint)
            if let error { call.newErrors.append(error) }
        }
    }
}
