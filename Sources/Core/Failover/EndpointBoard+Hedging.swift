import ClusterModel

// A hedge doubles the work of a call, and a session key may first have to be restored for it. On HSMs that are only
// busy or distant, that makes every call later still. An attempt is therefore judged by the usual time of its type, and
// hedges away from a route that completes other calls have a budget.

extension EndpointBoard {
    /// How long an attempt may take before it is late, in nanoseconds.
    func patience(for attempt: Attempt, of call: RoutedCall) -> Int64 {
        limit(for: attempt, of: call, factor: RouterSettings.lateFactor)
    }

    /// Until when no attempt of the call is late; nil if one is, or if one is on a route that has failed.
    func attemptsAreOnTime(_ call: RoutedCall, at now: Instant) -> Int64? {
        var end: Int64 = .max
        for index in 0..<call.inFlightCount {
            let attempt: Attempt = call.attempt(at: index)
            let patience: Int64 = patience(for: attempt, of: call)
            guard patience > settings.hedgeNanoseconds, score(of: attempt.endpoint).isWell else { return nil }
            end = min(end, attempt.sentAt.nanoseconds + patience)
        }
        return now.nanoseconds < end && deviceCount(call.inFlight) >= call.width ? end : nil
    }

    /// Whether a late call may be hedged now. That is free once an attempt is far beyond the usual time of its type,
    /// because it is then probably stuck.
    func takeHedge(for call: RoutedCall, at now: Instant) -> Bool {
        guard deviceCount(call.inFlight) >= call.width else { return true }
        for index in 0..<call.inFlightCount {
            let attempt: Attempt = call.attempt(at: index)
            let limit: Int64 = limit(for: attempt, of: call, factor: Int64(settings.slownessFactor))
            guard limit > settings.hedgeNanoseconds, now.nanoseconds - attempt.sentAt.nanoseconds < limit,
                score(of: attempt.endpoint).isWell
            else { return true }
        }
        return change(call.attempt(at: 0).endpoint) { $0.takeHedge() }
    }

    /// A multiple of the usual time, between the hedge time and half of the call's time, which the hedge needs too.
    private func limit(for attempt: Attempt, of call: RoutedCall, factor: Int64) -> Int64 {
        guard call.retry == .freely else { return settings.hedgeNanoseconds }
        let usual: Int64 = change(attempt.endpoint) { $0.callTimes.usual(attempt.type) }
        let half: Int64 = (call.deadline.nanoseconds - attempt.sentAt.nanoseconds) / 2
        return max(settings.hedgeNanoseconds, min(usual * factor, half))
    }
}
