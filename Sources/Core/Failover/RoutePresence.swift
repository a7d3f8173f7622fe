import ClusterModel
internal import Synchronization

// The observations behind the rules of EndpointBoard+Absence.swift. They are not part of `EndpointState`, which drops
// samples when threads contend for it.

/// What one route has shown about whether its HSM is busy or absent. Times are in nanoseconds; `.min` means never.
final class RoutePresence: Sendable {
    /// What has happened to calls of one type since the HSM last returned a result for one.
    struct Record {
        /// The time that they have waited in vain, and when the last wait ended.
        var waited: Int64 = 0
        var waitedUntil: Int64 = .min
        var errors: ErrorStreak = ErrorStreak()
        var successiveErrors: ErrorStreak = ErrorStreak()
        /// The last error was isolated, so a probe that succeeds does not show a recovery.
        var isIsolated: Bool = false
        /// The errors have persisted, so that a call asks the route at most once.
        var isFailing: Bool = false
        /// When they were last found too slow for every call to wait for them.
        var skippedAt: Int64 = .min
        /// The successive refusals of the HSM, on any route.
        var refusals: ErrorStreak = ErrorStreak()
        /// This route has returned a refusal. Each node has its own module, whose settings may be the cause.
        var hasRefused: Bool = false

        var hasErrors: Bool { errors.count > 0 || hasRefused }

        func hasError(after time: Instant) -> Bool { max(errors.lastAt, refusals.lastAt) > time }

        /// Returns `isFailing`.
        mutating func add(_ error: RouteError, _ settings: RouterSettings) -> Bool {
            errors.add(at: error.receivedAt)
            successiveErrors.add(ifSuccessive: error)
            isIsolated = error.kind == .isolated
            isFailing = isFailing || successiveErrors.isPersistent(settings)
            return isFailing
        }

        /// Persistent errors and refusals end only with an answer.
        mutating func endStreaks(_ settings: RouterSettings) {
            if !isFailing { (errors, successiveErrors) = (ErrorStreak(), ErrorStreak()) }
            if !refusals.isPersistent(settings) { refusals = ErrorStreak() }
        }

        /// Time in which several calls have waited counts once.
        mutating func addWait(from start: Instant, to now: Instant) {
            waited += max(0, now.nanoseconds - max(start.nanoseconds, waitedUntil))
            waitedUntil = max(waitedUntil, now.nanoseconds)
        }
    }

    /// Beyond this, the oldest record is dropped, so that its calls ask the HSM again.
    private static let recordLimit: Int = 256

    /// When the HSM was last known to complete calls, for this process or for others.
    let progressedAt = Atomic<Int64>(.min)
    /// When its module last rejected a call for lack of capacity.
    let rejectedAt = Atomic<Int64>(.min)
    /// As its token host has last reported.
    let isSaturated = Atomic<Bool>(false)
    /// When a call or a later probe last got no response in all its time.
    private let unresponsiveAt = Atomic<Int64>(.min)
    /// When a call with invalid input last got none. Its tests can take that long on a healthy HSM, so later calls rely
    /// on it only after a probe has timed out too.
    let invalidInputTimedOutAt = Atomic<Int64>(.min)
    /// When such a probe last timed out.
    private let unresponsiveToInvalidInputAt = Atomic<Int64>(.min)
    private let records = Mutex<[(type: CallType, record: Record)]>([])
    /// Spares successful calls the lock.
    private let hasRecords = Atomic<Bool>(false)

    func noteProgress(at now: Instant) {
        progressedAt.store(now.nanoseconds, ordering: .relaxed)
    }

    func unresponsiveTime(hasInvalidInput: Bool) -> Int64 {
        let time: Int64 = unresponsiveAt.load(ordering: .relaxed)
        return hasInvalidInput ? max(time, unresponsiveToInvalidInputAt.load(ordering: .relaxed)) : time
    }

    func setUnresponsiveTime(_ time: Int64, hasInvalidInput: Bool) {
        if hasInvalidInput {
            unresponsiveToInvalidInputAt.store(time, ordering: .relaxed)
        } else {
            unresponsiveAt.store(time, ordering: .relaxed)
        }
    }

    func record(of type: CallType) -> Record? {
        guard hasRecords.load(ordering: .relaxed) else { return nil }
        return records.withLock { $0.first { $0.type == type }?.record }
    }

    func update<Value: Sendable>(_ type: CallType, _ change: (inout Record) -> Value) -> Value {
        records.withLock { records in
            if records.count > Self.recordLimit { records.removeFirst() }
            let index: Int = records.firstIndex { $0.type == type } ?? records.count
            if index == records.count { records.append((type, Record())) }
            hasRecords.store(true, ordering: .relaxed)
            return change(&records[index].record)
        }
    }

    /// The HSM has answered a call of this type.
    func clear(_ type: CallType) {
        guard hasRecords.load(ordering: .relaxed) else { return }
        records.withLock { records in
            records.removeAll { type.clears($0.type) }
            hasRecords.store(!records.isEmpty, ordering: .relaxed)
        }
    }

    func updateAll(_ change: (inout Record) -> Void) {
        guard hasRecords.load(ordering: .relaxed) else { return }
        records.withLock { records in
            for index in records.indices { change(&records[index].record) }
        }
    }
}
