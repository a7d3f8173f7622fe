import ClusterModel
import RingLink
import TokenHostLink
import TokenOperations
import WireFormat

// Without a second HSM, nothing would reveal a damaged replica of a master key. The token host therefore checks the
// replica against its recorded proof before it releases an unchecked result. This needs neither a node nor a quorum.
// Results that wait at the same time share one check.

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
        /// A result has been released without a verdict.
        var wasUsedUnproved: Bool = false
    }

    private static let deadlineMilliseconds: Int64 = 5_000
    /// How long a failed or forbidden check counts, and how long a check covers the session keys from before it.
    private static let repeatNanoseconds: Int64 = 1_000_000_000

    private let entries: Monitor<[[UInt8]: Entry]> = Monitor([:])
    private let receipts: ResultReceipts
    private let submit: @Sendable (EndpointJob) -> Bool

    init(receipts: ResultReceipts, submit: @escaping @Sendable (EndpointJob) -> Bool) {
        self.receipts = receipts
        self.submit = submit
    }

    func invalidate(_ key: [UInt8]) { entries.change { $0[key]?.validUntil = .min } }

    /// Checks the replica if that is due, and waits for a part of the time until `deadline`.
    /// - Parameters:
    ///   - rule: The key's `CKA.proofRule`.
    ///   - since: When the replica was used. A session key from before a failed check stays wrong after a repair.
    func verdict(on key: [UInt8], rule: [UInt8], usedAt since: Int64, until deadline: Int64) -> Verdict {
        let now: Int64 = RingClock.now()
        func isCurrent(_ entry: Entry) -> Bool {
            now < entry.validUntil || entry.finishedAt > max(since, now - Self.repeatNanoseconds)
        }
        let starts: Bool = entries.change { entries in
            let entry: Entry = entries[key] ?? Entry()
            let isRunning: Bool =
                entry.startedAt.map { now - $0 < Self.deadlineMilliseconds * 1_000_000 } == true
            guard !isCurrent(entry), !isRunning else { return false }
            entries[key, default: entry].startedAt = now
            return true
        }
        if starts { start(key, rule) }
        let end: HostInstant = .now.adding(milliseconds: max(0, deadline - now) / 1_000_000 * 3 / 4)
        let current: Entry? = entries.wait(until: end) { $0[key].flatMap { isCurrent($0) ? $0 : nil } }
        let entry: Entry = current ?? entries.look { $0[key] } ?? Entry()
        if since <= entry.lastFailureAt { return .damaged }
        guard entry.verdict == .unknown else { return entry.verdict }
        // An HSM that is too slow to check a key within a call must still be able to serve a single caller.
        return entries.change { exchange(&$0[key, default: entry].wasUsedUnproved, with: true) }
            ? .unknown : .usable
    }

    private func start(_ key: [UInt8], _ rule: [UInt8]) {
        guard let expected = try? CBORDecoder.decode(ExpectedProof.self, from: rule) else {
            return finish(key, .forbidden)
        }
        let job = EndpointJob(
            number: 0, request: .verify(expected.replica, challenge: expected.challenge),
            deadline: .now.adding(milliseconds: Self.deadlineMilliseconds), expected: expected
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
