import ClusterModel
import RingLink
import TokenHostLink
import WireFormat

// Without a second HSM, nothing would reveal a damaged replica of a master key. The token host therefore checks the
// replica against its recorded proof before it releases an unchecked result. This needs neither a node nor a quorum.

/// The latest check of each replica. An entry is invalid after its lifetime, or once the key's handle has changed.
final class ReplicaProofs: Sendable {
    enum Verdict { case usable, damaged, unknown }

    /// Times are those of `RingClock`.
    private struct Entry {
        var verdict: Verdict = .unknown
        /// When the check in progress began.
        var startedAt: Int64?
        /// The next check begins early, so that calls under steady load do not wait for it.
        var renewAt: Int64 = .min
        var validUntil: Int64 = .min
        var lastFailureAt: Int64 = .min
    }

    private static let deadlineMilliseconds: Int64 = 5_000
    /// A check lasts for at least this many times its own duration, so that it cannot occupy a slow HSM.
    private static let lifetimeFactor: Int64 = 10
    /// How long a failed or inconclusive check counts.
    private static let retryNanoseconds: Int64 = 1_000_000_000

    private let entries: Monitor<[[UInt8]: Entry]> = Monitor([:])
    private let receipts: ResultReceipts
    private let submit: @Sendable (EndpointJob) -> Bool

    init(receipts: ResultReceipts, submit: @escaping @Sendable (EndpointJob) -> Bool) {
        self.receipts = receipts
        self.submit = submit
    }

    func invalidate(_ key: [UInt8]) {
        entries.change { entries in
            entries[key]?.renewAt = .min
            entries[key]?.validUntil = .min
        }
    }

    /// Checks the replica if that is due, and waits for a part of the time until `deadline`.
    /// - Parameters:
    ///   - rule: The key's `CKA.proofRule`.
    ///   - since: When the replica was used. A session key from before a failed check stays wrong after a repair.
    func verdict(on key: [UInt8], rule: [UInt8], usedAt since: Int64, until deadline: Int64) -> Verdict {
        let now: Int64 = RingClock.now()
        let starts: Bool = entries.change { entries in
            let entry: Entry = entries[key] ?? Entry()
            let isRunning: Bool =
                entry.startedAt.map { now - $0 < Self.deadlineMilliseconds * 1_000_000 } == true
            guard now >= entry.renewAt, !isRunning else { return false }
            entries[key, default: entry].startedAt = now
            return true
        }
        if starts { start(key, rule, at: now) }
        let end: HostInstant = .now.adding(milliseconds: max(0, deadline - now) / 1_000_000 * 3 / 4)
        let current: Entry? = entries.wait(until: end) { $0[key].flatMap { now < $0.validUntil ? $0 : nil } }
        let entry: Entry = current ?? entries.look { $0[key] } ?? Entry()
        if since <= entry.lastFailureAt { return .damaged }
        // An HSM that is too slow to check a key within a call must still be able to serve a single caller.
        return entry.verdict == .unknown && starts ? .usable : entry.verdict
    }

    private func start(_ key: [UInt8], _ rule: [UInt8], at start: Int64) {
        guard let expected = try? CBORDecoder.decode(ExpectedProof.self, from: rule) else {
            return finish(key, isIntact: nil, lifetime: 0, since: start)
        }
        let job = EndpointJob(
            number: 0, request: .verify(expected.replica, challenge: expected.challenge),
            deadline: .now.adding(milliseconds: Self.deadlineMilliseconds)
        ) { [self] result in
            finish(
                key, isIntact: expected.proof.isReproduced(by: result),
                lifetime: expected.lifetimeMilliseconds * 1_000_000, since: start)
        }
        if !submit(job) { finish(key, isIntact: nil, lifetime: 0, since: start) }
    }

    private func finish(_ key: [UInt8], isIntact: Bool?, lifetime: Int64, since start: Int64) {
        let now: Int64 = RingClock.now()
        let lasts: Int64 =
            isIntact == true ? max(lifetime, (now - start) * Self.lifetimeFactor) : Self.retryNanoseconds
        entries.change { entries in
            var entry: Entry = entries[key] ?? Entry()
            (entry.startedAt, entry.renewAt, entry.validUntil) = (nil, now + lasts / 4 * 3, now + lasts)
            if isIntact == false {
                (entry.verdict, entry.lastFailureAt) = (.damaged, now)
            } else if isIntact == true || entry.verdict == .unknown {
                // An HSM that is full can refuse the check and still serve the application.
                entry.verdict = .usable
            }
            entries[key] = entry
        }
        if isIntact == false { receipts.note(.suspect, key, by: nil) }
    }
}
