import ClusterModel
import Glibc
import RingLink
import Synchronization
import TokenHostLink
import TokenOperations
import WireFormat

// Without a second HSM, nothing would reveal a damaged replica of a master key. The token host therefore checks the
// replica against its recorded proof before it releases an unchecked result. This needs neither a node nor a quorum.
// A result that waits occupies no worker, so a busy HSM computes many results for each check.

/// Runs the `ProofSchedule` of each replica, and holds the results that wait for it.
final class ReplicaProofs: Sendable {
    typealias Completion = @Sendable (ProofSchedule.Verdict) -> Void

    private struct Entry {
        var schedule = ProofSchedule()
        /// Decoded again when the key's rule changes.
        var expected: ExpectedProof?
        var rule: [UInt8] = []
        var waiting: [(use: ProofSchedule.Use, completion: Completion)] = []
        var isActive: Bool { schedule.isWanted || !waiting.isEmpty }
    }

    private struct State {
        var entries: [[UInt8]: Entry] = [:]
        /// The keys that the timer looks at.
        var active: Set<[UInt8]> = []
        var hasTimer: Bool = false
    }

    /// What is done after the lock is released.
    private struct Effects {
        var checks: [ProofSchedule.Check] = []
        var expected: ExpectedProof?
        var verdicts: [(completion: Completion, verdict: ProofSchedule.Verdict)] = []
        var startsTimer: Bool = false
    }

    private static let tickMicroseconds: UInt32 = 5_000
    private static let waitingPerKey: Int = 1_024

    private let state: Mutex<State> = Mutex(State())
    private let lastEncryptionAt: Atomic<Int64> = Atomic(.min)
    private let receipts: ResultReceipts
    private let saturation: Saturation
    private let submit: @Sendable (EndpointJob) -> Bool

    init(
        receipts: ResultReceipts, saturation: Saturation,
        submit: @escaping @Sendable (EndpointJob) -> Bool
    ) {
        self.receipts = receipts
        self.saturation = saturation
        self.submit = submit
    }

    func invalidate(_ key: [UInt8]) { state.withLock { $0.entries[key]?.schedule.invalidate() } }

    /// A caller that compares results has found no second HSM.
    func noteUnchecked(_ key: [UInt8]) {
        state.withLock { $0.entries[key, default: Entry()].schedule.lastUncheckedAt = RingClock.now() }
    }

    /// The HSM has encrypted for an application.
    func noteEncryption() { lastEncryptionAt.store(RingClock.now(), ordering: .relaxed) }

    func wasUnchecked(_ key: [UInt8], since: Int64) -> Bool {
        state.withLock { $0.entries[key]?.schedule.lastUncheckedAt ?? .min } > since
    }

    /// Notes a use of the key that begins now, and starts the check if its result will probably need one.
    /// - Parameter rule: The key's `CKA.proofRule`.
    func willUse(_ key: [UInt8], rule: [UInt8], function: AlternativeProof.Function?, isCompared: Bool) {
        advance(key, rule: rule) { $0.schedule.willUse(function, isCompared: isCompared, at: $1) }
    }

    /// Nil if the result has to wait for a check.
    func verdict(on key: [UInt8], for use: ProofSchedule.Use) -> ProofSchedule.Verdict? {
        state.withLock { state in
            state.entries[key]?.schedule.lastEncryptionAt = lastEncryptionAt.load(ordering: .relaxed)
            return state.entries[key]?.schedule.verdict(on: use, at: RingClock.now())
        }
    }

    /// Calls `completion` once, on any thread. It must not block.
    func awaitVerdict(
        on key: [UInt8], rule: [UInt8], for use: ProofSchedule.Use, completion: @escaping Completion
    ) {
        advance(key, rule: rule) { entry, now in
            var use: ProofSchedule.Use = use
            if entry.waiting.count >= Self.waitingPerKey { use.waitsUntil = now }
            entry.waiting.append((use, completion))
        }
    }

    private func advance(_ key: [UInt8], rule: [UInt8]? = nil, _ change: (inout Entry, _ now: Int64) -> Void)
    {
        var effects = Effects()
        func update(_ entry: inout Entry, at now: Int64) -> Bool {
            if let rule, rule != entry.rule {
                (entry.rule, entry.expected) = (rule, try? CBORDecoder.decode(ExpectedProof.self, from: rule))
                entry.schedule.lifetime = (entry.expected?.lifetimeMilliseconds ?? 0) * 1_000_000
                entry.schedule.alternatives.functions = entry.expected?.alternatives?.map(\.function) ?? []
                entry.schedule.invalidate()
            }
            change(&entry, now)
            guard entry.isActive else { return false }
            entry.schedule.lastEncryptionAt = lastEncryptionAt.load(ordering: .relaxed)
            entry.waiting.removeAll { use, completion in
                guard let verdict = entry.schedule.verdict(on: use, at: now) else { return false }
                effects.verdicts.append((completion, verdict))
                return true
            }
            let end: Int64? = entry.waiting.lazy.map { $0.use.waitsUntil }.min()
            (effects.checks, effects.expected) = (
                entry.schedule.start(earliestEnd: end, at: now), entry.expected
            )
            return entry.isActive
        }
        state.withLock { state in
            guard update(&state.entries[key, default: Entry()], at: RingClock.now()) else { return }
            state.active.insert(key)
            effects.startsTimer = !exchange(&state.hasTimer, with: true)
        }
        for check in effects.checks { run(check, of: key, effects.expected) }
        for (completion, verdict) in effects.verdicts { completion(verdict) }
        if effects.startsTimer, (try? OwnedThread.start { [self] in runTimer() }) == nil {
            state.withLock { $0.hasTimer = false }
        }
    }

    /// Ends pauses and waits, for as long as there are any.
    private func runTimer() {
        while true {
            usleep(Self.tickMicroseconds)
            let keys: Set<[UInt8]> = state.withLock { state in
                state.hasTimer = !state.active.isEmpty
                return exchange(&state.active, with: [])
            }
            guard !keys.isEmpty else { return }
            let isUnderLoad: Bool = saturation.isUnderLoad
            for key in keys { advance(key) { entry, _ in if !isUnderLoad { entry.schedule.endPause() } } }
        }
    }

    private func run(_ check: ProofSchedule.Check, of key: [UInt8], _ expected: ExpectedProof?) {
        guard let expected else { return finish(check, of: key, .forbidden) }
        let job = EndpointJob(
            number: 0, request: .verify(expected.replica, challenge: expected.challenge),
            deadline: .now.adding(milliseconds: ProofSchedule.timeLimit / 1_000_000), expected: expected,
            prefersDerivation: check.derives,
            alternative: expected.alternatives?.first { $0.function == check.alternative }
        ) { [self] result in finish(check, of: key, outcome(of: result, expected)) }
        if !submit(job) { finish(check, of: key, .interrupted) }
    }

    private func finish(_ check: ProofSchedule.Check, of key: [UInt8], _ outcome: ProofSchedule.Outcome) {
        if outcome == .failed { receipts.note(.suspect, key, by: nil) }
        let isUnderLoad: Bool = saturation.isUnderLoad
        advance(key) { $0.schedule.finish(check, outcome, isUnderLoad: isUnderLoad, at: $1) }
    }

    private func outcome(of result: Result<EndpointReply, EndpointFailure>, _ expected: ExpectedProof)
        -> ProofSchedule.Outcome
    {
        if let isIntact = expected.proof.isReproduced(by: result) { return isIntact ? .passed : .failed }
        guard case .failure(let failure) = result else { return .interrupted }
        let evidence = ErrorEvidence(failure)
        if evidence == .rejection { return .forbidden }
        return failure.returnValue != nil || evidence == .ambiguous ? .error : .interrupted
    }
}
