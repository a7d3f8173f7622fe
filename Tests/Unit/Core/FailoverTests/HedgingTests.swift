import ClusterModel
import Testing

@testable import Failover

@Suite struct HedgingTests {
    static let millisecond: Int64 = 1_000_000
    static let second: Int64 = 1_000_000_000

    static func world(service: Int64, servers: Int = 1, clients: Int) -> RouterWorld {
        RouterWorld(
            (0..<3).map { _ in WorldEndpoint(serviceNanoseconds: service * millisecond, servers: servers) },
            router: Router(endpoints: RouterTests.names(3)), clients: clients)
    }

    /// Requests for each completed call, once the times have been measured.
    static func work(in world: inout RouterWorld) -> Double {
        world.run(for: 20 * second)
        let before = world.endpoints.reduce(0) { $0 + $1.served }
        (world.times, world.failures) = ([], [])
        world.run(for: 60 * second)
        return Double(world.endpoints.reduce(0) { $0 + $1.served } - before) / Double(world.times.count)
    }

    @Test(arguments: [1, 4])
    func aCallThatIsAlwaysSlowIsNotHedged(clients: Int) {
        var world = Self.world(service: 600, servers: 8, clients: clients)
        #expect(Self.work(in: &world) < 1.05)
        #expect(world.failures.isEmpty)
    }

    @Test func aQueueCausesFewHedges() {
        var world = Self.world(service: 20, clients: 90)
        #expect(Self.work(in: &world) < 1.1)
        #expect(world.failures.isEmpty)
    }

    @Test func aSlowCallStillLeavesAFrozenHSM() {
        var world = Self.world(service: 400, servers: 8, clients: 6)
        world.run(for: 20 * Self.second)
        world.times = []
        world.endpoints[0].manner = .frozen
        world.run(for: 10 * Self.second)
        #expect(world.failures.isEmpty)
        #expect((world.times.max() ?? 0) <= (2 * 400 + 400 + 10) * Self.millisecond)
    }

    @Test func oneSlowResponseChangesNothing() {
        var times = CallTimes()
        let (slow, other) = (CallType(mechanism: 1), CallType(mechanism: 2))
        times.add(900, of: slow, floor: 75)
        #expect(times.usual(slow) == 0)
        times.add(700, of: slow, floor: 75)
        #expect(times.usual(slow) == 800)
        #expect(times.usual(other) == 0)
        for _ in 0..<4 { times.add(1, of: slow, floor: 75) }
        #expect(times.usual(slow) == 0)
    }
}
