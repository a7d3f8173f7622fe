import ClusterModel

// The rules of a call: whom to ask next, when to send a copy elsewhere, and what an answer means for the call.

extension EndpointBoard {
    // MARK: Next

    func advance(_ call: inout RoutedCall, at now: Instant) -> CallStep {
        if case .fail(let failure) = call.pending { return .fail(failure) }
        if call.awaitsConfirmation { reviewErrors(of: &call) }
        if call.unconfirmedSince != nil { excludeAbsent(&call, at: now) }
        guard now < call.deadline else { return giveUpLate(&call, at: now) }
        if let end = call.patienceEnds, now >= end, !extendPatience(&call, at: now) {
            return giveUpConfirmation(&call, at: now)
        }
        if call.retry.isSequential { return nextInSequence(&call, at: now) }
        switch call.pending {
        case .retry(let position): return send(&call, to: position, reopening: false, at: now)
        case .reopen(let position): return send(&call, to: position, reopening: true, at: now)
        case .nothing, .fail: break
        }
        // After one crash, two requests at once could crash a third token host.
        if call.crashes.count == 0 || !call.isWaiting, let route = call.resumed.popFirst() {
            return send(&call, to: route, reopening: false, at: now)
        }
        guard call.isWaiting else { return afterNothing(&call, at: now) }
        if let step = abandonSurplus(&call, at: now) ?? widen(&call, at: now) { return step }
        if let end = stepsAreOnTime(call, at: now) { return wait(call, until: end.nanoseconds) }
        return replaceUnhealthy(&call, at: now) ?? whileWaiting(&call, at: now)
    }

    private func giveUpLate(_ call: inout RoutedCall, at now: Instant) -> CallStep {
        noteExpiry(of: call, at: now)
        letGo(&call, at: now)
        let isBusy = call.wasBusy && call.last == nil
        let failure: CallFailure = isBusy ? .busy : .deadlineExceeded(last: call.last)
        call.pending = .fail(failure)
        return .fail(failure)
    }

    func able(_ call: RoutedCall) -> EndpointSet {
        call.eligible.intersection(EndpointSet(first: count)).subtracting(
            call.unsuitable.union(call.excluded))
    }

    /// Nothing is under way: choose somebody, wait for room, begin another round, or give up.
    private func afterNothing(_ call: inout RoutedCall, at now: Instant) -> CallStep {
        guard now.nanoseconds >= call.roundStartsAt else { return wait(call, until: call.roundStartsAt) }
        let able = able(call)
        var candidates = avoiding(call.crashes.devices, among: able.subtracting(call.failed))
        if call.insistsOnConfirmation {
            candidates = avoiding(absent(among: candidates, for: call.type, at: now), among: candidates)
        }
        let age = now.nanoseconds - call.begunAt.nanoseconds
        guard let admitted = admitting(&call, among: candidates, at: now) else {
            call.wasBusy = true
            let pause: Int64 = max(age / 2, RouterSettings.admissionPauseNanoseconds)
            return wait(call, until: now.nanoseconds + pause)
        }
        for _ in 0..<Self.claimTries {
            switch preference(call, admitted, age, at: now) {
            case .endpoint(let position, _):
                guard let outstanding = claim(position, within: score(of: position).limit) else { continue }
                return begin(&call, on: position, outstanding, isHedge: false, at: now)
            case .busy(let until):
                call.wasBusy = true
                return wait(call, until: until)
            case .none:
                return anotherRound(&call, able, at: now)
            }
        }
        call.wasBusy = true
        return wait(call, until: now.nanoseconds + RouterSettings.roomPause.lowerBound)
    }

    /// Errors affect only the choice among the routes to an HSM. They end when it answers, so it must still get calls.
    func preference(
        _ call: RoutedCall, _ candidates: EndpointSet, _ age: Int64, at now: Instant
    ) -> Choice {
        let choice = bestRoute(call, candidates, age, at: now)
        guard case .endpoint(let route, _) = choice, record(of: call.type, on: route).hasErrors else {
            return choice
        }
        let alternatives = errorFree(device(at: route).intersection(candidates), for: call.type)
        let alternative = bestRoute(call, alternatives, age, at: now)
        guard case .endpoint(_, let isLastResort) = alternative else { return choice }
        // An ejected route is worth the delay only if the call cannot do without this HSM.
        return isLastResort && deviceCount(candidates.union(call.inFlight)) > call.width
            ? choice : alternative
    }

    private func bestRoute(
        _ call: RoutedCall, _ candidates: EndpointSet, _ age: Int64, at now: Instant
    ) -> Choice {
        let candidates = age >= settings.hedgeNanoseconds ? independent(candidates, of: call) : candidates
        let near = candidates.intersection(call.preferred)
        let nearest = near.isEmpty ? .none : choose(among: near, at: now.nanoseconds, turn: call.turn)
        if case .endpoint(_, isLastResort: false) = nearest { return nearest }
        let choice = choose(
            among: candidates, at: now.nanoseconds, turn: call.turn, spills: age >= settings.hedgeNanoseconds,
            isPressed: age >= RouterSettings.busyPatienceNanoseconds)
        // With everybody out, whoever has just made the object is a better guess than any other.
        if case .endpoint(_, isLastResort: true) = choice, case .endpoint = nearest { return nearest }
        return choice
    }

    /// All have failed. What has not happened anywhere may be tried again from the start, after a pause.
    private func anotherRound(
        _ call: inout RoutedCall, _ able: EndpointSet, at now: Instant
    ) -> CallStep {
        guard call.repeatable.intersection(able).isEmpty else {
            call.beginRound()
            return afterNothing(&call, at: now)
        }
        guard let last = call.last else {
            let failure: CallFailure =
                able.isEmpty && !call.unsuitable.isEmpty ? call.unsuitableFailure : .noEndpoint
            call.pending = .fail(failure)
            return .fail(failure)
        }
        // A credential that nobody accepts does not become better by waiting; a session or handle that nobody accepts
        // may, as long as somebody is still logging in after it lost its own.
        let mayChange =
            call.hasPassingFailure
            || last.failureClass == .staleSession && call.staleRounds < RouterSettings.staleRounds
        guard mayChange, call.hasRoundsLeft, call.unconfirmedSince == nil || !able.isEmpty else {
            call.pending = .fail(.allFailed(last: last))
            return .fail(.allFailed(last: last))
        }
        return pauseBeforeRound(&call, at: now)
    }

    func pauseBeforeRound(_ call: inout RoutedCall, at now: Instant) -> CallStep {
        let pause = RouterSettings.roundPauseNanoseconds << Int64(min(call.round, 2))
        call.beginRound()
        call.roundStartsAt = now.nanoseconds + pause
        return wait(call, until: call.roundStartsAt)
    }

    /// Sends a copy to a healthy route at once if a route in flight has been ejected or is no longer ready. A silent
    /// node would otherwise cost one hedge time for each request that it holds or relays.
    private func replaceUnhealthy(_ call: inout RoutedCall, at now: Instant) -> CallStep? {
        let awaited = healthy(among: call.inFlight)
        guard awaited != call.inFlight, deviceCount(awaited) < call.width, !call.isFull,
            call.crashes.count == 0,
            call.patience == 0
        else { return nil }
        let taken = awaited.reduce(call.inFlight.union(call.failed)) { $0.union(device(at: $1)) }
        let candidates = healthy(among: able(call).subtracting(taken))
            .subtracting(routesToSlowDevices(of: call, at: now))
        guard
            case .endpoint(let position, _) = choose(
                among: independent(candidates, of: call), at: now.nanoseconds, turn: call.turn),
            let outstanding = claim(position, within: score(of: position).limit)
        else { return nil }
        return begin(&call, on: position, outstanding, isHedge: true, at: now)
    }

    /// Something is under way: send a copy elsewhere when it is time.
    private func whileWaiting(_ call: inout RoutedCall, at now: Instant) -> CallStep {
        guard now.nanoseconds >= call.hedgeAt else { return wait(call, until: call.hedgeAt) }
        if let end = attemptsAreOnTime(call, at: now) {
            call.hedgeAt = end
            return wait(call, until: end)
        }
        holdAgainst(&call, at: now)
        let candidates = avoiding(call.crashes.devices, among: able(call).subtracting(call.failed))
            .subtracting(call.inFlight)
        if deviceCount(call.inFlight) >= call.width, call.inFlight.allSatisfy({ isOverloaded($0, at: now) }) {
            return postponeHedge(&call, at: now)
        }
        guard !candidates.isEmpty else {
            guard call.hasPassingFailure || !call.repeatable.isEmpty, call.hasRoundsLeft else {
                return wait(call, until: call.deadline.nanoseconds)
            }
            // What is in flight may never be answered, and a route that failed a moment ago may work by now.
            call.beginRound()
            return postponeHedge(&call, at: now)
        }
        // Where everybody is slow, copies only make it worse; unless whoever has the request shows no sign of
        // life.
        let isStuck = inFlightAreEjected(call) || call.needsSecondRoute(at: now)
        let choice = choose(
            among: independent(candidates.subtracting(routesToSlowDevices(of: call, at: now)), of: call),
            at: now.nanoseconds, turn: call.turn, spills: isStuck,
            maximumDelay: isStuck ? .max : settings.hedgeNanoseconds)
        guard case .endpoint(let position, let isLastResort) = choice,
            isStuck || !isLastResort && takeHedge(for: call, at: now)
        else {
            return postponeHedge(&call, at: now)
        }
        if call.isFull {
            let oldest = call.remove(at: 0)
            release(oldest.endpoint)
            return .abandon(oldest)
        }
        guard let outstanding = claim(position, within: score(of: position).limit) else {
            return postponeHedge(&call, at: now)
        }
        return begin(&call, on: position, outstanding, isHedge: true, at: now)
    }

    private func postponeHedge(_ call: inout RoutedCall, at now: Instant) -> CallStep {
        call.hedgeAt = now.nanoseconds + settings.hedgeNanoseconds / 4
        return wait(call, until: call.hedgeAt)
    }

    private func inFlightAreEjected(_ call: RoutedCall) -> Bool {
        for position in call.inFlight where !isEjected(position) { return false }
        return true
    }

    func begin(
        _ call: inout RoutedCall, on position: Int, _ outstanding: Int, isHedge: Bool, at now: Instant
    ) -> CallStep {
        let attempt = Attempt(endpoint: position, sentAt: now, position: outstanding, isHedge: isHedge)
        return .send(attempt, wakeAt: added(&call, attempt, at: now))
    }

    /// The repetition on the same endpoint, which needs no room: the call had its place there.
    private func send(
        _ call: inout RoutedCall, to position: Int, reopening: Bool, at now: Instant
    ) -> CallStep {
        call.pending = .nothing
        let outstanding = claim(position, within: .max) ?? 1
        let attempt = Attempt(endpoint: position, sentAt: now, position: outstanding, isHedge: false)
        let wakeAt = added(&call, attempt, at: now)
        return reopening ? .reopenAndSend(attempt, wakeAt: wakeAt) : .send(attempt, wakeAt: wakeAt)
    }

    /// Notes the attempt and says when to come back: at the hedge time, or earlier when the rest of the
    /// endpoints would otherwise not get their turn before the deadline.
    private func added(_ call: inout RoutedCall, _ attempt: Attempt, at now: Instant) -> Instant {
        call.add(attempt)
        call.resumed.remove(attempt.endpoint)
        let untried = deviceCount(able(call).subtracting(call.failed).subtracting(call.inFlight))
        let remaining = call.deadline.nanoseconds - now.nanoseconds
        let silence = max(settings.hedgeNanoseconds, call.patience)
        call.hedgeAt = now.nanoseconds + min(silence, remaining / Int64(untried + 1))
        return Instant(nanoseconds: min(call.hedgeAt, call.deadline.nanoseconds))
    }

    func wait(_ call: RoutedCall, until: Int64) -> CallStep {
        .wait(until: min(Instant(nanoseconds: until), call.deadline, call.patienceEnds ?? call.deadline))
    }

    // MARK: Answers

    func land(
        _ call: inout RoutedCall, _ endpoint: Int, _ outcome: AttemptOutcome, at now: Instant
    ) -> CallProgress {
        guard let attempt = call.remove(endpoint: endpoint) else { return .goOn }
        guard !call.retry.isSequential else {
            endInSequence(&call, on: endpoint, outcome)
            return outcome == .success ? .finished : .goOn
        }
        release(attempt.endpoint)
        var outcome: AttemptOutcome = outcome
        // Token hosts and relays report an expired request as a device error.
        if attempt.expiresAt < call.deadline, attempt.expiresAt - now < RouterSettings.expiryMargin,
            outcome.mayHaveLostObjects && outcome != .crashed || outcome == .isolatedError(CKR.DEVICE_ERROR)
        {
            outcome = .lost
        }
        let hasRetried = call.repeated.contains(attempt.endpoint)
        // A module may begin a multi-part operation without its HSM.
        let usedHSM: Bool = !call.type.isMultiPart || call.retry.isStream
        note(attempt, outcome, hasRetried: hasRetried, showsProgress: usedHSM, at: now)
        switch outcome {
        case .success:
            return .finished
        case .unsuitable, .refused:
            call.unsuitable.insert(attempt.endpoint)
        case .isolatedError where call.retry.isStream && call.repeated.isEmpty && !call.awaitsConfirmation:
            // A token host repeats other operations itself, but not a step. This route may be the only one.
            call.repeated.insert(attempt.endpoint)
            call.unsuitableFailure = .deviceError
            call.pending = .retry(attempt.endpoint)
        case .isolatedError(let value):
            call.unsuitable.insert(attempt.endpoint)
            if value == CKR.DEVICE_ERROR { call.unsuitableFailure = .deviceError }
        case .notDelivered, .crashed:
            call.failed.insert(attempt.endpoint)
            call.last = Classification(returnValue: nil, failureClass: .gone)
            call.hasPassingFailure = true
            if outcome == .crashed { noteCrash(&call, on: attempt.endpoint) }
        case .failure(let classification):
            follow(&call, attempt, classification, hasRetried: hasRetried)
        case .overloaded:
            let busy = Classification(returnValue: nil, failureClass: .capacity)
            follow(&call, attempt, busy, hasRetried: hasRetried)
        }
        noteFailure(of: attempt, outcome, in: &call, at: now)
        // What remains in flight is known to be stuck, so the next copy need not wait.
        if call.isWaiting, inFlightAreEjected(call) { call.hedgeAt = now.nanoseconds }
        return .goOn
    }

    func noteCrash(_ call: inout RoutedCall, on position: Int) {
        call.crashes.count += 1
        call.crashes.devices = call.crashes.devices.union(device(at: position))
        if call.crashes.isAtLimit { call.pending = .fail(.crashedHosts) }
    }

    private func follow(
        _ call: inout RoutedCall, _ attempt: Attempt, _ classification: Classification, hasRetried: Bool
    ) {
        let disposition = classification.disposition(for: .repeatable, hasRetried: hasRetried)
        switch classification.failureClass {
        case .gone, .ambiguous, .capacity: call.hasPassingFailure = true
        case .staleSession, .credential, .badRequest: break
        }
        if disposition == .backOff {
            call.wasBusy = true
            call.last = nil
            guard call.retry.isStream else { return }
            // A busy route may still take the replay, which ends its backoff, so it would be chosen again and again.
            call.busyRoutes.insert(attempt.endpoint)
            call.preferred = call.eligible.subtracting(call.busyRoutes)
            return
        }
        call.last = classification
        switch disposition {
        case .tryAnotherEndpoint, .backOff, .stopAndAlarm, .reconcile:
            // A rejected credential is the endpoint's own: another one has its own.
            call.failed.insert(attempt.endpoint)
        case .retryOnceHere where call.unconfirmedSince != nil:
            // `reviewErrors` decides on the repetition, so that the error is counted.
            call.failed.insert(attempt.endpoint)
        case .retryOnceHere, .reopenSession:
            call.repeated.insert(attempt.endpoint)
            // With another one under way there is nothing to gain from a second try here.
            // The exception is a session that was never set up: a route's first use always needs a login.
            let isStale = disposition == .reopenSession
            guard deviceCount(call.inFlight) < call.width || isStale else {
                return call.failed.insert(attempt.endpoint)
            }
            call.pending = isStale ? .reopen(attempt.endpoint) : .retry(attempt.endpoint)
        case .reject:
            call.pending = .fail(.rejected(classification))
        }
    }

    /// Lets go of all that is in flight.
    func letGo(_ call: inout RoutedCall, at now: Instant) {
        guard call.isWaiting, !call.retry.isSequential else { return }
        holdAgainst(&call, at: now)
        while call.inFlightCount > 0 { release(call.remove(at: 0).endpoint) }
    }

    private static var claimTries: Int { 8 }
}
