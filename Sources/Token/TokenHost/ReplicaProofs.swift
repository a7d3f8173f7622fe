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
        var finishedAt: Int64 = .min
        /// Until then, the check also covers later uses of the key.
        var validUntil: Int64 = .min
        var lastFailureAt: Int64 = .min
        var lastUncheckedAt: Int64 = .min
        var lastDerivationAt: Int64 = .min
        /// A result has been released without a verdict.
        var wasUsedUnproved: Bool = false
    }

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
    func verdict(on key: [UInt8], rule: [UInt8], usedAt since: Int64, until deadline: Int64) -> Verdict {
        let now: Int64 = RingClock.now()
        func isCurrent(_ entry: Entry) -> Bool {
            now < entry.validUntil || entry.finishedAt > max(since, now - Self.repeatNanoseconds)
        }
        start(key, rule) { entry, _ in !isCurrent(entry) }
        let end: HostInstant = .now.adding(milliseconds: max(0, deadline - now) / 1_000_000 * 3 / 4)
        let current: Entry? = entries.wait(until: end) { $0[key].flatMap { isCurrent($0) ? $0 : nil } }
        let entry: Entry = current ?? entries.look { $0[key] } ?? Entry()
        if since <= entry.lastFailureAt { return .damaged }
        guard entry.verdict == .unknown else { return entry.verdict }
        // An HSM that is too slow to check a key within a call must still be able to serve a single caller.
        return entries.change { exchange(&$0[key, default: entry].wasUsedUnproved, with: true) }
            ? .unknown : .usable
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
        let job = EndpointJob(
            number: 0, request: .verify(expected.replica, challenge: expected.challenge),
            deadline: .now.adding(milliseconds: Self.deadlineMilliseconds), expected: expected,
            prefersDerivation: started.lastDerivationAt > now - Self.derivationNanoseconds
        ) { [self] in finish(key, Outcome($0, expected)) }
        if !submit(job) { finish(key, .interrupted) }
    }

    private func finish(_ key: [UInt8], _ outcome: Outcome) {
        entries.change { entries in
            let now: Int64 = RingClock.now()
            var entry: Entry = entries[key] ?? Entry()
            (entry.startedAt, entry.finishedAt, entry.validUntil) = (nil, now, now + Self.repeatNanoseconds)
            switch outcome {
            case .passed(let lifetime): (entry.verdict, entry.validUntil) = (.usable, now + lifetime)
            case .failed: (entry.verdict, entry.lastFailureAt) = (.damaged, now)
            case .forbidden: if entry.verdict == .unknown { entry.verdict = .usable }
            case .interrupted: entry.validUntil = now
            }
            entries[key] = entry
        }
        if case .failed = outcome { receipts.note(.suspect, key, by: nil) }
    }
}

/// How one check has ended.
private enum Outcome {
    case passed(lifetimeNanoseconds: Int64)
    case failed
    /// An HSM that is full, or whose policy has changed, can refuse the check and still serve the application.
    case forbidden
    /// A timeout or a device error, which shows nothing.
    case interrupted

    init(_ result: Result<EndpointReply, EndpointFailure>, _ expected: ExpectedProof) {
        if let isIntact = expected.proof.isReproduced(by: result) {
            self =
                isIntact ? .passed(lifetimeNanoseconds: expected.lifetimeMilliseconds * 1_000_000) : .failed
        } else if case .failure(let failure) = result,
            ErrorEvidence(failure) != .transient || failure.returnValue == CKR.DEVICE_MEMORY
        {
            self = .forbidden
        } else {
            self = .interrupted
        }
    }
}
