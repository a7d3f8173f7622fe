// Decides when one replica of a master key is checked, and which results a check covers. It has no clock and no
// thread; `ReplicaProofs` runs it. Times are in nanoseconds.

/// The state of the checks of one replica.
struct ProofSchedule {
    enum Verdict { case usable, damaged, unknown }

    /// How one check has ended.
    enum Outcome {
        case passed, failed
        /// An HSM whose policy has changed can refuse the check and still serve the application.
        case forbidden
        /// Counts as `forbidden` if it persists.
        case deviceError
        /// The same, but it must persist for longer, because a busy HSM returns the same errors as a full one.
        case lackOfCapacity
        /// A timeout or a full queue, which shows nothing.
        case interrupted
    }

    /// A use of the replica whose result needs a verdict.
    struct Use {
        /// A session key from before a failed check stays wrong after a repair.
        var beganAt: Int64
        /// It needs a check that has ended later than this.
        var provedAfter: Int64
        var waitsUntil: Int64
    }

    static let timeLimit: Int64 = 5_000_000_000
    /// How long a failed or forbidden check counts, and how long a check covers the session keys from before it.
    static let recent: Int64 = 1_000_000_000
    /// Shorter than a call waits by default, so that an error in the check alone fails no call.
    private static let persistentError: Int64 = 500_000_000
    private static let persistentLackOfCapacity: Int64 = 10_000_000_000
    private static let retryPause: Int64 = 10_000_000
    /// Under load, the pause between two checks, in multiples of a check's duration.
    private static let pauseUnderLoad: Int64 = 3
    private static let slowOperation: Int64 = 500_000_000
    /// For this long after a derivation, checks derive too.
    private static let recentDerivation: Int64 = 10_000_000_000

    /// How long a passed check covers later uses. It is zero unless the key is kept on this HSM alone.
    var lifetime: Int64 = 0
    /// When a caller that compares results has last found no second HSM.
    var lastUncheckedAt: Int64 = .min
    /// A use has begun whose result will probably need a check.
    private(set) var isWanted: Bool = false

    private var verdict: Verdict = .unknown
    private var startedAt: Int64?
    /// When the latest check that gave a verdict ended.
    private var finishedAt: Int64 = .min
    /// Until then, that check also covers later uses of the key.
    private var validUntil: Int64 = .min
    private var duration: Int64 = 0
    private var retryAt: Int64 = .min
    private var pausedUntil: Int64 = .min
    private var lastFailureAt: Int64 = .min
    private var lastDerivationAt: Int64 = .min
    /// A result has been released without a check since `finishedAt`.
    private var wasUsedUnproved: Bool = false
    /// A check that derives would not fit into a call.
    private var isSlow: Bool = false
    /// For how long checks have been ending with each error, not counting the time in which none was needed.
    private var errorTimes: [Outcome: Int64] = [:]

    /// The key's handle has changed.
    mutating func invalidate() { validUntil = .min }

    /// The load has ended, so that results gain nothing by waiting for each other.
    mutating func endPause() { pausedUntil = .min }

    /// - Parameter isCompared: The caller asks a second HSM. If that has just been absent, it probably still is.
    mutating func willUse(derives: Bool, isCompared: Bool, at now: Int64) {
        if derives { lastDerivationAt = now }
        guard now >= validUntil, !isRunning(at: now) else { return }
        if !isCompared || lastUncheckedAt > now - Self.recent { isWanted = true }
    }

    /// Nil while the result has to wait.
    mutating func verdict(on use: Use, at now: Int64) -> Verdict? {
        let isCovered: Bool = now < validUntil || finishedAt > use.provedAfter
        guard isCovered || now >= use.waitsUntil else { return nil }
        if use.beganAt <= lastFailureAt || verdict == .damaged { return .damaged }
        if verdict == .usable, isCovered || lifetime > 0 { return .usable }
        // An HSM that is too slow to check a key within a call must still be able to serve a single caller.
        return exchange(&wasUsedUnproved, with: true) ? .unknown : .usable
    }

    /// A check that hangs must not prevent the next one.
    private func isRunning(at now: Int64) -> Bool { startedAt.map { now - $0 < Self.timeLimit } == true }

    /// A check in progress.
    struct Check {
        var startedAt: Int64
        var derives: Bool
    }

    /// Returns the check to run now, if any.
    /// - Parameter earliestEnd: The earliest `waitsUntil` of the results that wait.
    mutating func start(earliestEnd: Int64?, at now: Int64) -> Check? {
        guard isWanted || earliestEnd != nil, now >= retryAt,
            now >= min(pausedUntil, (earliestEnd ?? .max) - 2 * duration),
            !isRunning(at: now)
        else { return nil }
        (startedAt, isWanted) = (now, false)
        return Check(startedAt: now, derives: !isSlow && lastDerivationAt > now - Self.recentDerivation)
    }

    /// - Parameter isUnderLoad: The next check waits until more results can share it.
    mutating func finish(_ check: Check, _ outcome: Outcome, isUnderLoad: Bool, at now: Int64) {
        if startedAt == check.startedAt { startedAt = nil }
        let elapsed: Int64 = now - check.startedAt
        isSlow = elapsed > Self.slowOperation * (check.derives ? 2 : 1)
        (retryAt, pausedUntil) = (now + Self.retryPause, .min)
        switch outcome {
        case .passed:
            (verdict, errorTimes, duration, retryAt) = (.usable, [:], elapsed, now)
            if isUnderLoad { pausedUntil = now + Self.pauseUnderLoad * elapsed }
        case .failed: (verdict, lastFailureAt) = (.damaged, now)
        case .forbidden: break
        case .deviceError, .lackOfCapacity:
            let errorTime: Int64 = errorTimes[outcome, default: 0] + elapsed + Self.retryPause
            let isRepeated: Bool = errorTimes.updateValue(errorTime, forKey: outcome) != nil
            let limit: Int64 = outcome == .deviceError ? Self.persistentError : Self.persistentLackOfCapacity
            guard isRepeated && errorTime > limit || lifetime > 0 else { return }
        case .interrupted: return
        }
        if verdict == .unknown { verdict = .usable }
        (finishedAt, wasUsedUnproved) = (now, false)
        validUntil = now + (outcome == .passed ? lifetime : Self.recent)
    }
}
