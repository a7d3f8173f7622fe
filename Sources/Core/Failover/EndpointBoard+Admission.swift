import ClusterModel
internal import Synchronization

// HSMs that are offered more than they can do waste their capacity on results that come too late, on one half of a
// comparison, and on transactions whose next step fails. Only the caller can turn a call away as a whole. During an
// overload, it therefore sends new work only where that can finish in a third of its time. The rest is the margin for
// the calls that complete a transaction, which are never held back.

/// Whether the HSMs are overloaded. That begins with a token host's overload notice. It lasts only while more than a
/// third of the new calls are held back, so that a pause cannot leave callers with a load that the HSMs could serve
/// failing for good.
final class OverloadState: Sendable {
    private static let fullPressure: Int = 64
    private static let heldCallWeight: Int = 2
    private static let lifetimeNanoseconds: Int64 = 3_000_000_000

    private let pressure: Atomic<Int> = Atomic(0)
    private let until: Atomic<Int64> = Atomic(.min)

    func isActive(at now: Instant) -> Bool {
        now.nanoseconds < until.load(ordering: .relaxed) && pressure.load(ordering: .relaxed) > 0
    }

    func noteNotice(at now: Instant) { raise(by: Self.fullPressure, at: now) }

    func noteCall(isHeld: Bool, at now: Instant) {
        if isHeld {
            raise(by: Self.heldCallWeight, at: now)
        } else {
            pressure.subtract(1, ordering: .relaxed)
        }
    }

    /// A change that another thread overwrites is only one sample less.
    private func raise(by amount: Int, at now: Instant) {
        let raised: Int = max(pressure.load(ordering: .relaxed), 0) + amount
        pressure.store(min(raised, Self.fullPressure), ordering: .relaxed)
        until.store(now.nanoseconds + Self.lifetimeNanoseconds, ordering: .relaxed)
    }
}

extension EndpointBoard {
    /// The candidates that may get the call now; nil if it has to wait.
    func admitting(_ call: inout RoutedCall, among candidates: EndpointSet, at now: Instant) -> EndpointSet? {
        call.isHeldBack = false
        guard call.beginsWork, overload.isActive(at: now) else { return candidates }
        let timely: EndpointSet = candidates.subset { isTimely($0, for: call, at: now) }
        // The routes that have failed would otherwise take all calls that the healthy ones have no time for.
        let well: EndpointSet = healthy(among: candidates)
        let isHeld: Bool = deviceCount(timely.intersection(well)) < min(call.width, deviceCount(well))
        if !exchange(&call.hasMetOverload, with: true) { overload.noteCall(isHeld: isHeld, at: now) }
        call.isHeldBack = isHeld
        return isHeld ? nil : well.isEmpty ? candidates : timely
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
        let isMeasured: Bool =
            score.response > 0 && now.nanoseconds - settings.deadlineNanoseconds < score.measuredAt
        // One call that has all of its time measures the route.
        if score.own == 0, now - call.begunAt < settings.hedgeAfter { return true }
        guard isMeasured else { return false }
        return score.delay(behind: score.own) <= (call.deadline - now).wholeNanoseconds / 3
            || Int64(score.own) * 256 <= 2 * score.occupancy256 && hasNoQueue(route, for: call.type)
    }

    /// On a distant HSM, a call can need more than a third of its time without waiting for any other.
    private func hasNoQueue(_ route: Int, for type: CallType) -> Bool {
        guard let typical = change(route, { $0.typicalTimes.estimate(for: type) }) else { return false }
        return device(at: route).allSatisfy { other in
            change(other) { $0.typicalTimes.shortest(for: type) }.map { typical <= $0 + $0 / 2 } ?? true
        }
    }
}
