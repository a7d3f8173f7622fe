// Each proof has its own timing, so that one that fails or hangs does not delay another. Times are in nanoseconds.

/// The checks of one replica with one proof, of which one runs at a time.
struct ProofSeries {
    static let retryPause: Int64 = 10_000_000
    /// The pause after an error while no other proof works either.
    static let longRetryPause: Int64 = 100_000_000
    /// A check is overdue after this time, or after twice its usual duration if that is longer.
    private static let overdue: Int64 = 1_000_000_000
    /// Under load, the pause between two checks, in multiples of a check's duration.
    private static let pauseUnderLoad: Int64 = 3

    var startedAt: Int64?
    var retryAt: Int64 = .min
    var pausedUntil: Int64 = .min
    /// The latest check was forbidden or has ended with an error.
    var hasError: Bool = false
    var showsDamage: Bool = false
    /// Of the latest check that has passed.
    private var duration: Int64 = 0

    /// A check that hangs must not prevent the next one.
    func isRunning(at now: Int64) -> Bool { startedAt.map { now - $0 < ProofSchedule.timeLimit } == true }

    func isOverdue(at now: Int64) -> Bool {
        startedAt.map { now > $0 + max(Self.overdue, 2 * duration) } == true
    }

    /// False after an error, and while a check hangs.
    func mayPass(at now: Int64) -> Bool { !hasError && (startedAt == nil || isRunning(at: now)) }

    func mayStart(earliestEnd: Int64?, at now: Int64) -> Bool {
        now >= retryAt && now >= min(pausedUntil, (earliestEnd ?? .max) - 2 * duration) && !isRunning(at: now)
    }

    mutating func finish(
        _ check: ProofSchedule.Check, _ outcome: ProofSchedule.Outcome, isUnderLoad: Bool, at now: Int64
    ) {
        if startedAt == check.startedAt { startedAt = nil }
        (retryAt, pausedUntil) = (now + Self.retryPause, .min)
        switch outcome {
        case .passed:
            (showsDamage, hasError, duration, retryAt) = (false, false, now - check.startedAt, now)
            if isUnderLoad { pausedUntil = now + Self.pauseUnderLoad * duration }
        case .failed: (showsDamage, hasError) = (true, false)
        case .forbidden, .error: hasError = true
        case .interrupted: break
        }
    }
}
