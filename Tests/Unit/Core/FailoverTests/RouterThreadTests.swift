import ClusterModel
import Synchronization
import Testing

@testable import Failover

// Many threads share a router, and one router follows another: the counts come out even, and what was learned stays.

@Suite struct RouterThreadTests {
    private static func at(_ nanoseconds: Int64) -> Instant { Instant(nanoseconds: nanoseconds) }

    @Test func manyThreadsLeaveNothingOutstandingAndShareTheWork() async {
        let endpoints = (0..<3).map { RouterEndpoint(name: "hsm-\($0)") }
        let router = Router(endpoints: endpoints)
        let served = Counters()
        // The router avoids the endpoint of a thread that is preempted during a call. So the threads meet after each of
        // a hundred turns, and the scheduler cannot keep one endpoint busy for much of the virtual time.
        for _ in 0..<100 {
            await withTaskGroup(of: Void.self) { group in
                for _ in 0..<4 {
                    group.addTask {
                        for number in 0..<200 {
                            // One clock for all, on which 800 calls take one turn.
                            let now = Self.at(
                                Int64(served.clock.value.add(125_000, ordering: .relaxed).newValue))
                            var call = router.begin(at: now)
                            while case .send(let attempt, _) = router.next(&call, at: now) {
                                let isBad = number % 97 == 0
                                if router.ended(
                                    &call, on: attempt.endpoint, isBad ? .unsuitable : .success, at: now)
                                    == .finished
                                {
                                    served.counts[attempt.endpoint].value.add(1, ordering: .relaxed)
                                    break
                                }
                            }
                            router.finish(&call, at: now)
                        }
                        served.finished.value.add(1, ordering: .relaxed)
                    }
                }
            }
        }
        #expect(served.finished.value.load(ordering: .relaxed) == 400)
        for position in 0..<3 {
            #expect(router.outstanding(at: position) == 0)
            #expect(served.counts[position].value.load(ordering: .relaxed) > 12_000)
        }
    }

    @Test func aHostThatDoesNotServeIsNobodysChoiceAndNeverRefused() {
        let router = Router(endpoints: (0..<2).map { RouterEndpoint(name: "hsm-\($0)") })
        func choice() -> Int? {
            var call = router.begin(at: Self.at(1))
            defer { router.finish(&call, at: Self.at(1)) }
            guard case .send(let attempt, _) = router.next(&call, at: Self.at(1)) else { return nil }
            return attempt.endpoint
        }
        router.setCondition(isReady: false, outstanding: 0, at: 0)
        for _ in 0..<10 { #expect(choice() == 1) }
        router.setCondition(isReady: false, outstanding: 0, at: 1)
        #expect(choice() != nil)
        router.setCondition(isReady: true, outstanding: 9, at: 0)
        router.setCondition(isReady: true, outstanding: 2, at: 1)
        // What other clients have there counts.
        for _ in 0..<10 { #expect(choice() == 1) }
    }

    @Test func callsSpreadEvenlyOverSaturatedHosts() {
        let router = Router(endpoints: (0..<2).map { RouterEndpoint(name: "hsm-\($0)") })
        for position in 0..<2 { router.setCondition(isReady: true, outstanding: 8, at: position) }
        for _ in 0..<8 {
            var call = router.begin(at: Self.at(1))
            _ = router.next(&call, at: Self.at(1))
        }
        #expect([router.outstanding(at: 0), router.outstanding(at: 1)] == [4, 4])
    }

    @Test func aRouterThatInheritsKnowsWhoIsOut() {
        let old = Router(endpoints: (0..<3).map { RouterEndpoint(name: "hsm-\($0)") })
        old.observed(.notDelivered, on: 1, sentAt: Self.at(1), at: Self.at(1))
        let new = Router(
            endpoints: [RouterEndpoint(name: "hsm-1"), RouterEndpoint(name: "hsm-2")], inheriting: old)
        #expect(new.hasEjected)
        #expect(new.state(of: 0)?.ejections == 1)
        new.probed(0, succeededIn: 5, at: Self.at(2_000_000_000))
        #expect(!old.hasEjected)
    }

    private final class Counters: Sendable {
        let counts = [Counter(), Counter(), Counter()]
        let finished = Counter()
        let clock = Counter()
    }
    private final class Counter: Sendable {
        let value = Atomic<Int>(0)
    }
}
