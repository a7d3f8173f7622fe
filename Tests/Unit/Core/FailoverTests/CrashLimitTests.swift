import ClusterModel
import Failover
import Testing

// Three nodes with a route to each of three HSMs; position / 3 is the HSM.

@Suite struct CrashLimitTests {
    private let now = Instant(nanoseconds: 1)

    private func router(firstTurn: UInt64) -> Router {
        let endpoints = (0..<9).map { position in
            var endpoint = RouterEndpoint(name: "route-\(position)")
            for other in 0..<9 where other != position && other / 3 == position / 3 {
                endpoint.sameDevice.insert(other)
            }
            return endpoint
        }
        return Router(endpoints: endpoints, firstTurn: firstTurn)
    }

    private func attempts(_ router: Router, _ call: inout RoutedCall, ending outcome: AttemptOutcome) -> [Int]
    {
        var asked: [Int] = []
        while case .send(let attempt, _) = router.next(&call, at: now) {
            asked.append(attempt.endpoint)
            _ = router.ended(&call, on: attempt.endpoint, outcome, at: now)
        }
        return asked
    }

    @Test(arguments: 0..<30 as Range<UInt64>)
    func requestCrashesTwoTokenHostsOfDifferentHSMs(turn: UInt64) {
        let router = router(firstTurn: turn)
        var call = router.begin(at: now)
        let asked = attempts(router, &call, ending: .crashed)
        #expect(asked.count == 2 && Set(asked.map { $0 / 3 }).count == 2)
        #expect(router.next(&call, at: now) == .fail(.crashedHosts))
    }

    @Test func onlyHSMIsTriedThroughAnotherNode() {
        let router = router(firstTurn: 0)
        var call = router.begin(eligible: EndpointSet(first: 3), at: now)
        #expect(Set(attempts(router, &call, ending: .crashed)).count == 2)
    }

    @Test func lostLinksDoNotCount() {
        let router = router(firstTurn: 0)
        var call = router.begin(at: now)
        let lost = AttemptOutcome.failure(Classification(returnValue: nil, failureClass: .gone))
        #expect(attempts(router, &call, ending: lost).count == 9)
    }
}
