import ClusterModel

// A call that has a result asks an HSM again after an error, until the errors are persistent. They are recorded
// only once the call has that result, because until then the input may be their cause.

extension EndpointBoard {
    private static var refusalLimit: Int { 3 }

    /// Makes the routes with new errors eligible for another round, unless their errors are persistent.
    func reviewErrors(of call: inout RoutedCall) {
        for error in exchange(&call.newErrors, with: []) where !call.excluded.contains(error.route) {
            guard shouldRepeat(after: error, of: call.type, in: &call.errors) else { continue }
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
        guard error.kind != .refusal else { return shouldRepeat(refusal: error, of: type, in: &errors) }
        let isFailing: Bool = cells[error.route].presence.update(type) { $0.add(error, settings) }
        guard isFailing else {
            errors.add(at: error.receivedAt)
            return !errors.isPersistent(settings)
        }
        // If every call waited for a slow error from every route, the failing HSM would use up their time.
        let routes: EndpointSet = device(at: error.route)
        let limit: Duration = (error.kind == .isolated ? settings.deadline : settings.hedgeAfter) / 2
        if (error.receivedAt - error.sentAt) * routes.count >= limit {
            skip(routes.filter { record(of: type, on: $0).isFailing }, for: type, at: error.receivedAt)
        }
        return false
    }

    /// Refusals usually depend on the input, so they never make other calls skip the HSM.
    private func shouldRepeat(refusal error: RouteError, of type: CallType, in errors: inout ErrorStreak)
        -> Bool
    {
        // HSMs reject invalid input with different errors.
        guard !type.hasInvalidInput else { return false }
        for route in device(at: error.route) {
            cells[route].presence.update(type) { $0.refusals.add(ifSuccessive: error) }
        }
        guard record(of: type, on: error.route).refusals.count < Self.refusalLimit else { return false }
        errors.add(at: error.receivedAt)
        return errors.count < Self.refusalLimit
            && error.receivedAt - error.sentAt < settings.deadline / (Self.refusalLimit + 1)
    }

    /// After a wait in vain, makes calls skip the routes whose errors are too slow to become persistent within a call.
    func skipFailingRoutes(after wait: ConfirmationWait, at now: Instant) {
        for route in wait.routes {
            let records: [RoutePresence.Record] = device(at: route).map { record(of: wait.type, on: $0) }
                .filter { $0.errors.count > 0 && $0.errors.lastAt > wait.start }
            // If two routes have reached the HSM and failed there, a third would not do better.
            guard
                record(of: wait.type, on: route).errors.count > 0
                    || records.count(where: { $0.isReachable }) > 1,
                records.reduce(0, { $0 + $1.errors.count }) > 1,
                records.contains(where: { now - $0.errors.firstAt >= settings.deadline / 4 })
            else { continue }
            skip([route], for: wait.type, at: now)
        }
    }

    private func skip(_ routes: [Int], for type: CallType, at now: Instant) {
        for route in routes {
            cells[route].presence.update(type) { ($0.isFailing, $0.skippedAt) = (true, now.nanoseconds) }
        }
    }

    private func record(of type: CallType, on route: Int) -> RoutePresence.Record {
        cells[route].presence.record(of: type) ?? RoutePresence.Record()
    }
}
