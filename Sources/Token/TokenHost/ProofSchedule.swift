import ClusterModel

// Decides when one replica of a master key is checked, and which results a check covers. It has no clock and no
// thread; `ReplicaProofs` runs it. Times are in nanoseconds.
//
// Checks normally use the key's proof. While that keeps failing or is overdue, checks with an alternative proof run
// beside it, so that results wait neither for its errors nor for its recovery.

/// The state of the checks of one replica.
struct ProofSchedule {
    enum Verdict {
        case usable, damaged
        /// A check is still running, and may pass if the caller asks again.
        case pending
        /// The HSM has forbidden the checks, or returned errors for them.
        case unproved
    }

    /// How one check has ended.
    enum Outcome {
        case passed, failed
        /// An HSM whose policy has changed can refuse the check and still serve the application.
        case forbidden
        /// Counts as `forbidden` if it persists.
        case error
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
        /// Only a failed check withholds the result, as when a second HSM confirms it.
        var isOptional: Bool = false
    }

    /// A check in progress.
    struct Check {
        var startedAt: Int64
        var derives: Bool = false
        /// Nil if it uses the key's proof.
        var alternative: AlternativeProof.Function?
    }

    static let timeLimit: Int64 = 5_000_000_000
    /// How long a failed or forbidden check counts, and how long a check covers the session keys from before it.
    static let recent: Int64 = 1_000_000_000
    /// Shorter than a call waits by default, so that an error in the proof alone fails no call.
    private static let persistentError: Int64 = 500_000_000
    private static let slowOperation: Int64 = 500_000_000
    /// For this long after a derivation, checks derive too.
    private static let recentDerivation: Int64 = 10_000_000_000

    /// How long a passed check covers later uses. It is zero unless the key is kept on this HSM alone.
    var lifetime: Int64 = 0
    var alternatives: AlternativeProofChoice = AlternativeProofChoice()
    /// When the HSM has last encrypted for an application, with any key.
    var lastEncryptionAt: Int64 = .min
    /// When a caller that compares results has last found no second HSM.
    var lastUncheckedAt: Int64 = .min
    /// A use has begun whose result will probably need a check.
    private(set) var isWanted: Bool = false

    private var primary: ProofSeries = ProofSeries()
    /// For how long the primary checks have been ending with errors, not counting the time in which none was needed.
    private var errorTime: Int64 = 0
    /// When the latest check that gave a verdict ended.
    private var finishedAt: Int64 = .min
    /// Until then, that check also covers later uses of the key.
    private var validUntil: Int64 = .min
    /// Until then, a use that can do without a proof does not wait for one.
    private var unprovableUntil: Int64 = .min
    private var lastFailureAt: Int64 = .min
    private var lastDerivationAt: Int64 = .min
    private var lastFunction: AlternativeProof.Function?
    private var lastAbandonedAt: Int64 = .min
    /// A check that derives would not fit into a call.
    private var isSlow: Bool = false

    private var isDamaged: Bool { primary.showsDamage || alternatives.showsDamage }
    private var isPrimaryFailing: Bool { errorTime >= Self.persistentError }

    /// The key's handle has changed.
    mutating func invalidate() { validUntil = .min }

    /// The load has ended, so that results gain nothing by waiting for each other.
    mutating func endPause() {
        primary.pausedUntil = .min
        alternatives.endPauses()
    }

    /// - Parameter isCompared: The caller asks a second HSM. If that has just been absent, it probably still is.
    mutating func willUse(_ function: AlternativeProof.Function?, isCompared: Bool, at now: Int64) {
        if function == .derivation { lastDerivationAt = now } else { lastFunction = function ?? lastFunction }
        guard now >= max(validUntil, unprovableUntil),
            !(alternative(at: now).map { alternatives[$0] } ?? primary).isRunning(at: now)
        else { return }
        if !isCompared || lastUncheckedAt > now - Self.recent { isWanted = true }
    }

    /// Nil while the result has to wait.
    func verdict(on use: Use, at now: Int64) -> Verdict? {
        // A key that is kept on a single HSM must be as available as it would be without the cluster.
        let isOptional: Bool = use.isOptional || lifetime > 0
        let isCovered: Bool =
            now < validUntil || finishedAt > max(use.provedAfter, lastAbandonedAt) && !shouldAbandon(at: now)
            || isOptional && now < unprovableUntil
        guard isCovered || now >= use.waitsUntil else { return nil }
        if use.beganAt <= lastFailureAt || isDamaged { return .damaged }
        if isCovered || use.isOptional || lifetime > 0 && (finishedAt > .min || isPrimaryFailing) {
            return .usable
        }
        return !primary.hasError || alternative(at: now) != nil && alternatives.mayPass(at: now)
            ? .pending : .unproved
    }

    /// Whether encryption works, so that only the running check hangs. An alternative would miss a fault in encryption,
    /// so results wait for a new check.
    private func shouldAbandon(at now: Int64) -> Bool {
        !isPrimaryFailing && primary.isOverdue(at: lastEncryptionAt)
            && lastAbandonedAt <= now - Self.timeLimit
    }

    private func hasDerived(at now: Int64) -> Bool { lastDerivationAt > now - Self.recentDerivation }

    /// Nil while the key's proof works.
    private func alternative(at now: Int64) -> AlternativeProof.Function? {
        guard isPrimaryFailing || primary.isOverdue(at: now) else { return nil }
        return alternatives.choose(
            preferring: hasDerived(at: now) ? .derivation : lastFunction, encryptionHangs: !isPrimaryFailing,
            at: now)
    }

    /// Returns the checks to run now.
    /// - Parameter earliestEnd: The earliest `waitsUntil` of the results that wait.
    mutating func start(earliestEnd: Int64?, at now: Int64) -> [Check] {
        guard isWanted || earliestEnd != nil else { return [] }
        var checks: [Check] = []
        if shouldAbandon(at: now) { (primary.startedAt, lastAbandonedAt) = (nil, now) }
        let function: AlternativeProof.Function? = alternative(at: now)
        if let function, alternatives[function].mayStart(earliestEnd: earliestEnd, at: now) {
            alternatives[function].startedAt = now
            checks.append(Check(startedAt: now, alternative: function))
        }
        // Each check that hangs holds a thread, so it is otherwise replaced only if no alternative passes.
        let isBypassed: Bool =
            primary.startedAt.map { $0 < finishedAt } == true && !isDamaged
            && function.map { alternatives[$0].mayPass(at: now) } == true
        if !isBypassed, primary.mayStart(earliestEnd: earliestEnd, at: now) {
            primary.startedAt = now
            checks.append(Check(startedAt: now, derives: !isSlow && hasDerived(at: now)))
        }
        if !checks.isEmpty { isWanted = false }
        return checks
    }

    /// - Parameter isUnderLoad: The next check waits until more results can share it.
    mutating func finish(_ check: Check, _ outcome: Outcome, isUnderLoad: Bool, at now: Int64) {
        if let function = check.alternative {
            alternatives[function].finish(check, outcome, isUnderLoad: isUnderLoad, at: now)
            if alternatives[function].hasError {
                alternatives[function].retryAt = now + ProofSeries.longRetryPause
            }
            if outcome == .passed, check.startedAt < lastAbandonedAt { return }
        } else {
            primary.finish(check, outcome, isUnderLoad: isUnderLoad, at: now)
            notePrimary(outcome, of: check, at: now)
        }
        switch outcome {
        case .passed, .failed:
            if outcome == .failed { lastFailureAt = now }
            (finishedAt, unprovableUntil) = (now, .min)
            validUntil = now + (isDamaged ? Self.recent : lifetime)
        case .forbidden, .error:
            guard isPrimaryFailing, !alternatives.mayPass(at: now) else { return }
            unprovableUntil = now + Self.recent
            primary.retryAt = min(primary.retryAt, now + ProofSeries.longRetryPause)
        case .interrupted: break
        }
    }

    private mutating func notePrimary(_ outcome: Outcome, of check: Check, at now: Int64) {
        let elapsed: Int64 = now - check.startedAt
        isSlow = elapsed > Self.slowOperation * (check.derives ? 2 : 1)
        switch outcome {
        case .passed, .failed:
            errorTime = 0
            alternatives.reset()
        case .error where lifetime == 0: errorTime += elapsed + ProofSeries.retryPause
        case .forbidden, .error: errorTime = Self.persistentError
        case .interrupted: return
        }
        if isPrimaryFailing { primary.retryAt = now + Self.recent }
    }
}
