import ClusterModel

// What is known of one endpoint: how fast it answers, how it fails, whether it may be used. A circuit breaker
// (closed, open, half-open: Nygard, "Release It!", 2007) joined with a load balancer's outlier detection. A
// small value with no clock and no lock: whoever holds one says what happened and when. The router keeps one
// for each endpoint.

/// Why an endpoint was ejected.
package enum EjectionReason: UInt8, Hashable, Sendable, CaseIterable {
    /// It answered with an error that says the device is gone, or could not be reached.
    case gone
    /// Several failures in a row.
    case failures
    /// It fails more often than the others.
    case failureRatio
    /// A call waited for the hedge time, and nobody else had an answer meanwhile.
    case stalled
    /// It answers much more slowly than the others.
    case slow
    /// It rejected its credential.
    case credential
}

/// Whether an endpoint may be used.
package enum EndpointStanding: Hashable, Sendable {
    /// As well as can be known.
    case available
    /// Nobody's first choice until `until`; then it is half-open.
    case ejected(EjectionReason, until: Instant)
    /// One probe decides: back in, or out for longer.
    case halfOpen(EjectionReason, since: Instant)
}

/// One endpoint's state, changed by what happens to calls.
package struct EndpointState: Hashable, Sendable {
    /// A typical time from sending a request to its answer, in nanoseconds (exponential average); 0 without a
    /// sample.
    package private(set) var responseNanoseconds: Int64 = 0
    /// A typical number of operations outstanding when one was sent, this one included, in 256ths.
    package private(set) var occupancy256: Int64 = 256
    /// When it last answered anything at all.
    package private(set) var answeredAt: Instant?
    /// The most operations outstanding: the configured limit, or less while it says that it is busy.
    package private(set) var limit: Int
    /// Until then it wants no new operations.
    package private(set) var busyUntil: Instant?
    /// How often it was ejected since it was last forgiven everything.
    package private(set) var ejections = 0
    /// How many calls it answered well.
    package private(set) var successes: UInt64 = 0
    /// How many of its failures counted against it.
    package private(set) var failures: UInt64 = 0

    /// When a call or a probe last waited for it in vain; nil if it has answered since.
    var silentAt: Instant?
    var callTimes: CallTimes = CallTimes()
    var typicalTimes: TypicalTimes = TypicalTimes()
    /// The successful calls that no hedge has used up.
    private var hedgeCredit: Int = 0
    private var configuredLimit: Int
    private var ejectedUntil: Instant?
    /// When it last gave a reason to be out.
    private var ejectedAt: Instant?
    /// When the ejection would end, had it not been probed before.
    private var probedEarlyUntil: Instant?
    private var reason = EjectionReason.gone
    private var probeAt: Instant?
    private var consecutiveFailures = 0
    private var consecutiveBusy = 0
    private var successesAtLimit = 0
    private var forgivenAt: Instant?
    private var window = FailureWindow()

    /// A state of which nothing is known.
    package init(concurrencyLimit: Int) {
        configuredLimit = max(concurrencyLimit, 1)
        limit = configuredLimit
    }

    /// The configuration has changed.
    package mutating func configure(concurrencyLimit: Int) {
        guard concurrencyLimit != configuredLimit else { return }
        configuredLimit = max(concurrencyLimit, 1)
        limit = configuredLimit
    }

    /// Whether it may be used at `now`.
    package func standing(at now: Instant) -> EndpointStanding {
        guard let until = ejectedUntil else { return .available }
        return now < until ? .ejected(reason, until: until) : .halfOpen(reason, since: until)
    }

    /// When the ejection ends or ended; nil while it is available.
    package var halfOpenAt: Instant? { ejectedUntil }

    /// How long it has been out without another failure, for the choice among several that are; the least value when it
    /// has answered meanwhile.
    var outSince: Int64 {
        guard let ejectedAt else { return .min }
        if let answeredAt, answeredAt > ejectedAt { return .min }
        return ejectedAt.nanoseconds
    }

    /// The share of failures in the last ten to twenty seconds in per mille; nil when there were too few
    /// calls.
    package func failureRatio(volume: Int) -> Int? { window.ratio(volume: volume) }

    // MARK: What happened

    /// An answer that does not count against the endpoint: success, or an error that is the request's fault.
    /// - Parameters:
    ///   - response: From sending to the answer, in nanoseconds.
    ///   - position: How many operations were outstanding when it was sent, this one included.
    package mutating func answered(
        _ isSuccess: Bool, response: Int64, position: Int, at now: Instant
    ) {
        sample(response, position)
        (answeredAt, silentAt) = (now, nil)
        consecutiveFailures = 0
        window.add(isFailure: false, at: now)
        forgive(at: now)
        guard isSuccess else { return }
        successes &+= 1
        hedgeCredit = min(hedgeCredit + 1, RouterSettings.callsPerHedge * RouterSettings.savedHedges)
        consecutiveBusy = 0
        busyUntil = nil
        guard limit < configuredLimit else { return }
        successesAtLimit += 1
        guard successesAtLimit >= limit else { return }
        // Additive increase: one more for each round of successes.
        limit += 1
        successesAtLimit = 0
    }

    /// Whether the budget allows another hedge of a call on this route.
    mutating func takeHedge() -> Bool {
        guard hedgeCredit >= RouterSettings.callsPerHedge else { return false }
        hedgeCredit -= RouterSettings.callsPerHedge
        return true
    }

    /// It has no session or memory to spare. That speaks for less load, not against the endpoint.
    /// - Parameter position: How many operations were outstanding, this one included.
    package mutating func wasBusy(position: Int, at now: Instant) {
        answeredAt = now
        limit = max(1, min(limit, position) - 1)
        successesAtLimit = 0
        let pause = min(
            RouterSettings.busyPauseNanoseconds << Int64(min(consecutiveBusy, 8)),
            RouterSettings.longestBusyPauseNanoseconds)
        consecutiveBusy += 1
        busyUntil = Instant(nanoseconds: now.nanoseconds + pause)
    }

    /// A failure that counts against the endpoint.
    /// - Returns: The reason to eject it, if that was one failure too many.
    package mutating func failed(
        isGone: Bool, answers: Bool, at now: Instant, _ settings: RouterSettings
    ) -> EjectionReason? {
        if answers { (answeredAt, silentAt) = (now, nil) }
        failures &+= 1
        consecutiveFailures += 1
        window.add(isFailure: true, at: now)
        if isGone { return .gone }
        return consecutiveFailures >= settings.consecutiveFailures ? .failures : nil
    }

    /// A call has waited for the hedge time or longer, and there is no answer yet.
    /// - Returns: The reason to eject it, when nothing has been heard of it since, or soon after, that call was sent:
    ///   answers that
    ///   were on their way when it froze are no sign of life.
    package mutating func isOverdue(
        sentAt: Instant, position: Int, at now: Instant
    ) -> EjectionReason? {
        // It takes at least this long: a sample that can only raise the estimates.
        let waited = now.nanoseconds - sentAt.nanoseconds
        if waited > responseNanoseconds { sample(waited, position) }
        if let answeredAt, answeredAt.nanoseconds - sentAt.nanoseconds > waited / 2 { return nil }
        failures &+= 1
        window.add(isFailure: true, at: now)
        return .stalled
    }

    /// Whether it compares badly with the others.
    /// - Parameters:
    ///   - medianResponse: The others' median time for this type of call; nil when none is known.
    ///   - medianFailureRatio: The others' median of `failureRatio`, in per mille.
    package func comparison(
        for type: CallType, medianResponse: Int64?, medianFailureRatio: Int, _ settings: RouterSettings
    ) -> EjectionReason? {
        if let ratio = window.ratio(volume: settings.smallestVolume),
            ratio > medianFailureRatio + settings.failureRatioPerMille
        {
            return .failureRatio
        }
        guard let medianResponse, let own = typicalTimes.reliableEstimate(for: type) else { return nil }
        return isSlow(own, medianResponse, settings) ? .slow : nil
    }

    private func isSlow(_ response: Int64, _ median: Int64, _ settings: RouterSettings) -> Bool {
        response > median &* Int64(settings.slownessFactor)
            && response - median > settings.slownessFloorNanoseconds
    }

    /// A probe that fails at once shows a route that costs a call no time.
    /// - Returns: Whether it has timed out.
    mutating func noteProbe(isAnswered: Bool, at now: Instant, _ settings: RouterSettings) -> Bool {
        let waited = probeAt.map { now.nanoseconds - $0.nanoseconds } ?? 0
        let isTimeout = !isAnswered && waited >= settings.hedgeNanoseconds
        if isAnswered { silentAt = nil } else if isTimeout { silentAt = now }
        return isTimeout
    }

    // MARK: Out and back in

    /// Takes it out until it has passed a probe, which is due at once. This does not lengthen later ejections.
    mutating func requireProbe(at now: Instant) {
        guard ejectedUntil == nil else { return }
        (reason, ejectedUntil, ejectedAt) = (.stalled, now, now)
    }

    /// Takes it out, for longer each time. Does nothing while it is out.
    package mutating func eject(_ reason: EjectionReason, at now: Instant, _ settings: RouterSettings) {
        if let until = ejectedUntil, now < until { return }
        let doublings = Int64(min(ejections, 16))
        let span =
            reason == .credential
            ? settings.longestEjectionNanoseconds
            : min(settings.ejectionNanoseconds << doublings, settings.longestEjectionNanoseconds)
        ejections += 1
        self.reason = reason
        ejectedUntil = Instant(nanoseconds: now.nanoseconds + span)
        ejectedAt = now
        probedEarlyUntil = nil
        probeAt = nil
        forgivenAt = now
    }

    /// True when the caller is to probe it now: its ejection is over and nobody else is at it.
    /// - Parameter isUrgent: There is hardly anybody else: it is probed before its time.
    package mutating func takeProbe(at now: Instant, isUrgent: Bool = false, _ settings: RouterSettings)
        -> Bool
    {
        guard let until = ejectedUntil, let ejectedAt else { return false }
        if let probeAt, now.nanoseconds < probeAt.nanoseconds + settings.deadlineNanoseconds { return false }
        if now < until {
            // A credential that was rejected is not tried again before its time, whoever else is missing.
            let waited = now.nanoseconds - ejectedAt.nanoseconds
            guard isUrgent, reason != .credential, waited >= RouterSettings.urgentPauseNanoseconds else {
                return false
            }
            probedEarlyUntil = until
            ejectedUntil = now
        }
        probeAt = now
        return true
    }

    /// Takes it back in, with a clean sheet of failures and, if it was slow, of speed.
    package mutating func readmit(at now: Instant) {
        ejectedUntil = nil
        ejectedAt = nil
        probedEarlyUntil = nil
        probeAt = nil
        consecutiveFailures = 0
        consecutiveBusy = 0
        busyUntil = nil
        window = FailureWindow()
        responseNanoseconds = 0
        occupancy256 = 256
        typicalTimes = TypicalTimes()
        forgivenAt = now
    }

    /// A probe failed: out again; not for longer than before if it came early.
    package mutating func probeFailed(at now: Instant, _ settings: RouterSettings) {
        guard ejectedUntil != nil else { return }
        if let until = probedEarlyUntil, now < until {
            (ejectedUntil, ejectedAt, probedEarlyUntil, probeAt) = (until, now, nil, nil)
            return
        }
        ejectedUntil = now
        eject(reason, at: now, settings)
    }

    /// True when an answer that took so long ends the ejection: always, unless it was ejected for being slow
    /// and still is.
    package func isCured(response: Int64, medianResponse: Int64?, _ settings: RouterSettings) -> Bool {
        guard reason == .slow, let medianResponse else { return true }
        return !isSlow(response, medianResponse, settings)
    }

    private mutating func sample(_ response: Int64, _ position: Int) {
        let response = max(response, 1)
        let occupancy = Int64(max(position, 1)) * 256
        if responseNanoseconds == 0 {
            responseNanoseconds = response
            occupancy256 = occupancy
        } else {
            responseNanoseconds += (response - responseNanoseconds) / 8
            occupancy256 += (occupancy - occupancy256) / 8
        }
    }

    private mutating func forgive(at now: Instant) {
        guard ejections > 0, ejectedUntil == nil, let since = forgivenAt,
            now.nanoseconds - since.nanoseconds >= RouterSettings.forgivenessNanoseconds
        else { return }
        ejections -= 1
        forgivenAt = now
    }
}

/// Counts calls and failures over the last one to two windows.
private struct FailureWindow: Hashable, Sendable {
    private struct Counts: Hashable, Sendable {
        var calls = 0
        var failures = 0
    }
    private var startedAt: Instant?
    private var present = Counts()
    private var before = Counts()

    mutating func add(isFailure: Bool, at now: Instant) {
        let age = startedAt.map { now.nanoseconds - $0.nanoseconds } ?? .max
        if age >= RouterSettings.windowNanoseconds {
            before = age < 2 * RouterSettings.windowNanoseconds ? present : Counts()
            present = Counts()
            startedAt = now
        }
        present.calls += 1
        if isFailure { present.failures += 1 }
    }

    func ratio(volume: Int) -> Int? {
        let all = present.calls + before.calls
        guard all >= max(volume, 1) else { return nil }
        return (present.failures + before.failures) * 1_000 / all
    }
}
