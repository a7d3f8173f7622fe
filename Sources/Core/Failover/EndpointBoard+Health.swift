import ClusterModel
internal import Synchronization

// What answers, failures and silence do to the endpoints: out, and back in. Being out never means being
// refused when nobody else is left (`Choice`), so that nothing here can make a cluster of slow endpoints an
// unavailable one.

extension EndpointBoard {
    func note(
        _ attempt: Attempt, _ outcome: AttemptOutcome, hasRetried: Bool, showsProgress: Bool = true,
        at now: Instant
    ) {
        let position = attempt.endpoint
        switch outcome {
        case .overloaded:
            cells[position].presence.noteProgress(at: now)
            // An overload explains the waits, but not the errors.
            for route in device(at: position) { cells[route].presence.updateAll { $0.waited = 0 } }
            change(position) { $0.wasBusy(position: attempt.position, at: now) }
        case .success:
            if showsProgress { cells[position].presence.noteProgress(at: now) }
            noteAnswer(attempt, isSuccess: true, at: now)
        case .unsuitable, .refused, .isolatedError:
            noteAnswer(attempt, isSuccess: false, at: now)
        case .notDelivered, .crashed:
            noteFailure(position, isGone: true, answers: false, at: now)
            // A connection attempt has timed out.
            if now.nanoseconds - attempt.sentAt.nanoseconds >= settings.hedgeNanoseconds {
                change(position) { $0.silentAt = now }
            }
        case .failure(let classification):
            switch classification.failureClass {
            case .capacity:
                // Without a return value, a queue on the way is full, which it also is if the HSM hangs.
                if classification.returnValue != nil {
                    cells[position].presence.rejectedAt.store(now.nanoseconds, ordering: .relaxed)
                }
                change(position) { $0.wasBusy(position: attempt.position, at: now) }
            case .badRequest:
                noteAnswer(attempt, isSuccess: false, at: now)
            case .credential:
                eject(position, .credential, at: now)
            case .gone, .ambiguous, .staleSession:
                guard classification.failureClass.makesSuspect(hasRetried: hasRetried) else { return }
                let isGone = classification.failureClass == .gone
                // A deadline that passed has no return value: that is silence, not an answer.
                let answers = classification.returnValue != nil
                noteFailure(position, isGone: isGone, answers: answers, at: now)
            }
        }
    }

    private func noteAnswer(_ attempt: Attempt, isSuccess: Bool, at now: Instant) {
        let position = attempt.endpoint
        let response = now.nanoseconds - attempt.sentAt.nanoseconds
        func record(in state: inout EndpointState) {
            state.answered(isSuccess, response: response, position: attempt.position, at: now)
            guard isSuccess else { return }
            // Faster calls are beyond every multiple of their usual time when the hedge time ends.
            let floor: Int64 = settings.hedgeNanoseconds / Int64(settings.slownessFactor)
            state.callTimes.add(response, of: attempt.type, floor: floor)
            state.typicalTimes.add(response, of: attempt.type)
        }
        guard !isEjected(position) else {
            change(position, record)
            return cure(position, response: response, to: attempt.type, at: now)
        }
        let wantsComparison = sample(position) { state in
            record(in: &state)
            return isSuccess && state.successes % Self.comparisonInterval == 0
        }
        guard wantsComparison == true else { return }
        let medians = medians(excluding: position, for: attempt.type)
        let reason = change(position) { state in
            state.comparison(
                for: attempt.type, medianResponse: medians.response, medianFailureRatio: medians.failureRatio,
                settings)
        }
        if let reason { eject(position, reason, at: now) }
    }

    private func noteFailure(_ position: Int, isGone: Bool, answers: Bool, at now: Instant) {
        let medians = medians(excluding: position)
        let reason = change(position) { state in
            state.failed(isGone: isGone, answers: answers, at: now, settings)
                ?? state.comparison(
                    for: CallType(), medianResponse: nil, medianFailureRatio: medians.failureRatio, settings)
        }
        if let reason { eject(position, reason, at: now) }
    }

    /// An attempt that is late is held against its endpoint, once.
    func holdAgainst(_ call: inout RoutedCall, at now: Instant) {
        for index in 0..<call.inFlightCount {
            let attempt = call.attempt(at: index)
            if hasTimedOut(attempt, at: now) { call.timedOut.insert(attempt.endpoint) }
            guard !attempt.isOverdue, !isQueued(attempt, of: call), !isOverloaded(attempt.endpoint, at: now),
                now.nanoseconds - attempt.sentAt.nanoseconds >= patience(for: attempt, of: call)
            else { continue }
            call.markOverdue(at: index)
            let reason = change(attempt.endpoint) { state in
                state.isOverdue(sentAt: attempt.sentAt, position: attempt.position, at: now)
            }
            guard let reason else { continue }
            eject(attempt.endpoint, reason, at: now)
            suspectNode(of: attempt, at: now)
        }
    }

    func eject(_ position: Int, _ reason: EjectionReason, at now: Instant) {
        change(position) { state in
            switch state.standing(at: now) {
            case .available: state.eject(reason, at: now, settings)
            case .halfOpen: state.probeFailed(at: now, settings)
            case .ejected: break
            }
        }
    }

    /// An answer from an endpoint that is out brings it back in, once its time is over; one that is still as
    /// slow as when it was ejected for that stays out.
    /// - Parameter type: Nil for a probe.
    func cure(_ position: Int, response: Int64, to type: CallType? = nil, at now: Instant) {
        let median = medians(excluding: position, for: type).response
        change(position) { state in
            guard case .halfOpen = state.standing(at: now) else { return }
            guard state.isCured(response: response, medianResponse: median, settings) else {
                return state.probeFailed(at: now, settings)
            }
            state.readmit(at: now)
        }
    }

    // MARK: In the background

    func dueProbe(at now: Instant) -> Int? {
        let isUrgent = wellCount < 2
        for position in 0..<count where isEjected(position) {
            let score = score(of: position)
            guard score.isInService, score.isReady, isUrgent || now.nanoseconds >= score.halfOpenAt else {
                continue
            }
            if change(position, { $0.takeProbe(at: now, isUrgent: isUrgent, settings) }) { return position }
        }
        return nil
    }

    /// The HSMs that any call may go to.
    private var wellCount: Int { deviceCount(healthy(among: EndpointSet(first: count))) }

    func healthy(among routes: EndpointSet) -> EndpointSet {
        routes.subset { $0 < count && score(of: $0).isWell }
    }

    func landProbe(_ position: Int, succeededIn response: Int64?, at now: Instant) {
        guard (0..<count).contains(position), isEjected(position) else { return }
        let isTimeout = change(position) { $0.noteProbe(isAnswered: response != nil, at: now, settings) }
        if let response {
            // This does not count as a response of the HSM, because a module may answer a probe by itself.
            endUnresponsiveness(of: position)
            cells[position].presence.updateAll { if !$0.isIsolated { $0.skippedAt = .min } }
            return cure(position, response: response, at: now)
        }
        if isTimeout { noteProbeTimeout(position, at: now) }
        change(position) { state in
            if case .halfOpen = state.standing(at: now) { state.probeFailed(at: now, settings) }
        }
    }

    /// Every so many successes an endpoint is compared with the others.
    private static var comparisonInterval: UInt64 { 8 }
}
