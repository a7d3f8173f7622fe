import ClusterModel
import RingLink
import TokenHostLink
import TokenOperations
import WireFormat

// Without a second HSM, nothing would reveal a damaged replica of a master key. The token host therefore checks the
// replica against its recorded proof before it releases an unchecked result. This needs neither a node nor a quorum.
// The check runs beside the call, and concurrent calls share it.

/// The latest check of each replica. An entry is invalid after its lifetime, or once the key's handle has changed.
final class ReplicaProofs: Sendable {
    enum Verdict { case usable, damaged, unknown }

    /// Times are those of `RingClock`.
    private struct Entry {
        var verdict: Verdict = .unknown
        /// When the check in progress began.
        var startedAt: Int64?
        /// When the latest check that was not interrupted ended.
        var finishedAt: Int64 = .min
        /// Until then, the check also covers later uses of the key.
        var validUntil: Int64 = .min
        var lastFailureAt: Int64 = .min
        var lastUncheckedAt: Int64 = .min
        var lastDerivationAt: Int64 = .min
        /// A result has been released without a check since `finishedAt`.
        var wasUsedUnproved: Bool = false
        /// The key is kept on this HSM alone, so the previous verdict applies while a check is late.
        var isCheckedRarely: Bool = false
        /// A check that derives would not fit into a call.
        var isSlow: Bool = false
        /// The checks in a row for which the HSM has returned a device error.
        var errors: (count: Int, since: Int64) = (0, 0)
    }

    /// How many checks a call waits for if each is interrupted.
    private static let attempts: Int = 16
    /// A busy HSM returns the same errors as a full one, but not to every check for this long.
    private static let persistenceNanoseconds: Int64 = 10_000_000_000
    /// Of one HSM operation.
    private static let slowNanoseconds: Int64 = 500_000_000
    private static let deadlineMilliseconds: Int64 = 5_000
    /// How long a failed or forbidden check counts, and how long a check covers the session keys from before it.
    private static let repeatNanoseconds: Int64 = 1_000_000_000
    /// For this long after a derivation, checks derive too.
    private static let derivationNanoseconds: Int64 = 10_000_000_000

    private let entries: Monitor<[[UInt8]: Entry]> = Monitor([:])
    private let receipts: ResultReceipts
    private let submit: @Sendable (EndpointJob) -> Bool

    init(receipts: ResultReceipts, submit: @escaping @Sendable (EndpointJob) -> Bool) {
        self.receipts = receipts
        self.submit = submit
    }

    func invalidate(_ key: [UInt8]) { entries.change { $0[key]?.validUntil = .min } }

    /// A caller that compares results has found no second HSM.
    func noteUnchecked(_ key: [UInt8]) { entries.change { $0[key]?.lastUncheckedAt = RingClock.now() } }

    func wasUnchecked(_ key: [UInt8], since: Int64) -> Bool {
        entries.look { $0[key]?.lastUncheckedAt ?? .min } > since
    }

    /// Notes a use of the key that begins now, and starts the check if its result will probably need one.
    /// - Parameter isCompared: The caller asks a second HSM. If that has just been absent, it probably still is.
    func willUse(_ key: [UInt8], rule: [UInt8], derives: Bool, isCompared: Bool) {
        start(key, rule) { entry, now in
            if derives { entry.lastDerivationAt = now }
            return now >= entry.validUntil
                && (!isCompared || entry.lastUncheckedAt > now - Self.repeatNanoseconds)
        }
    }

    /// Checks the replica if that is due, and waits for a part of the time until `deadline`.
    /// - Parameters:
    ///   - rule: The key's `CKA.proofRule`.
    ///   - since: When the replica was used. A session key from before a failed check stays wrong after a repair.
    ///   - latest: When a multi-part operation has last used it.
    func verdict(
        on key: [UInt8], rule: [UInt8], usedAt since: Int64, latest: Int64 = .min, until deadline: Int64
    ) -> Verdict {
        let now: Int64 = RingClock.now()
        func isCurrent(_ entry: Entry) -> Bool {
            now < entry.validUntil || entry.finishedAt > max(since, latest, now - Self.repeatNanoseconds)
        }
        let end: HostInstant = .now.adding(milliseconds: max(0, deadline - now) / 1_000_000 * 3 / 4)
        for _ in 0..<Self.attempts {
            start(key, rule) { entry, _ in !isCurrent(entry) }
            let settled: Entry? = entries.wait(until: end) {
                $0[key].flatMap { isCurrent($0) || $0.startedAt == nil ? $0 : nil }
            }
            guard let settled, !isCurrent(settled) else { break }
        }
        return entries.change { entries in
            let entry: Entry = entries[key] ?? Entry()
            if since <= entry.lastFailureAt || entry.verdict == .damaged { return .damaged }
            if entry.verdict == .usable, isCurrent(entry) || entry.isCheckedRarely { return .usable }
            // An HSM that is too slow to check a key within a call must still be able to serve a single caller.
            entries[key]?.wasUsedUnproved = true
            return entry.wasUsedUnproved ? .unknown : .usable
        }
    }

    private func start(_ key: [UInt8], _ rule: [UInt8], if isDue: (inout Entry, _ now: Int64) -> Bool) {
        let now: Int64 = RingClock.now()
        let started: Entry? = entries.change { entries in
            var entry: Entry = entries[key] ?? Entry()
            defer { entries[key] = entry }
            let isRunning: Bool =
                entry.startedAt.map { now - $0 < Self.deadlineMilliseconds * 1_000_000 } == true
            guard isDue(&entry, now), !isRunning else { return nil }
            entry.startedAt = now
            return entry
        }
        guard let started else { return }
        guard let expected = try? CBORDecoder.decode(ExpectedProof.self, from: rule) else {
            return finish(key, .forbidden)
        }
        let derives: Bool = !started.isSlow && started.lastDerivationAt > now - Self.derivationNanoseconds
        let job = EndpointJob(
            number: 0, request: .verify(expected.replica, challenge: expected.challenge),
            deadline: .now.adding(milliseconds: Self.deadlineMilliseconds), expected: expected,
            prefersDerivation: derives
        ) { [self] result in
            entries.change {
                $0[key]?.isSlow = RingClock.now() - now > Self.slowNanoseconds * (derives ? 2 : 1)
                $0[key]?.isCheckedRarely = expected.lifetimeMilliseconds > 0
            }
            finish(key, Outcome(result, expected))
        }
        if !submit(job) { finish(key, .interrupted) }
    }

    private func finish(_ key: [UInt8], _ outcome: Outcome) {
        entries.change { entries in
            let now: Int64 = RingClock.now()
            var entry: Entry = entries[key] ?? Entry()
            defer { entries[key] = entry }
            entry.startedAt = nil
            var lifetime: Int64 = Self.repeatNanoseconds
            switch outcome {
            case .passed(let nanoseconds):
                (entry.verdict, entry.errors.count, lifetime) = (.usable, 0, nanoseconds)
            case .failed: (entry.verdict, entry.lastFailureAt) = (.damaged, now)
            case .forbidden: break
            case .deviceError:
                entry.errors = (entry.errors.count + 1, entry.errors.count == 0 ? now : entry.errors.since)
                let persists: Bool =
                    entry.errors.count > Self.attempts
                    && now - entry.errors.since > Self.persistenceNanoseconds
                guard persists || entry.isCheckedRarely else { return }
            case .interrupted: return
            }
            if entry.verdict == .unknown { entry.verdict = .usable }
            (entry.finishedAt, entry.validUntil, entry.wasUsedUnproved) = (now, now + lifetime, false)
        }
        if case .failed = outcome { receipts.note(.suspect, key, by: nil) }
    }
}

/// How one check has ended.
private enum Outcome {
    case passed(lifetimeNanoseconds: Int64)
    case failed
    /// An HSM whose policy has changed can refuse the check and still serve the application.
    case forbidden
    /// Counts as `forbidden` if it persists, as on an HSM that is full.
    case deviceError
    /// A timeout or a full queue, which shows nothing.
    case interrupted

    init(_ result: Result<EndpointReply, EndpointFailure>, _ expected: ExpectedProof) {
        if let isIntact = expected.proof.isReproduced(by: result) {
            self =
                isIntact ? .passed(lifetimeNanoseconds: expected.lifetimeMilliseconds * 1_000_000) : .failed
        } else if case .failure(let failure) = result, ErrorEvidence(failure) == .rejection {
            self = .forbidden
        } else if case .failure(let failure) = result,
            failure.returnValue != nil || ErrorEvidence(failure) == .ambiguous
        {
            self = .deviceError
        } else {
            self = .interrupted
        }
    }
}
