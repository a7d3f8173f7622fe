import ClusterModel

// Routing for attempts that consist of many requests, such as the replay of a stream. They are timed from their last
// progress, and not from their beginning.

extension RoutedCall {
    /// The time that progress grants. An expensive replay starts only after a whole deadline, so it needs a second one.
    func stepTime(_ settings: RouterSettings) -> Duration {
        settings.deadline * (retry == .afterReplay(.high) ? 2 : 1)
    }
}

extension EndpointBoard {
    /// Records a successful request of an attempt that goes on.
    func advanced(_ call: inout RoutedCall, on route: Int, usedHSM: Bool, at now: Instant) {
        call.updateAttempt(on: route) { attempt in
            note(attempt, .success, hasRetried: false, showsProgress: usedHSM, at: now)
            (attempt.sentAt, attempt.isOverdue) = (now, false)
        }
        call.hedgeAt = now.nanoseconds + settings.hedgeNanoseconds
    }

    /// How long a step of a stream may take before the stream is replayed on another route.
    func stepPatience(of call: RoutedCall, on route: Int) -> Duration {
        guard call.retry == .afterReplay(.low) else { return settings.deadline }
        let usual: Duration = .nanoseconds(score(of: route).response)
        return min(max(settings.hedgeAfter, usual * settings.slownessFactor), settings.deadline / 2)
    }

    /// Until when the call has enough streams whose steps are not late and whose nodes respond; nil if it has not.
    func stepsAreOnTime(_ call: RoutedCall, at now: Instant) -> Instant? {
        guard call.retry.isStream else { return nil }
        var (routes, end): (EndpointSet, Instant) = (EndpointSet(), call.deadline)
        for index in 0..<call.inFlightCount {
            let attempt: Attempt = call.attempt(at: index)
            guard now < attempt.lateAt, score(of: attempt.endpoint).isReady else { continue }
            routes.insert(attempt.endpoint)
            end = min(end, attempt.lateAt)
        }
        return deviceCount(routes) >= max(1, min(call.width, deviceCount(call.inFlight))) ? end : nil
    }
}
