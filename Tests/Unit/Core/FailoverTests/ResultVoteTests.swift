import ClusterModel
import Failover
import TestSelection
import Testing

// Calls that need answers from several HSMs, driven in virtual time.

private typealias World = VoteWorld

@Suite struct ResultVoteTests {
    private let right = ResultVote.Ballot.result(World.right)
    private static let turns = TestSelection.cases(0..<UInt64(12), first: 3)

    @Test(arguments: turns) func twoDifferentHSMsAreAskedAtOnce(turn: UInt64) {
        var world = World([.right, .right, .right], firstTurn: turn)
        #expect(world.call(.compared) == .confirmed(right))
        #expect(world.askedAtOnce == 2 && Set(world.asked).count == 2 && world.asked.count == 2)
        #expect(world.call(.first) == .unconfirmed(right) && world.asked.count == 1)
    }

    @Test(arguments: turns) func outvotedHSMIsNotTrustedAlone(turn: UInt64) {
        var world = World([.wrong(1), .right, .right], firstTurn: turn)
        var wasAsked = false
        for _ in 0..<20 {
            world.now = world.now + .milliseconds(100)
            #expect(world.call(.compared) == .confirmed(right))
            wasAsked = wasAsked || world.asked.contains(0)
            if wasAsked { #expect(world.call(.first) == .unconfirmed(right)) }
        }
        world.hsms = [.wrong(1), .down, .down]
        #expect(wasAsked)
        guard case .failed = world.call(.compared) else {
            Issue.record("the outvoted HSM has answered")
            return
        }
    }

    @Test(arguments: turns) func outvotedHSMStillServesItsOtherKeys(turn: UInt64) {
        var world = World([.wrong(1), .right, .right], firstTurn: turn)
        while !world.asked.contains(0) {
            world.now = world.now + .milliseconds(100)
            _ = world.call(.compared)
        }
        world.hsms = [.right, .wrong(1), .right]
        #expect(world.call(.compared) == .confirmed(right))
        world.eligible = EndpointSet(0)
        #expect(world.call(.first) == .unconfirmed(right))
    }

    @Test(arguments: turns, [2, 3]) func resultThatEveryHSMRandomizesIsUnchecked(turn: UInt64, count: Int) {
        var world = World(Array(repeating: .random, count: count), firstTurn: turn)
        #expect(world.call(.compared) == .failed(.disagreement))
        world.mayBeRandomized = true
        for rule in [ResultVote.Rule.compared, .sampled] {
            if case .unconfirmed(.result) = world.call(rule) { continue }
            Issue.record("the rule \(rule) has returned no unchecked result")
        }
        #expect(world.call(.required) == .failed(.unconfirmed))
        world.hsms[0] = .right
        #expect(world.call(.compared) == .failed(.disagreement))
    }

    @Test(arguments: turns) func oneRejectionDoesNotMakeInputInvalid(turn: UInt64) {
        var world = World([.rejecting, .right, .right], firstTurn: turn)
        #expect([.confirmed(right), .unconfirmed(right)].contains(world.call(.first)))
        world = World([.rejecting, .rejecting, .rejecting], firstTurn: turn)
        #expect(world.call(.first) == .confirmed(.invalidInput) && world.asked.count == 2)
        world = World([.rejecting, .hung], firstTurn: turn)
        #expect(world.call(.first) == .unconfirmed(.invalidInput))
    }

    @Test(arguments: turns) func disagreementWithoutMajorityFails(turn: UInt64) {
        let cases: [[World.Behaviour]] = [
            [.wrong(1), .right], [.wrong(1), .right, .down], [.wrong(1), .right, .hung],
            [.wrong(1), .wrong(2), .right],
        ]
        for hsms in cases {
            var world = World(hsms, firstTurn: turn)
            #expect(world.call(.compared) == .failed(.disagreement))
        }
    }

    @Test(arguments: turns) func repetitionDecidesAnIntermittentFaultOfOneOfTwo(turn: UInt64) {
        var world = World([.wrongAtFirst(1), .right], firstTurn: turn)
        #expect(world.call(.compared) == .confirmed(right))
    }

    @Test(arguments: turns) func onlyReachableHSMAnswersUncheckedUnlessCheckIsRequired(turn: UInt64) {
        for other in [World.Behaviour.down, .hung] {
            var world = World([.right, other], firstTurn: turn)
            #expect(world.call(.compared) == .unconfirmed(right))
            #expect(world.call(.required) == .failed(.unconfirmed))
        }
    }

    @Test(arguments: turns) func hungSecondHSMDelaysOnlyTheFirstCall(turn: UInt64) {
        var world = World([.right, .hung], firstTurn: turn)
        #expect(world.call(.compared) == .unconfirmed(right))
        let before = world.now
        #expect(world.call(.compared) == .unconfirmed(right))
        #expect(world.now - before == .milliseconds(1))
        // What is known about its silence expires.
        world.hsms[1] = .right
        world.now = world.now + .seconds(4)
        #expect(world.call(.compared) == .confirmed(right))
    }

    private static let busy = World.Behaviour.ending(
        .failure(Classification(returnValue: UInt(CKR.DEVICE_MEMORY), failureClass: .capacity)))
    private static let queueFull = World.Behaviour.ending(
        .failure(Classification(returnValue: nil, failureClass: .capacity)))

    @Test(arguments: turns) func slowHSMIsAwaited(turn: UInt64) {
        var world = World([.right, .right], firstTurn: turn)
        for _ in 0..<10 {
            world.hsms[1] = .slow(until: world.now + .milliseconds(1_900))
            #expect(world.call(.compared) == .confirmed(right))
        }
    }

    @Test(arguments: turns) func resultIsRefusedWhileAnyOtherHSMIsBusy(turn: UInt64) {
        for busy in [Self.busy, Self.queueFull, .ending(.overloaded), .servingOthers] {
            for third in [[], [busy], [.down], [.hung], [.inferring]] {
                for first in [World.Behaviour.wrong(1), .right] {
                    var world = World([first, busy] + third, firstTurn: turn)
                    for _ in 0..<3 { #expect(world.call(.compared) == .failed(.confirmationOverdue)) }
                }
            }
            var world = World([.rejecting, busy], firstTurn: turn)
            #expect(world.call(.compared) == .failed(.confirmationOverdue))
        }
    }

    @Test(arguments: turns) func overloadedHSMNeverBecomesAbsent(turn: UInt64) {
        var world = World([.wrong(1), .ending(.overloaded)], firstTurn: turn)
        for _ in 0..<30 { #expect(world.call(.compared) == .failed(.confirmationOverdue)) }
    }

    @Test(arguments: turns) func hsmThatNeverConfirmsAMechanismStopsItForFiveDeadlinesOnly(turn: UInt64) {
        for failing in [Self.busy, .servingOthers] {
            var world = World([.right, .right], firstTurn: turn)
            var outcomes: [World.Outcome] = []
            for _ in 0..<6 {
                world.hsms[1] = failing
                outcomes.append(world.call(.compared, mechanism: 1))
                world.hsms[1] = .right
                #expect(world.call(.compared, mechanism: 2) == .confirmed(right))
            }
            #expect(outcomes.prefix(4).allSatisfy { $0 == .failed(.confirmationOverdue) })
            #expect(outcomes.suffix(2).allSatisfy { $0 == .unconfirmed(right) })
            world.now = world.now + .seconds(4)
            #expect(world.call(.compared, mechanism: 1) == .confirmed(right))
            world.hsms[1] = failing
            #expect(world.call(.compared, mechanism: 1) == .failed(.confirmationOverdue))
        }
    }

    @Test(arguments: turns) func saturatedHSMIsNotAbsentAlthoughNoReplyComesInTime(turn: UInt64) {
        var world = World([.right, .hung], firstTurn: turn)
        #expect(world.call(.compared) == .unconfirmed(right))
        for route in [2, 3] { world.router.setSaturated(true, at: route) }
        for _ in 0..<10 {
            #expect(world.call(.compared) == .failed(.confirmationOverdue))
            #expect(world.asked.sorted() == [0, 1])
        }
        for route in [2, 3] { world.router.setSaturated(false, at: route) }
        #expect(world.call(.compared) == .unconfirmed(right))
    }

    @Test(arguments: turns) func shortWaitShowsNoAbsence(turn: UInt64) {
        var world = World([.right, .hung], firstTurn: turn)
        #expect(world.call(.compared, within: .milliseconds(500)) == .failed(.confirmationOverdue))
        world.hsms[0] = .slow(until: world.now + .milliseconds(1_500))
        #expect(world.call(.compared) == .failed(.confirmationOverdue))
    }

    @Test(arguments: turns) func timeoutsOfProbesAndOptionalAnswersExemptNoCall(turn: UInt64) throws {
        var world = World([.right, .hung], firstTurn: turn)
        _ = world.call(.paired)
        world.now = world.now + .seconds(1)
        let probed = try #require(world.router.takeProbe(at: world.now))
        world.now = world.now + .seconds(2)
        world.router.probed(probed, succeededIn: nil, at: world.now)
        world.hsms[1] = .slow(until: world.now + .seconds(1))
        #expect(world.call(.compared) == .confirmed(right))
    }

    @Test(arguments: turns) func failedHSMDelaysNoCall(turn: UInt64) {
        var world = World([.right, .down], firstTurn: turn)
        let before = world.now
        #expect(world.call(.compared) == .unconfirmed(right))
        #expect(world.now - before == .milliseconds(3))
    }

    @Test(arguments: turns) func sampleWaitsForAnHSMThatMakesProgressButIsNotRefused(turn: UInt64) {
        var world = World([.right, .servingOthers], firstTurn: turn)
        let before = world.now
        #expect(world.call(.sampled) == .unconfirmed(right))
        #expect(world.now - before == world.router.settings.deadline)
    }

    @Test(arguments: turns) func thirdHSMReplacesAHungOne(turn: UInt64) {
        var world = World([.hung, .right, .right], firstTurn: turn)
        #expect(world.call(.required) == .confirmed(right))
    }

    @Test(arguments: turns) func inferredErrorNeedsEveryHSM(turn: UInt64) {
        var world = World([.inferring, .inferring, .right], firstTurn: turn)
        #expect(world.call(.compared) == .unconfirmed(right))
        #expect(world.call(.first) == .unconfirmed(right))
        world = World([.inferring, .inferring, .inferring], firstTurn: turn)
        #expect(world.call(.first) == .unconfirmed(.inference) && Set(world.asked).count == 3)
        #expect(!world.router.hasEjected)
    }

    @Test(arguments: turns) func requiredChecksReportInvalidInputIfTwoHSMsRejectIt(turn: UInt64) {
        var world = World([.rejecting, .inferring, .rejecting], firstTurn: turn)
        #expect(world.call(.required) == .confirmed(.invalidInput))
        world = World([.rejecting, .inferring], firstTurn: turn)
        #expect(world.call(.required) == .unconfirmed(.invalidInput))
        world = World([.rejecting, .voting(.malformedInput)], firstTurn: turn)
        #expect(world.call(.required) == .unconfirmed(.invalidInput) && world.asked.count == 2)
        for hsms in [
            [World.Behaviour.rejecting, .down], [.rejecting, .voting(.abstention)], [.inferring, .down],
        ] {
            world = World(hsms, firstTurn: turn)
            #expect(world.call(.required) == .failed(.unconfirmed))
        }
    }

    @Test(arguments: turns) func deviceErrorDoesNotConfirmThatInputIsInvalid(turn: UInt64) {
        var world = World([.rejecting, .inferring, .right], firstTurn: turn)
        #expect(world.call(.compared) == .failed(.disagreement))
    }

    private static let errors: [AttemptOutcome] = [
        .isolatedError(CKR.DEVICE_ERROR),
        .failure(Classification(returnValue: UInt(CKR.DEVICE_ERROR), failureClass: .gone)),
        .failure(Classification(returnValue: 0x8000_0035, failureClass: .ambiguous)),
    ]

    @Test(arguments: turns, errors) func passingErrorsExemptNoResult(turn: UInt64, error: AttemptOutcome) {
        for routes in [3, 4] {
            var world = World([.right, .right], firstTurn: turn)
            world.eligible = EndpointSet(first: routes)
            for count in 1...5 {
                world.hsms[1] = .failingAtFirst(count, error)
                #expect(world.call(.compared) == .confirmed(right))
            }
        }
        var world = World([.right, .hung, .failingAtFirst(2, error)], firstTurn: turn)
        #expect(world.call(.compared) == .confirmed(right))
    }

    private static let latencies = [0, 350, 650, 700, 1_000, 1_400].map { Duration.milliseconds($0) }

    @Test(arguments: [1, 2, 3, 5], errors + [.refused])
    func oneErrorReleasesNoWrongAnswerAtAnyLatency(routes: Int, error: AttemptOutcome) {
        for latency in Self.latencies {
            for faulty in [World.Behaviour.wrong(1), .rejecting, .inferring] {
                var world = World([faulty, .failingAtFirst(1, error)], routes: routes)
                world.latency = latency
                for _ in 0..<2 {
                    let outcome = world.call(.compared)
                    if case .failed = outcome { continue }
                    #expect(outcome == .unconfirmed(right), "\(faulty), \(latency)")
                }
            }
        }
    }

    @Test(arguments: [1, 2, 3, 5], errors + [.refused])
    func persistentErrorsFailOnlyTheFirstCallsAtAnyLatency(routes: Int, error: AttemptOutcome) {
        for latency in Self.latencies {
            for (pause, isSaturated) in [(0, false), (0, true), (1, true), (60, false), (60, true)] {
                var world = World([.right, .ending(error)], routes: routes)
                world.latency = latency
                for route in routes..<2 * routes { world.router.setSaturated(isSaturated, at: route) }
                let failed = (0..<20).filter { _ in
                    world.now = world.now + .seconds(pause)
                    return world.call(.compared) != .unconfirmed(right)
                }
                let limit = latency * max(3, routes) < .seconds(2) ? 0 : max(2, routes - 1)
                #expect(failed.allSatisfy { $0 < limit }, "\(latency), \(pause), \(isSaturated): \(failed)")
            }
        }
    }

    @Test(arguments: errors + [.refused]) func errorsOnTwoRoutesDoNotExemptTheThird(error: AttemptOutcome) {
        var world = World([.wrong(1), .ending(error)], routes: 3)
        (world.latency, world.lateRoutes) = (.milliseconds(700), EndpointSet(5))
        world.router.setSaturated(true, at: 5)
        for _ in 0..<10 { #expect(world.call(.compared) == .failed(.confirmationOverdue)) }
    }

    @Test(arguments: errors) func persistentErrorsCostLaterCallsOneRequest(error: AttemptOutcome) {
        var world = World([.right, .ending(error)])
        world.eligible = EndpointSet(first: 3)
        for requests in [6, 1, 1] {
            #expect(world.call(.compared) == .unconfirmed(right))
            #expect(world.asked.count { $0 == 1 } == requests)
        }
        world.hsms[1] = .failingAtFirst(1, error)
        #expect(world.call(.compared, mechanism: 1) == .confirmed(right))
        #expect(world.call(.compared) == .confirmed(right))
        world.hsms[1] = .failingAtFirst(1, error)
        #expect(world.call(.compared) == .confirmed(right))
    }

    @Test func aRefusalIsRepeatedUntilItProvesPermanent() {
        var world = World([.right, .failingAtFirst(5, .refused)])
        world.eligible = EndpointSet(first: 3)
        #expect(world.call(.compared) == .confirmed(right))
        world.hsms[1] = .ending(.refused)
        for requests in [6, 1, 1] {
            #expect(world.call(.compared) == .unconfirmed(right))
            #expect(world.asked.count { $0 == 1 } == requests)
        }
    }

    @Test(arguments: turns) func everyRouteMustRefuseOnce(turn: UInt64) {
        var world = World([.right, .voting(.abstention)], routes: 7, firstTurn: turn)
        for requests in [7, 1, 1] {
            #expect(world.call(.compared) == .unconfirmed(right))
            #expect(world.asked.count { $0 == 1 } == requests)
        }
    }

    @Test(arguments: [AttemptOutcome.refused, .isolatedError(CKR.DEVICE_ERROR)])
    func anHSMGetsCallsAgainAfterAnErrorOnItsNearestRoute(error: AttemptOutcome) {
        var world = World([.right, .right, .ending(error)])
        for route in 0..<6 {
            world.router.setCondition(isReady: true, outstanding: 0, distance: route % 2, at: route)
        }
        world.eligible = EndpointSet(0).union(EndpointSet(4))
        _ = world.call(.compared)
        (world.hsms[2], world.eligible) = (.right, .all)
        var asked: Set<Int> = []
        for _ in 0..<30 {
            world.now = world.now + .seconds(1)
            #expect(world.call(.compared) == .confirmed(right))
            asked.formUnion(world.asked)
        }
        #expect(asked == [0, 1, 2])
    }

    @Test(arguments: errors + [.refused]) func aRequiredConfirmationIsRepeated(error: AttemptOutcome) {
        var world = World([.right, .failingAtFirst(3, error)], routes: 1)
        #expect(world.call(.required) == .confirmed(right))
        world.hsms[1] = .ending(error)
        for _ in 0..<10 { #expect(world.call(.required) == .failed(.unconfirmed)) }
        world.hsms[1] = .right
        #expect(world.call(.required) == .confirmed(right))
    }

    @Test func aTimeoutDoesNotEndPersistentRefusals() {
        var world = World([.right, .ending(.refused)], routes: 1)
        world.router.setSaturated(true, at: 1)
        _ = world.call(.compared)
        world.hsms[1] = .hung
        #expect(world.call(.compared) == .failed(.confirmationOverdue))
        world.hsms[1] = .ending(.refused)
        #expect(world.call(.compared) == .unconfirmed(right) && world.asked.count == 2)
    }

    @Test func aRejectionEndsASeriesOfErrors() {
        var world = World([.right, .ending(.refused)], routes: 1)
        _ = world.call(.compared)
        world.hsms = [.rejecting, .rejecting]
        _ = world.call(.compared)
        world.hsms = [.right, .failingAtFirst(1, .refused)]
        #expect(world.call(.compared) == .confirmed(right))
    }

    @Test(arguments: turns, [2, 3]) func oneHungRouteDoesNotMakeADistantHSMAbsent(turn: UInt64, hung: Int) {
        var world = World([.right, .right], firstTurn: turn)
        world.latency = .milliseconds(700)
        for late in [EndpointSet(), EndpointSet(hung)] {
            world.lateRoutes = late
            for _ in 0..<10 { #expect(world.call(.compared) == .confirmed(right)) }
        }
    }

    @Test(arguments: errors + [.refused]) func errorsBetweenLateResultsDoNotAddUp(error: AttemptOutcome) {
        var world = World([.wrong(1), .right], routes: 1)
        world.latency = .milliseconds(1_200)
        world.router.setSaturated(true, at: 1)
        for call in 0..<20 {
            world.hsms[1] = call.isMultiple(of: 2) ? .ending(error) : .hung
            #expect(world.call(.compared) == .failed(.confirmationOverdue))
        }
    }

    @Test func refusalsBecomePermanentAlthoughNoCallHasTimeToRepeatThem() {
        var world = World([.right, .ending(.refused)])
        world.eligible = EndpointSet(first: 3)
        for _ in 0..<5 { _ = world.call(.compared, within: .milliseconds(2)) }
        #expect(world.call(.compared, within: .milliseconds(2)) == .unconfirmed(right))
    }

    @Test func errorsForInvalidInputExemptNoResult() {
        var world = World([.rejecting, .failingSlowly(isHealthy: true, servesOthers: true)])
        for _ in 0..<5 { #expect(world.call(.compared) == .unconfirmed(.invalidInput)) }
        world.hsms = [.right, .right]
        #expect(world.call(.compared) == .confirmed(right))
    }

    @Test func inputThatFailsEverywhereCountsAgainstNoHSM() {
        var world = World([.ending(Self.errors[0]), .ending(Self.errors[0])])
        for _ in 0..<10 { #expect(world.call(.compared) == .failed(.deviceError) && world.asked.count == 4) }
        world.hsms = [.right, .failingAtFirst(2, Self.errors[0])]
        #expect(world.call(.compared) == .confirmed(right))
    }

    @Test(arguments: [false, true]) func laterCallsSkipSlowErrorsOfTheirOwnTypeOnly(isHealthy: Bool) {
        var world = World([.right, .failingSlowly(isHealthy: isHealthy, servesOthers: true)])
        for _ in 0..<3 { #expect(world.call(.compared) == .unconfirmed(right)) }
        #expect(world.asked == [0])
        world.hsms[1] = .right
        #expect(world.call(.compared, mechanism: 1) == .confirmed(right))
        world.key = 2
        #expect(world.call(.compared) == .confirmed(right))
        (world.key, world.now) = (1, world.now + .seconds(3))
        #expect(world.call(.compared) == .confirmed(right))
    }

    @Test func brokenRouteDoesNotMakeASaturatedHSMAbsent() {
        var world = World([.wrong(1), .ending(Self.errors[1])])
        world.eligible = EndpointSet(first: 3)
        _ = world.call(.compared)
        (world.eligible, world.hsms[1]) = (.all, .hung)
        world.router.setSaturated(true, at: 3)
        #expect(world.call(.compared) == .failed(.confirmationOverdue))
    }

    @Test(arguments: [false, true]) func beginningAStreamIsNoProgress(isMultiPart: Bool) {
        let world = World([.right])
        var call = world.router.begin(eligible: EndpointSet(0), at: world.now)
        call.type = CallType(isMultiPart: isMultiPart)
        _ = world.router.next(&call, at: world.now)
        _ = world.router.ended(&call, on: 0, .success, at: world.now)
        #expect(world.router.hasProgressed(EndpointSet(0), after: .origin) != isMultiPart)
    }

    @Test func oneSlowErrorDoesNotMakeAHealthyHSMAbsent() {
        var world = World([.right, .failingSlowly(isHealthy: true, servesOthers: true)])
        #expect(world.call(.compared, within: .milliseconds(650)) == .failed(.confirmationOverdue))
        world.hsms[1] = .right
        #expect(world.call(.compared) == .confirmed(right))
    }

    @Test(arguments: turns) func pairedCallAsksTwoHSMsWhateverTheyAnswer(turn: UInt64) {
        for hsms in [[World.Behaviour.right, .right, .right], [.inferring, .inferring, .inferring]] {
            var world = World(hsms, firstTurn: turn)
            let before = world.now
            _ = world.call(.paired)
            #expect(
                world.askedAtOnce == 2 && world.asked.count == 2 && world.now - before == .milliseconds(2))
        }
    }
}
