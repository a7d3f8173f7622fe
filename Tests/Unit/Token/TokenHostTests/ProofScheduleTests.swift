import ClusterModel
import Testing

@testable import TokenHost

// When a token host checks a replica, and what calls do while the HSM has not responded.

@Suite final class ProofScheduleTests {
    private let millisecond: Int64 = 1_000_000
    private var schedule = ProofSchedule()
    private var now: Int64 = 0

    /// A use that begins now.
    private func use(waiting milliseconds: Int64 = 0) -> ProofSchedule.Use {
        .init(beganAt: now, provedAfter: now, waitsUntil: now + milliseconds * millisecond)
    }

    private func verdict(_ earlier: ProofSchedule.Use? = nil) -> ProofSchedule.Verdict? {
        schedule.verdict(on: earlier ?? use(), at: now)
    }

    private func start(for use: ProofSchedule.Use? = nil) -> ProofSchedule.Check? {
        schedule.start(earliestEnd: use?.waitsUntil, at: now).first
    }

    /// Takes 100 ms, including the pause after an error, and returns the alternative proof that it has used.
    @discardableResult
    private func check(_ outcome: ProofSchedule.Outcome, isUnderLoad: Bool = false) throws -> AlternativeProof
        .Function?
    {
        let check = try #require(start(for: use()))
        now += 90 * millisecond
        schedule.finish(check, outcome, isUnderLoad: isUnderLoad, at: now)
        now += 10 * millisecond
        return check.alternative
    }

    /// Ends every check in the same way for a time.
    private func keepChecking(_ outcome: ProofSchedule.Outcome, milliseconds: Int64) {
        for _ in 0..<milliseconds / 10 {
            let checks = schedule.start(earliestEnd: now, at: now)
            now += 10 * millisecond
            for check in checks { schedule.finish(check, outcome, isUnderLoad: false, at: now) }
        }
    }

    @Test func noResultPrecedesTheFirstProof() throws {
        schedule.lifetime = 86_400_000 * millisecond
        #expect(verdict() == .pending)
        try check(.passed)
        schedule.willUse(nil, isCompared: false, at: now)
        #expect(verdict(use(waiting: 1_500)) == .usable && start() == nil)
        schedule.invalidate()
        #expect(verdict(use(waiting: 1_500)) == nil)
    }

    @Test func anErrorNeitherBlocksTheOnlyReplicaNorClearsIt() throws {
        schedule.lifetime = 86_400_000 * millisecond
        try check(.error)
        #expect(verdict(use(waiting: 1_500)) == .usable)
        now += ProofSchedule.recent
        try check(.failed)
        try check(.error)
        #expect(verdict() == .damaged)
    }

    @Test(arguments: [ProofSchedule.Outcome.error, .forbidden, .interrupted], [0, 3])
    func onlyAPassedCheckReleasesAResult(outcome: ProofSchedule.Outcome, alternatives: Int) throws {
        schedule.alternatives.functions = Array(AlternativeProof.Function.allCases.prefix(alternatives))
        try check(.passed)
        let waiting = use(waiting: 60_000)
        keepChecking(outcome, milliseconds: 20_000)
        #expect(verdict(waiting) == nil && verdict() == (outcome == .interrupted ? .pending : .unproved))
        keepChecking(.passed, milliseconds: 200)
        #expect(verdict(waiting) == .usable && verdict() == .pending)
    }

    @Test func aConfirmedRejectionIsWithheldOnlyByAFailedCheck() throws {
        var confirmed = use(waiting: 60_000)
        confirmed.isOptional = true
        #expect(verdict(confirmed) == nil)
        try check(.forbidden)
        #expect(verdict(confirmed) == .usable)
        keepChecking(.failed, milliseconds: 200)
        #expect(verdict(confirmed) == .damaged)
    }

    @Test(
        arguments: [(ProofSchedule.Outcome.error, 5), (.forbidden, 1)],
        [ProofSchedule.Outcome.passed, .failed])
    func alternativesAreTriedInTurnOnceErrorsPersist(
        errors: (ProofSchedule.Outcome, Int), last: ProofSchedule.Outcome
    ) throws {
        schedule.alternatives.functions = [.cmac, .decryption]
        let waiting = use(waiting: 1_500)
        for _ in 0..<errors.1 { #expect(try check(errors.0) == nil) }
        #expect(try check(.forbidden) == .cmac && verdict(waiting) == nil)
        #expect(try check(last) == .decryption && verdict(waiting) == (last == .passed ? .usable : .damaged))
        #expect(try check(last) == .decryption)
        keepChecking(.passed, milliseconds: 1_000)
        #expect(try check(.passed) == nil)
    }

    @Test func anAlternativeDoesNotOverruleTheKeysProof() throws {
        schedule.alternatives.functions = [.cmac]
        try check(.failed)
        try check(.forbidden)
        let waiting = use(waiting: 1_500)
        #expect(try check(.passed) == .cmac && verdict(waiting) == .damaged)
    }

    @Test func anAlternativeTakesThePlaceOfACheckThatHangs() throws {
        schedule.alternatives.functions = [.cmac]
        let waiting = use(waiting: 1_500)
        try #require(start(for: waiting) != nil)
        now += 1_100 * millisecond
        #expect(try check(.passed) == .cmac && verdict(waiting) == .usable)
        now += ProofSchedule.timeLimit
        #expect(schedule.start(earliestEnd: now, at: now).map(\.alternative) == [.cmac])
        schedule.lastEncryptionAt = now
        #expect(verdict(waiting) == .pending)
        #expect(schedule.start(earliestEnd: now, at: now).map(\.alternative) == [nil])
    }

    @Test func aKeyOnASingleHSMKeepsItsOutcomeWhenACheckIsAbandoned() throws {
        schedule.lifetime = 10_000 * millisecond
        try check(.passed)
        now += 2 * schedule.lifetime
        let waiting = use(waiting: 1_500)
        try #require(start(for: waiting) != nil)
        now += 1_100 * millisecond
        schedule.lastEncryptionAt = now
        try #require(start(for: waiting) != nil)
        now += 500 * millisecond
        #expect(verdict(waiting) == .usable)
    }

    @Test(arguments: AlternativeProof.Function.allCases)
    func theApplicationsFunctionIsPreferredUnlessItHangs(used: AlternativeProof.Function) throws {
        schedule.alternatives.functions = AlternativeProof.Function.allCases
        schedule.willUse(used, isCompared: false, at: now)
        try check(.forbidden)
        #expect(start(for: use())?.alternative == used)
        now += 1_100 * millisecond
        #expect(start(for: use())?.alternative == (used == .cmac ? .decryption : .cmac))
    }

    @Test func aSlowHSMGetsNoSecondCheck() throws {
        schedule.alternatives.functions = [.cmac]
        let first = try #require(start(for: use()))
        now += 900 * millisecond
        schedule.finish(first, .passed, isUnderLoad: false, at: now)
        try #require(start(for: use()) != nil)
        now += 1_500 * millisecond
        #expect(start(for: use()) == nil)
    }

    @Test func waitingResultsShareACheckAndLaterOnesNeedAnother() throws {
        let first = use(waiting: 1_500)
        let running = try #require(start(for: first))
        now += millisecond
        let second = use(waiting: 1_500)
        #expect(start(for: second) == nil && verdict(first) == nil)
        now += millisecond
        schedule.finish(running, .passed, isUnderLoad: false, at: now)
        #expect([verdict(first), verdict(second), verdict(use(waiting: 1_500))] == [.usable, .usable, nil])
    }

    @Test(arguments: ["time", "idle worker", "deadline"]) func loadDelaysChecksAndTheirResults(end: String)
        throws
    {
        try check(.passed, isUnderLoad: true)
        var waiting = use(waiting: 1_500)
        #expect(start(for: waiting) == nil && verdict(waiting) == nil)
        switch end {
        case "time": now += 270 * millisecond
        case "idle worker": schedule.endPause()
        default: waiting = use(waiting: 150)
        }
        #expect(start(for: waiting) != nil)
    }

    @Test func aComparedCallStartsACheckOnlyAfterAnUncheckedResult() {
        schedule.willUse(nil, isCompared: true, at: now)
        #expect(start() == nil)
        schedule.lastUncheckedAt = now
        schedule.willUse(.derivation, isCompared: true, at: now)
        #expect(start()?.derives == true)
    }

    @Test func aHungCheckIsReplacedAtTheNextUse() {
        for (pause, starts) in [(0, true), (millisecond, false), (ProofSchedule.timeLimit, true)] {
            now += pause
            schedule.willUse(nil, isCompared: false, at: now)
            #expect((start() != nil) == starts)
        }
    }

    @Test func sessionKeysFromBeforeARepairStayUnusable() throws {
        let derived = use()
        try check(.failed)
        let later = use()
        try check(.passed)
        #expect([verdict(later), verdict(derived)] == [.usable, .damaged])
    }
}
