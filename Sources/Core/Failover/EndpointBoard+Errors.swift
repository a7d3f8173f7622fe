import ClusterModel

// A call that has a result asks an HSM again after a device error, until the errors are persistent. They are recorded
// only once the call has that result, because until then the input may be their cause.

extension EndpointBoard {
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
    /// - Parameter errors: Those of this call. They limit it if only its key or input makes the HSM fail.
    func shouldRepeat(after error: RouteError, of type: CallType, in errors: inout ErrorStreak) -> Bool {
        let isPersistent: Bool = cells[error.route].presence.update(type) { record in
            record.errors.add(at: error.receivedAt)
            // Many threads can get their errors before the first of them gets a result.
            if error.sentAt >= record.successiveErrors.lastAt { record.successiveErrors.add(at: error.receivedAt) }
            guard record.successiveErrors.isPersistent(settings) || record.skippedAt != nil else { return false }
            if error.receivedAt - error.sentAt >= settings.hedgeAfter / 2 { record.skippedAt = error.receivedAt }
            return true
        }
        guard !isPersistent else { return false }
        errors.add(at: error.receivedAt)
        return !errors.isPersistent(settings)
    }

    /// After a wait in vain, makes calls skip the routes whose errors are too slow to become persistent within a call.
    func skipFailingRoutes(after wait: ConfirmationWait, at now: Instant) {
        func errors(_ route: Int) -> ErrorStreak {
            cells[route].presence.record(of: wait.type)?.errors ?? ErrorStreak()
        }
        for route in wait.routes where errors(route).count > 0 && errors(route).lastAt > wait.start {
            let streaks: [ErrorStreak] = device(at: route).map(errors).filter { $0.count > 0 }
            guard streaks.reduce(0, { $0 + $1.count }) > 1,
                streaks.contains(where: { now - $0.firstAt >= settings.deadline / 4 })
            else { continue }
            cells[route].presence.update(wait.type) { $0.skippedAt = now }
        }
    }
}

/// A device error in response to one request.
package struct RouteError: Sendable {
    var route: Int
    var sentAt: Instant
    var receivedAt: Instant

    package init(route: Int, sentAt: Instant, receivedAt: Instant) {
        self.route = route
        self.sentAt = sentAt
        self.receivedAt = receivedAt
    }
}
