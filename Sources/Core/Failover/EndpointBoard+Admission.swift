import ClusterModel
internal import Synchronization

// HSMs that are offered more than they can do waste their capacity on results that come too late, on one half of a
// comparison, and on transactions whose next step fails. Only the caller can turn a call away as a whole. During an
// overload, it therefore lets new work wait until a route's queue is short. That leaves a margin for the calls that
// complete a transaction, which are never held back.

/// Whether the HSMs are overloaded. Holding calls back fails some that a long queue would have served, so it begins
/// only when many calls fail anyway, and lasts only while many are turned away.
final class OverloadState: Sendable {
    private static let fullPressure: Int = 64
    /// Each admitted call takes one from the pressure. It therefore rises if a fifth of the calls expire, and
    /// holds while a third of the calls are turned away.
    private static let expiryWeight: Int = 5
    private static let rejectionWeight: Int = 2
    private static let lifetimeNanoseconds: Int64 = 3_000_000_000

    /// A change that another thread overwrites is only one sample less.
    private let pressure: Atomic<Int> = Atomic(0)
    private let until: Atomic<Int64> = Atomic(.min)

    func isActive(at now: Instant) -> Bool { now.nanoseconds < until.load(ordering: .relaxed) }

    func noteExpiry(at now: Instant) { raise(by: Self.expiryWeight, at: now) }

    func noteRejection(at now: Instant) { raise(by: Self.rejectionWeight, at: now) }

    func noteAdmission() {
        let former: Int = pressure.load(ordering: .relaxed)
        guard former > 0 else { return }
        pressure.store(former - 1, ordering: .relaxed)
        if former == 1 { until.store(.min, ordering: .relaxed) }
    }

    private func raise(by weight: Int, at now: Instant) {
        let raised: Int = min(pressure.load(ordering: .relaxed) + weight, Self.fullPressure)
        pressure.store(raised, ordering: .relaxed)
        guard raised >= Self.fullPressure / 2 || isActive(at: now) else { return }
        until.store(now.nanoseconds + Self.lifetimeNanoseconds, ordering: .relaxed)
    }
}

extension EndpointBoard {
    /// The candidates that may get the call now; nil if it has to wait.
    func admitting(_ call: inout RoutedCall, among candidates: EndpointSet, at now: Instant) -> EndpointSet? {
        guard call.beginsWork else { return candidates }
        // A call that has waited would come too late behind the queues that follow the end of an overload.
        let isLimited: Bool = call.isHeldBack || overload.isActive(at: now)
        let admitted: EndpointSet? =
            isLimited ? timelyRoutes(among: candidates, for: call, at: now) : candidates
        call.isHeldBack = admitted == nil
        let isSettled: Bool = admitted != nil || now - call.begunAt > call.deadline - now
        if isSettled, !exchange(&call.isCounted, with: true) {
            if admitted == nil { overload.noteRejection(at: now) } else { overload.noteAdmission() }
        }
        return admitted
    }

    /// Nil if they lead to too few HSMs.
    private func timelyRoutes(among candidates: EndpointSet, for call: RoutedCall, at now: Instant)
        -> EndpointSet?
    {
        // The routes that have failed would otherwise take all calls that the healthy ones have no time for.
        let well: EndpointSet = healthy(among: candidates)
        guard !well.isEmpty else { return candidates }
        let timely: EndpointSet = well.subset { isTimely($0, for: call, at: now) }
        return deviceCount(timely) < min(call.width, deviceCount(well)) ? nil : timely
    }

    /// Call when a call has run out of time.
    func noteExpiry(of call: RoutedCall, at now: Instant) {
        if !call.isHeldBack, isSaturated(able(call)) { overload.noteExpiry(at: now) }
    }

    /// The candidates for a further HSM of a call that has been admitted.
    func preferringTimely(_ candidates: EndpointSet, for call: RoutedCall, at now: Instant) -> EndpointSet {
        guard call.beginsWork, overload.isActive(at: now) else { return candidates }
        let timely: EndpointSet = healthy(among: candidates).subset { isTimely($0, for: call, at: now) }
        return timely.isEmpty ? candidates : timely
    }

    /// Whether the route works through the queue of an overload, so that a late call says nothing against it.
    func isOverloaded(_ route: Int, at now: Instant) -> Bool {
        overload.isActive(at: now) && isSaturated(EndpointSet(route)) && score(of: route).isWell
    }

    private func isTimely(_ route: Int, for call: RoutedCall, at now: Instant) -> Bool {
        guard device(at: route).contains(where: { self.score(of: $0).own > 0 }) else { return true }
        let score: EndpointScore = self.score(of: route)
        // One call that has all of its time measures the route.
        if score.own == 0, now - call.begunAt < settings.hedgeAfter { return true }
        guard score.response > 0, now.nanoseconds - settings.deadlineNanoseconds < score.measuredAt else {
            return false
        }
        return score.delay(behind: score.own) <= (call.deadline - now).wholeNanoseconds / 3
            || Int64(score.own) * 256 <= 2 * score.occupancy256 && hasNoQueue(route, for: call.type)
    }

    /// On a distant HSM, a call can take that long without waiting for any other. Hundreds of calls may be asking, so
    /// one that would have to wait for a lock is held back a little longer instead.
    private func hasNoQueue(_ route: Int, for type: CallType) -> Bool {
        guard case let typical?? = sample(route, { $0.typicalTimes.estimate(for: type) }) else {
            return false
        }
        return device(at: route).allSatisfy { other in
            sample(other) { $0.typicalTimes.shortest(for: type).map { typical <= $0 + $0 / 2 } ?? true }
                == true
        }
    }
}
