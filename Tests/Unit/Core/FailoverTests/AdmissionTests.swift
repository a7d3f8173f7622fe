import ClusterModel
import Testing

@testable import Failover

extension RouterWorld {
    fileprivate func expireCalls(_ count: Int) {
        for _ in 0..<count { router.board.overload.noteExpiry(at: Instant(nanoseconds: now)) }
    }
}

@Suite struct AdmissionTests {
    static let second: Int64 = 1_000_000_000

    private static func isSent(_ step: CallStep) -> Bool { if case .send = step { true } else { false } }

    /// Each route has a queue of 1.2 s.
    private static func queued() -> RouterWorld {
        var world = HedgingTests.world(service: 20, clients: 180)
        world.run(for: 20 * second)
        return world
    }

    @Test(arguments: [0, 2, 20], [false, true])
    func onlyNewWorkIsHeldBackAndOnlyAfterManyExpiries(expiries: Int, beginsWork: Bool) {
        let world = Self.queued()
        let now = Instant(nanoseconds: world.now)
        world.expireCalls(expiries)
        var call = world.router.begin(at: now)
        call.beginsWork = beginsWork
        #expect(Self.isSent(world.router.next(&call, at: now)) == !(expiries == 20 && beginsWork))
    }

    @Test func aLoadThatTheHSMsCanServeRecoversFromAnOverload() {
        var world = Self.queued()
        world.expireCalls(20)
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
            world.expireCalls(20)
            world.run(for: Self.second)
        }
        #expect(world.failures.isEmpty && world.times.count >= 300)
    }
}
