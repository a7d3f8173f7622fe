import ClusterModel

// A call that has a result asks an HSM again after an error, until the errors are persistent. They are recorded
// only once the call has that result, because until then the input may be their cause.

extension EndpointBoard {
    /// Makes the routes with new errors eligible for another round, unless their errors are persistent.
    func reviewErrors(of call: inout RoutedCall) {
        for error in exchange(&call.newErrors, with: []) where !call.excluded.contains(error.route) {
            // A call that cannot do without the route goes on trying it in the usual rounds.
            if error.kind == .device, call.unconfirmedSince == nil { continue }
            guard shouldRepeat(after: error, of: call.type, in: &call.errors) else {
                guard error.kind == .refusal else { continue }
                // The call may have no time to get the same refusal from every route again.
                for route in device(at: error.route) where record(of: call.type, on: route).hasRefused {
                    call.excluded.insert(route)
                }
                continue
            }
            call.unsuitable.remove(error.route)
            call.broken.remove(error.route)
            call.failed.insert(error.route)
            call.repeatable.insert(error.route)
        }
        if call.errors.isPersistent(settings) { call.excluded = call.excluded.union(call.repeatable) }
    }

    /// Records the error, and returns whether the route is worth another attempt.
    /// - Parameter errors: Those of this call. They limit it if only its input makes the HSM fail.
    func shouldRepeat(after error: RouteError, of type: CallType, in errors: inout ErrorStreak) -> Bool {
        let isPersistent: Bool =
            error.kind == .refusal ? noteRefusal(error, of: type) : noteDeviceError(error, of: type)
        guard !isPersistent else { return false }
        errors.add(at: error.receivedAt)
        return !errors.isPersistent(settings)
    }

    /// Returns whether the route's errors are persistent.
    private func noteDeviceError(_ error: RouteError, of type: CallType) -> Bool {
        guard cells[error.route].presence.update(type, { $0.add(error, settings) }) else { return false }
        // If every call waited for a slow error from every route, the failing HSM would use up their time.
        let routes: EndpointSet = device(at: error.route)
        let limit: Duration = (error.kind == .isolated ? settings.deadline : settings.hedgeAfter) / 2
        if (error.receivedAt - error.sentAt) * routes.count >= limit {
            skip(routes.filter { record(of: type, on: $0).isFailing }, for: type, at: error.receivedAt)
        }
        return true
    }

    /// The same for refusals. They usually depend on the input, so they never make other calls skip the HSM.
    private func noteRefusal(_ error: RouteError, of type: CallType) -> Bool {
        for route in device(at: error.route) {
            cells[route].presence.update(type) {
                $0.refusals.add(ifSuccessive: error)
                if route == error.route { $0.hasRefused = true }
            }
        }
        return record(of: type, on: error.route).refusals.isPersistent(settings)
    }

    /// After a wait in vain, makes calls skip the routes whose errors are too slow to become persistent within a call.
    func skipFailingRoutes(after wait: ConfirmationWait, at now: Instant) {
        for route in wait.routes where record(of: wait.type, on: route).errors.count > 0 {
            let streaks: [ErrorStreak] = device(at: route).map { record(of: wait.type, on: $0).errors }
                .filter { $0.count > 0 }
            guard streaks.reduce(0, { $0 + $1.count }) >= ErrorStreak.persistentSlowCount,
                streaks.contains(where: { $0.lastAt > wait.start }),
                streaks.contains(where: { now - $0.firstAt >= settings.deadline / 4 })
            else { continue }
            skip([route], for: wait.type, at: now)
        }
    }

    /// The ready routes without errors. Each route must fail for itself before it is skipped, and a call may have time
    /// for only one of them.
    func errorFree(_ routes: EndpointSet, for type: CallType) -> EndpointSet {
        routes.subset { score(of: $0).isReady && !record(of: type, on: $0).hasErrors }
    }

    func hasReturnedError(_ routes: EndpointSet, of type: CallType, after time: Instant) -> Bool {
        routes.contains { record(of: type, on: $0).hasError(after: time) }
    }

    private func skip(_ routes: [Int], for type: CallType, at now: Instant) {
        for route in routes {
            cells[route].presence.update(type) { ($0.isFailing, $0.skippedAt) = (true, now.nanoseconds) }
        }
    }

    func record(of type: CallType, on route: Int) -> RoutePresence.Record {
        cells[route].presence.record(of: type) ?? RoutePresence.Record()
    }
}
