import ClusterModel
import Testing

@testable import Failover

@Suite struct AdmissionTests {
    static let second: Int64 = 1_000_000_000

    private static func isSent(_ step: CallStep) -> Bool { if case .send = step { true } else { false } }

    /// Each route has a queue of 1.2 s.
    private static func queued() -> RouterWorld {
        var world = HedgingTests.world(service: 20, clients: 180)
        world.run(for: 20 * second)
        return world
    }

    @Test(arguments: [false, true], [false, true])
    func onlyNewWorkIsHeldBackAndOnlyAfterANotice(hasNotice: Bool, beginsWork: Bool) {
        let world = Self.queued()
        let now = Instant(nanoseconds: world.now)
        if hasNotice { world.router.board.overload.noteNotice(at: now) }
        var call = world.router.begin(at: now)
        call.beginsWork = beginsWork
        #expect(Self.isSent(world.router.next(&call, at: now)) == !(hasNotice && beginsWork))
    }

    @Test func aLoadThatTheHSMsCanServeRecoversFromANotice() {
        var world = Self.queued()
        world.router.board.overload.noteNotice(at: Instant(nanoseconds: world.now))
        world.run(for: 20 * Self.second)
        (world.times, world.failures) = ([], [])
        world.run(for: 10 * Self.second)
        #expect(world.failures.isEmpty && world.times.count > 1_400)
    }

    @Test func callsThatAreSlowWithoutAQueueAreNotHeldBack() {
        var world = HedgingTests.world(service: 900, servers: 16, clients: 30)
        world.run(for: 20 * Self.second)
        (world.times, world.failures) = ([], [])
        for _ in 0..<10 {
            world.router.board.overload.noteNotice(at: Instant(nanoseconds: world.now))
            world.run(for: Self.second)
        }
        #expect(world.failures.isEmpty && world.times.count >= 300)
    }
}
