import ClusterModel
internal import Synchronization

// The observations behind the rules of EndpointBoard+Absence.swift. They are not part of `EndpointState`, which drops
// samples when threads contend for it.

/// What one route has shown about whether its HSM is busy or absent. Times are in nanoseconds; `.min` means never.
final class RoutePresence: Sendable {
    /// The time that calls with one mechanism have waited in vain for the HSM to confirm a result.
    private struct Backlog {
        var mechanism: UInt64
        var waited: Int64
        var updatedAt: Int64
    }

    /// When the HSM was last known to complete calls, for this process or for others.
    let progressedAt = Atomic<Int64>(.min)
    /// When its module last rejected a call for lack of capacity.
    let rejectedAt = Atomic<Int64>(.min)
    /// As its token host has last reported.
    let isSaturated = Atomic<Bool>(false)
    /// When a call or a later probe last got no response in all its time, or a call only a late device error.
    let unresponsiveAt = Atomic<Int64>(.min)
    /// An entry ends with the next result for its mechanism, or when the token host reports an overload.
    private let backlogs = Mutex<[Backlog]>([])
    /// Spares successful calls the lock.
    private let hasBacklog = Atomic<Bool>(false)

    func noteProgress(at now: Instant) {
        progressedAt.store(now.nanoseconds, ordering: .relaxed)
    }

    /// Adds a wait without a result. Time in which several calls have waited counts once.
    func addWait(for mechanism: UInt64, from start: Instant, to now: Instant) {
        backlogs.withLock { backlogs in
            var backlog =
                backlogs.first { $0.mechanism == mechanism }
                ?? Backlog(mechanism: mechanism, waited: 0, updatedAt: .min)
            backlog.waited += max(0, now.nanoseconds - max(start.nanoseconds, backlog.updatedAt))
            backlog.updatedAt = max(backlog.updatedAt, now.nanoseconds)
            backlogs = backlogs.filter { $0.mechanism != mechanism } + [backlog]
            hasBacklog.store(true, ordering: .relaxed)
        }
    }

    /// - Parameter mechanism: Nil for all.
    func clearWaits(for mechanism: UInt64?) {
        guard hasBacklog.load(ordering: .relaxed) else { return }
        backlogs.withLock { backlogs in
            backlogs.removeAll { mechanism == nil || $0.mechanism == mechanism }
            hasBacklog.store(!backlogs.isEmpty, ordering: .relaxed)
        }
    }

    /// Whether calls have waited for `limit` in all, and the last of them has ended after `time`.
    func hasWaited(_ limit: Int64, for mechanism: UInt64, after time: Int64) -> Bool {
        guard hasBacklog.load(ordering: .relaxed) else { return false }
        return backlogs.withLock { backlogs in
            backlogs.contains { $0.mechanism == mechanism && $0.waited >= limit && $0.updatedAt > time }
        }
    }
}
