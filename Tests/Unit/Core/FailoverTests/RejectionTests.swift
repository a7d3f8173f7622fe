import ClusterModel
import Failover
import Testing

// Input is invalid only if an HSM that accepts valid input says so, and no other HSM that is present accepts it.

@Suite struct RejectionTests {
    private typealias World = VoteWorld
    private static let turns: [UInt64] = [0, 1, 2]
    private let busy = World.Behaviour.ending(
        .failure(Classification(returnValue: UInt(CKR.DEVICE_MEMORY), failureClass: .capacity)))
    private let untested = World.Behaviour.voting(.untestedRejection)

    @Test(arguments: turns, [ResultVote.Rule.first, .sampled, .paired])
    func aRejectionIsAnErrorWhileAnotherHSMIsBusy(turn: UInt64, rule: ResultVote.Rule) {
        for first in [World.Behaviour.rejecting, .inferring] {
            for second in [busy, .ending(.overloaded), .servingOthers] {
                var world = World([first, second], firstTurn: turn)
                for _ in 0..<3 { #expect(world.call(rule) == .failed(.confirmationOverdue)) }
            }
        }
    }

    @Test(arguments: turns) func aRejectionWaitsForASlowHSMThatAcceptsTheInput(turn: UInt64) {
        var world = World([.rejecting, .right], firstTurn: turn)
        world.hsms[1] = .slow(until: world.now + .milliseconds(1_700))
        #expect(world.call(.first) == .failed(.disagreement))
    }

    @Test(arguments: turns, [ResultVote.Rule.first, .sampled, .paired])
    func anAbsentHSMDoesNotPreventARejection(turn: UInt64, rule: ResultVote.Rule) {
        for second in [
            World.Behaviour.down, .hung, .ending(.refused), .ending(.isolatedError(CKR.DEVICE_ERROR)),
        ] {
            var world = World([.rejecting, second], firstTurn: turn)
            #expect(world.call(rule) == .unconfirmed(.invalidInput))
            if case .hung = second, let probed = world.router.takeProbe(at: world.now) {
                world.now = world.now + .seconds(2)
                world.router.probed(probed, succeededIn: nil, at: world.now)
            }
            let start = world.now
            #expect(world.call(rule) == .unconfirmed(.invalidInput))
            #expect(world.now - start < .milliseconds(500))
        }
    }

    @Test(arguments: turns, [ResultVote.Rule.first, .sampled, .paired, .compared])
    func aBusyHSMNeverBecomesAbsentForARejection(turn: UInt64, rule: ResultVote.Rule) {
        for second in [busy, .ending(.overloaded), .servingOthers] {
            var world = World([.rejecting, second], firstTurn: turn)
            for _ in 0..<20 { #expect(world.call(rule) == .failed(.confirmationOverdue)) }
            world.hsms[0] = .wrong(1)
            #expect(world.call(.compared) == .failed(.confirmationOverdue))
        }
    }

    @Test func aRejectionWaitsForAnHSMThatResultsNoLongerWaitFor() {
        var world = World([.right, busy])
        #expect((0..<6).map { _ in world.call(.compared) }.last != .failed(.confirmationOverdue))
        world.hsms[0] = .rejecting
        #expect(world.call(.compared) == .failed(.confirmationOverdue))
    }

    @Test func aHungHSMBesideASlowOnePreventsRejectionsForFiveDeadlinesOnly() {
        var world = World([.rejecting, .hung], routes: 1)
        world.firstLatency = .milliseconds(1_500)
        #expect((0..<7).map { _ in world.call(.compared) }.contains(.unconfirmed(.invalidInput)))
    }

    @Test(arguments: [ResultVote.Rule.first, .compared])
    func aTimeoutOnInvalidInputExemptsNoResult(rule: ResultVote.Rule) {
        var world = World([.rejecting, .hung])
        #expect(world.call(rule) == .unconfirmed(.invalidInput))
        world.hsms = [.wrong(1), .slow(until: world.now + .milliseconds(500))]
        #expect(world.call(.compared) == .failed(.disagreement))
    }

    @Test(arguments: [ResultVote.Rule.first, .compared])
    func aTimeoutOnInvalidInputExemptsNoOtherRejection(rule: ResultVote.Rule) {
        var world = World([.rejecting, .hung])
        #expect(world.call(rule) == .unconfirmed(.invalidInput))
        world.hsms[1] = .right
        #expect(world.call(rule) == .failed(.disagreement))
    }

    @Test func aLateRejectionExtendsTheCall() {
        var world = World([.rejecting, .right], routes: 1)
        world.firstLatency = .milliseconds(1_500)
        world.hsms[1] = .slow(until: world.now + .milliseconds(2_500))
        #expect(world.call(.first) == .failed(.disagreement))
    }

    @Test func anHSMThatRespondsAgainIsAskedAboutTheNextRejection() {
        var world = World([.rejecting, .hung])
        #expect(world.call(.first) == .unconfirmed(.invalidInput))
        world.now = world.now + .milliseconds(1)
        world.router.observed(.success, on: 2, sentAt: world.now, at: world.now)
        world.hsms[1] = .right
        #expect(world.call(.compared) == .failed(.disagreement))
    }

    @Test(arguments: turns, [2, 3]) func aDeadRouteDoesNotHideABusyHSMFromAPairedCall(turn: UInt64, dead: Int)
    {
        var world = World([.rejecting, busy], firstTurn: turn)
        world.deadRoutes = EndpointSet(dead)
        #expect(world.call(.paired) == .failed(.confirmationOverdue))
    }

    @Test(arguments: turns, [ResultVote.Rule.first, .sampled, .paired, .compared, .required])
    func anUntestedRejectionIsNeverReturned(turn: UInt64, rule: ResultVote.Rule) {
        var world = World([untested, untested], firstTurn: turn)
        #expect(world.call(rule) == .failed(.untestedRejection))
        world = World([untested, .down], firstTurn: turn)
        #expect(world.call(rule) == .failed(rule == .required ? .unconfirmed : .untestedRejection))
        world = World([untested, .rejecting], firstTurn: turn)
        #expect(
            world.call(rule) == (rule == .paired ? .unconfirmed(.invalidInput) : .confirmed(.invalidInput)))
    }

    @Test(arguments: turns) func anUntestedRejectionContradictsAResult(turn: UInt64) {
        var world = World([.wrong(1), untested], firstTurn: turn)
        #expect(world.call(.compared) == .failed(.disagreement))
    }
}
