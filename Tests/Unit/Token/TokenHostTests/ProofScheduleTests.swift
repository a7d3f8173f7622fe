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
        schedule.start(earliestEnd: use?.waitsUntil, at: now)
    }

    /// Takes 100 ms, including the pause after an error.
    private func check(_ outcome: ProofSchedule.Outcome, isUnderLoad: Bool = false) throws {
        let check = try #require(start(for: use()))
        now += 90 * millisecond
        schedule.finish(check, outcome, isUnderLoad: isUnderLoad, at: now)
        now += 10 * millisecond
    }

    @Test func onlyOneResultPrecedesTheFirstProof() throws {
        schedule.lifetime = 86_400_000 * millisecond
        #expect([verdict(), verdict()] == [.usable, .unknown])
        try check(.passed)
        schedule.willUse(derives: false, isCompared: false, at: now)
        #expect(verdict(use(waiting: 1_500)) == .usable && start() == nil)
        schedule.invalidate()
        #expect(verdict(use(waiting: 1_500)) == nil)
    }

    @Test func anErrorNeitherBlocksTheOnlyReplicaNorClearsIt() throws {
        schedule.lifetime = 86_400_000 * millisecond
        try check(.lackOfCapacity)
        #expect([verdict(), verdict()] == [.usable, .usable])
        try check(.failed)
        try check(.lackOfCapacity)
        #expect(verdict() == .damaged)
    }

    @Test func aCheckThatDoesNotRunProvesNothing() throws {
        for _ in 0..<200 { try check(.interrupted) }
        #expect([verdict(), verdict()] == [.usable, .unknown])
    }

    @Test func aBusyHSMGetsOneResultForEachPassedCheck() throws {
        var verdicts = [verdict()]
        for passes in [true, false, false, true] {
            try check(passes ? .passed : .lackOfCapacity)
            verdicts.append(verdict())
        }
        #expect(verdicts == [.usable, .usable, .unknown, .unknown, .usable])
    }

    @Test(arguments: [(ProofSchedule.Outcome.deviceError, 5), (.lackOfCapacity, 100), (.forbidden, 0)])
    func anErrorMustPersistBeforeResultsAreReleased(outcome: ProofSchedule.Outcome, checks: Int) throws {
        for _ in 0..<2 {
            let waiting = use(waiting: 60_000_000)
            for _ in 0..<checks {
                try check(outcome)
                now += 60_000 * millisecond
            }
            #expect(verdict(waiting) == nil)
            try check(outcome)
            #expect(verdict(waiting) == .usable)
            try check(.passed)
        }
    }

    @Test func oneDeviceErrorOfABusyHSMReleasesNothing() throws {
        let waiting = use(waiting: 60_000)
        for _ in 0..<20 { try check(.lackOfCapacity) }
        try check(.deviceError)
        #expect(verdict(waiting) == nil)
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
        schedule.willUse(derives: false, isCompared: true, at: now)
        #expect(start() == nil)
        schedule.lastUncheckedAt = now
        schedule.willUse(derives: true, isCompared: true, at: now)
        #expect(start()?.derives == true)
    }

    @Test func aHungCheckIsReplacedAtTheNextUse() {
        for (pause, starts) in [(0, true), (millisecond, false), (ProofSchedule.timeLimit, true)] {
            now += pause
            schedule.willUse(derives: false, isCompared: false, at: now)
            #expect((start() != nil) == starts)
        }
    }

    @Test func sessionKeysFromBeforeARepairStayUnusable() throws {
        let derived = use()
        try check(.failed)
        try check(.passed)
        #expect([verdict(), verdict(derived)] == [.usable, .damaged])
    }
}
