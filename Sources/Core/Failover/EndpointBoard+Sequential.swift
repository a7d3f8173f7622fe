import ClusterModel

// Routing for calls that use one route at a time. Most of them wait for the cluster and not for the HSM, so they take
// none of a route's capacity and say nothing about its health.

extension EndpointBoard {
    func nextInSequence(_ call: inout RoutedCall, at now: Instant) -> CallStep {
        guard !call.isWaiting else { return .wait(until: call.deadline) }
        guard now.nanoseconds >= call.roundStartsAt else { return wait(call, until: call.roundStartsAt) }
        let candidates: EndpointSet = avoiding(
            call.crashes.devices, among: able(call).subtracting(call.failed))
        func rank(_ route: Int) -> (Int, Int) { (call.preferred.contains(route) ? 0 : 1, cost(of: route)) }
        var route: Int? = candidates.min { rank($0) < rank($1) }
        let pending: RoutedCall.Pending = exchange(&call.pending, with: .nothing)
        switch pending {
        case .reopen(let same): route = same
        case .retry(let lost): route = route ?? lost
        case .nothing, .fail: break
        }
        guard let route else { return awaitRoute(&call, at: now) }
        let attempt: Attempt = Attempt(endpoint: route, sentAt: now, position: 0, isHedge: false)
        call.add(attempt)
        return pending == .reopen(route)
            ? .reopenAndSend(attempt, wakeAt: call.deadline) : .send(attempt, wakeAt: call.deadline)
    }

    /// A change outlasts a busy HSM, or the loss of all connections, for as long as any other call does.
    private func awaitRoute(_ call: inout RoutedCall, at now: Instant) -> CallStep {
        let since: Instant = call.stalledSince ?? now
        let isDisconnected: Bool = !call.failed.isEmpty && call.failed.subtracting(call.unanswered).isEmpty
        guard call.retry == .underRequestID, isDisconnected || !call.failed.intersection(call.busy).isEmpty,
            now - since < settings.deadline
        else { return .fail(.allFailed(last: Classification(returnValue: nil, failureClass: .gone))) }
        call.stalledSince = since
        return pauseBeforeRound(&call, at: now)
    }

    func endInSequence(_ call: inout RoutedCall, on route: Int, _ outcome: AttemptOutcome) {
        if outcome == .notDelivered || outcome == .lost {
            call.unanswered.insert(route)
        } else {
            call.unanswered.remove(route)
        }
        if case .failure(let failure) = outcome, failure.failureClass == .capacity {
            call.busy.insert(route)
        } else {
            call.busy.remove(route)
        }
        let mayRepeat: Bool = !call.failed.contains(route)
        call.failed.insert(route)
        switch outcome {
        case .crashed: noteCrash(&call, on: route)
        case .failure(let failure) where failure.failureClass == .badRequest:
            call.pending = .fail(.rejected(failure))
        case .failure(let failure) where failure.failureClass == .staleSession && mayRepeat:
            call.pending = .reopen(route)
        case .lost, .notDelivered, AttemptOutcome(.capacity):
            // All connections may have been lost at once, as while the application was paused.
            guard call.retry == .underRequestID, !call.repeated.contains(route) else { return }
            call.repeated.insert(route)
            call.pending = .retry(route)
        default: break
        }
    }
}
