import ClusterModel
import TestSelection
import Testing

@testable import Failover

// What the router promises, in virtual time and over many random histories.

@Suite struct RouterTests {
    static let second: Int64 = 1_000_000_000
    static func names(_ count: Int) -> [RouterEndpoint] {
        (0..<count).map { RouterEndpoint(name: "hsm-\($0)") }
    }

    static func at(_ nanoseconds: Int64) -> Instant { Instant(nanoseconds: nanoseconds) }

    // MARK: Choice

    @Test(arguments: TestSelection.cases(0..<UInt64(200), first: 20))
    func noCallGoesWhereItMayNot(seed: UInt64) {
        // Random endpoints, random outcomes; every request is looked at.
        var random = SeededGenerator(seed: seed)
        let count = Int.random(in: 1...8, using: &random)
        let endpoints = (0..<count).map { index in
            RouterEndpoint(
                name: "hsm-\(index)", weight: Int.random(in: 1...5, using: &random),
                priority: Int.random(in: 0...2, using: &random),
                isStandby: Int.random(in: 0..<4, using: &random) == 0,
                concurrencyLimit: Int.random(in: 1...4, using: &random),
                isInService: Int.random(in: 0..<4, using: &random) != 0)
        }
        let router = Router(endpoints: endpoints)
        var now: Int64 = 1
        let values: [UInt] = [0x30, 0x06, 0xB3, 0x31, 0xA0, 0x21, 0x101, 0xE0, 0x8000_0001]
        let classes = values.compactMap { FailureTable.standard.classify($0) }
        for _ in 0..<60 {
            let eligible = EndpointSet(rawValue: random.next())
            var call = router.begin(eligible: eligible, rounds: 5, at: Self.at(now))
            var sent = 0
            steps: for _ in 0..<10_000 {
                let before = call.inFlight
                switch router.next(&call, at: Self.at(now)) {
                case .send(let attempt, let wake), .reopenAndSend(let attempt, let wake):
                    sent += 1
                    #expect(endpoints[attempt.endpoint].isInService)
                    #expect(eligible.contains(attempt.endpoint))
                    #expect(!before.contains(attempt.endpoint))
                    #expect(wake <= call.deadline)
                    if Bool.random(using: &random) {
                        let outcome: AttemptOutcome =
                            switch Int.random(in: 0..<5, using: &random) {
                            case 0: .success
                            case 1: .notDelivered
                            case 2: .unsuitable
                            default: .failure(classes.randomElement(using: &random) ?? classes[0])
                            }
                        now += Int64.random(in: 1_000...400_000_000, using: &random)
                        let progress = router.ended(&call, on: attempt.endpoint, outcome, at: Self.at(now))
                        if progress == .finished { break steps }
                    } else {
                        now = max(now, wake.nanoseconds)
                    }
                case .wait(let until):
                    #expect(until.nanoseconds >= now)
                    #expect(until <= call.deadline)
                    now = max(now + 1, until.nanoseconds)
                case .abandon(let attempt): #expect(before.contains(attempt.endpoint))
                case .fail: break steps
                }
            }
            #expect(now <= call.deadline.nanoseconds + 400_000_000)
            #expect(sent <= 5 * 2 * count + 40)
            router.finish(&call, at: Self.at(now))
        }
        for position in endpoints.indices { #expect(router.outstanding(at: position) == 0) }
    }

    @Test(arguments: [[1, 1, 1], [1, 2, 3], [10, 1, 1], [3, 7]])
    func oneClientSharesItsCallsByWeight(weights: [Int]) {
        let endpoints = weights.enumerated().map { RouterEndpoint(name: "hsm-\($0)", weight: $1) }
        var world = RouterWorld(
            weights.map { _ in WorldEndpoint() }, router: Router(endpoints: endpoints), clients: 1)
        world.run(for: 40 * Self.second)
        let all = world.times.count
        for (index, weight) in weights.enumerated() {
            let wanted = all * weight / weights.reduce(0, +)
            #expect(abs(world.endpoints[index].served - wanted) <= all / 50 + 1)
        }
    }

    @Test func manyClientsShareTheirCallsByWeight() {
        // Endpoints that do as much at once as their weight says.
        let endpoints = [1, 2, 3].map { RouterEndpoint(name: "hsm-\($0)", weight: $0) }
        var world = RouterWorld(
            [1, 2, 3].map { WorldEndpoint(servers: $0) }, router: Router(endpoints: endpoints), clients: 24)
        world.run(for: 2 * Self.second)
        let all = world.times.count
        // All are kept busy: six operations a millisecond.
        #expect(all > 11_500)
        for weight in [1, 2, 3] {
            #expect(abs(world.endpoints[weight - 1].served - all * weight / 6) < all / 20)
        }
    }

    @Test func threeEndpointsGiveThriceTheThroughputOfOne() {
        func done(_ count: Int) -> Int {
            var world = RouterWorld(
                (0..<count).map { _ in WorldEndpoint(servers: 2) },
                router: Router(endpoints: Self.names(count)), clients: 16)
            world.run(for: 2 * Self.second)
            return world.times.count
        }
        #expect(Double(done(3)) >= 2.9 * Double(done(1)))
    }

    @Test(arguments: [3, 10, 100]) func aSlowEndpointDoesNotDragTheOthers(factor: Int64) {
        func world(_ slow: Int64) -> RouterWorld {
            var endpoints = (0..<3).map { _ in WorldEndpoint(serviceNanoseconds: 2_000_000, servers: 4) }
            endpoints[1].serviceNanoseconds *= slow
            var world = RouterWorld(endpoints, router: Router(endpoints: Self.names(3)), clients: 6)
            world.run(for: 10 * Self.second)
            return world
        }
        let (healthy, slow) = (world(1), world(factor))
        #expect(slow.failures.isEmpty)
        #expect(Double(slow.percentile(99)) <= 1.5 * Double(healthy.percentile(99)))
    }

    @Test(arguments: [false, true]) func onlyCallsOfOneTypeShowThatARouteIsSlow(isSameType: Bool) {
        let router = Router(endpoints: Self.names(3))
        var now: Int64 = 1
        for _ in 0..<8 {
            for route in [1, 2, 0] {
                var call = router.begin(eligible: EndpointSet(route), at: Self.at(now))
                call.type = CallType(mechanism: route == 0 && !isSameType ? 2 : 1)
                _ = router.next(&call, at: Self.at(now))
                now += route == 0 ? 200_000_000 : 1_000_000
                #expect(router.ended(&call, on: route, .success, at: Self.at(now)) == .finished)
                router.finish(&call, at: Self.at(now))
            }
        }
        #expect(router.state(of: 0)?.ejections == (isSameType ? 1 : 0))
    }

    @Test func oneSlowResponseIsSoonForgotten() {
        var times = TypicalTimes()
        for response: Int64 in [300, 2, 2, 2, 2, 2, 2, 2] {
            #expect(times.reliableEstimate(for: CallType()) == nil)
            times.add(response * 1_000_000, of: CallType())
        }
        #expect(times.reliableEstimate(for: CallType()) ?? .max < 5_000_000)
    }

    @Test func aStandbyIsUsedOnlyWhileNobodyElseCanBe() {
        let endpoints = [
            RouterEndpoint(name: "a"), RouterEndpoint(name: "b", priority: 1),
            RouterEndpoint(name: "c", isStandby: true),
        ]
        var world = RouterWorld(
            endpoints.map { _ in WorldEndpoint(servers: 8) }, router: Router(endpoints: endpoints),
            clients: 4)
        world.run(for: Self.second)
        #expect(world.endpoints.map { $0.served > 0 } == [true, false, false])
        world.endpoints[0].manner = .down
        world.run(for: Self.second / 2)
        #expect(world.endpoints.map { $0.served > 0 } == [true, true, false])
        world.endpoints[1].manner = .down
        world.run(for: Self.second / 4)
        #expect(world.endpoints[2].served > 0)
        // Back again: the standby has nothing to do any more.
        world.endpoints[0].manner = .well
        world.run(for: 5 * Self.second)
        let served = world.endpoints[2].served
        world.run(for: Self.second)
        #expect(world.endpoints[2].served == served)
        #expect(world.failures.isEmpty)
    }

    @Test func noMoreThanTheLimitIsOutstanding() {
        let endpoints = (0..<2).map { RouterEndpoint(name: "hsm-\($0)", concurrencyLimit: 3) }
        var world = RouterWorld(
            endpoints.map { _ in WorldEndpoint(servers: 8) }, router: Router(endpoints: endpoints),
            clients: 20)
        world.onSend = { world, attempt, _ in #expect(world.router.outstanding(at: attempt.endpoint) <= 3) }
        world.run(for: Self.second)
        #expect(world.failures.isEmpty)
        #expect(world.times.count > 5_000)
    }

    @Test func aPreferredEndpointIsAskedFirstAndOthersWhenItCannot() {
        let router = Router(endpoints: Self.names(3))
        func choice() -> Int? {
            var call = router.begin(at: Self.at(10))
            call.preferred = EndpointSet(2)
            defer { router.finish(&call, at: Self.at(10)) }
            guard case .send(let attempt, _) = router.next(&call, at: Self.at(10)) else { return nil }
            return attempt.endpoint
        }
        for _ in 0..<6 { #expect(choice() == 2) }
        router.setCondition(isReady: false, outstanding: 0, at: 2)
        for _ in 0..<6 { #expect(choice() != 2) }
    }

    // MARK: Failures

    @Test(arguments: [
        WorldEndpoint.Manner.down, .frozen, .answers(0x30), .answers(0x06), .answers(0xB3), .answers(0x31),
        .answers(0xA0), .answers(0x8000_0001),
    ])
    func whatHappensToOneEndpointFailsNoCall(manner: WorldEndpoint.Manner) {
        var world = RouterWorld(
            (0..<3).map { _ in WorldEndpoint(serviceNanoseconds: 10_000_000, servers: 4) },
            router: Router(endpoints: Self.names(3)), clients: 8)
        world.run(for: Self.second / 5)
        world.endpoints[1].manner = manner
        world.times = []
        world.run(for: Self.second)
        #expect(world.failures.isEmpty)
        #expect((world.times.max() ?? 0) <= 320_000_000)
        world.endpoints[1].manner = .well
        world.run(for: 33 * Self.second)
        world.endpoints[1].served = 0
        world.run(for: Self.second)
        // It has its share again.
        #expect(world.endpoints[1].served > 200)
        #expect(world.failures.isEmpty)
    }

    @Test(arguments: TestSelection.cases([10_000_000, 1_000_000, 100_000] as [Int64], first: 1), [2, 8])
    func whoeverFreezesCostsTheHedgeTimeAndNoMore(service: Int64, clients: Int) {
        // One after the other, so that those that froze before may still be out.
        var world = RouterWorld(
            (0..<3).map { _ in WorldEndpoint(serviceNanoseconds: service) },
            router: Router(endpoints: Self.names(3)), clients: clients)
        for frozen in 0..<3 {
            world.run(for: Self.second)
            world.times = []
            world.endpoints[frozen].manner = .frozen
            world.run(for: 3 * Self.second / 2)
            world.endpoints[frozen].manner = .well
            world.run(for: Self.second)
            #expect((world.times.max() ?? 0) <= 300_000_000 + Int64(clients) * service * 2)
        }
        #expect(world.failures.isEmpty)
    }

    @Test func whoWasOutOftenIsBackBeforeTheLastOneFreezes() {
        // Two endpoints have failed so often that they are out for many seconds, though they are well again. When the
        // third one freezes, nobody but those who were waiting for it may pay.
        let clients = 8
        var world = RouterWorld(
            (0..<3).map { _ in WorldEndpoint() }, router: Router(endpoints: Self.names(3)), clients: clients)
        for _ in 0..<6 {
            for index in 0..<2 { world.endpoints[index].manner = .down }
            world.run(for: Self.second / 20)
            for index in 0..<2 { world.endpoints[index].manner = .well }
            world.run(for: Self.second / 2)
        }
        #expect((world.router.state(of: 0)?.ejections ?? 0) >= 4)
        world.times = []
        world.endpoints[2].manner = .frozen
        world.run(for: 3 * Self.second / 2)
        #expect(world.failures.isEmpty)
        #expect((world.times.max() ?? 0) <= 320_000_000)
        #expect(world.times.count { $0 > 100_000_000 } <= clients)
    }

    @Test func withEverybodyOutTheOneThatFailedLastIsAskedLast() {
        let router = Router(endpoints: Self.names(3))
        guard let gone = FailureTable.standard.classify(0x30) else { return }
        var now = Self.second
        for position in [1, 2, 0] {
            var call = router.begin(eligible: EndpointSet(position), at: Self.at(now))
            _ = router.next(&call, at: Self.at(now))
            _ = router.ended(&call, on: position, .failure(gone), at: Self.at(now))
            router.finish(&call, at: Self.at(now))
            now += 1_000_000
        }
        var order: [Int] = []
        var call = router.begin(rounds: 1, at: Self.at(now))
        while case .send(let attempt, _) = router.next(&call, at: Self.at(now)) {
            order.append(attempt.endpoint)
            _ = router.ended(&call, on: attempt.endpoint, .notDelivered, at: Self.at(now))
        }
        #expect(order == [1, 2, 0])
    }

    @Test func aCallerNeverPaysForAProbe() {
        // With one endpoint frozen for good, only the calls that were under way when it froze wait for the
        // hedge time.
        var world = RouterWorld(
            (0..<3).map { _ in WorldEndpoint(serviceNanoseconds: 10_000_000, servers: 4) },
            router: Router(endpoints: Self.names(3)), clients: 8)
        world.run(for: Self.second / 5)
        world.endpoints[0].manner = .frozen
        world.times = []
        world.run(for: 60 * Self.second)
        #expect(world.failures.isEmpty)
        #expect(world.times.count { $0 > 100_000_000 } <= 8)
    }

    @Test func allEndpointsDownAndBackAgainCostsAPauseOnly() {
        var world = RouterWorld(
            (0..<3).map { _ in WorldEndpoint(servers: 4) }, router: Router(endpoints: Self.names(3)),
            clients: 8)
        world.run(for: Self.second / 5)
        for index in 0..<3 { world.endpoints[index].manner = .down }
        world.run(for: Self.second / 5)
        for index in 0..<3 { world.endpoints[index].manner = .well }
        world.times = []
        world.run(for: Self.second)
        #expect(world.failures.isEmpty)
        #expect(world.times.count > 5_000)
    }

    @Test(arguments: [0x60, 0xB3, 0x101] as [UInt], [false, true])
    func whoHasLostItsSessionsAndIsStillLoggingInFailsNoCall(value: UInt, isLastDown: Bool) {
        // All of them at once, for a tenth of a second; or one of them is gone meanwhile, which may take longer.
        var world = RouterWorld(
            (0..<3).map { _ in WorldEndpoint(servers: 4) }, router: Router(endpoints: Self.names(3)),
            clients: 8)
        world.run(for: Self.second / 5)
        for index in 0..<3 { world.endpoints[index].manner = .answers(value) }
        if isLastDown { world.endpoints[2].manner = .down }
        world.run(for: Self.second / (isLastDown ? 2 : 10))
        for index in 0..<3 { world.endpoints[index].manner = .well }
        world.times = []
        world.run(for: Self.second)
        #expect(world.failures.isEmpty)
        #expect(world.times.count > 5_000)
    }

    @Test func whereTheOnlyOneInServiceIsBusyThoseThatAreOutAreTriedSoon() {
        // They may be back long since: nobody waits for an end of the business before looking.
        var world = RouterWorld(
            (0..<3).map { _ in WorldEndpoint() }, router: Router(endpoints: Self.names(3)), clients: 8)
        world.run(for: Self.second / 5)
        for index in 0..<2 { world.endpoints[index].manner = .down }
        world.run(for: Self.second / 100)
        for index in 0..<2 { world.endpoints[index].manner = .well }
        world.endpoints[2].manner = .answers(0x31)
        world.times = []
        world.run(for: Self.second)
        #expect(world.failures.isEmpty)
        #expect((world.times.max() ?? 0) <= 60_000_000)
    }

    @Test func aHandleThatNobodyAcceptsIsGivenBackSoon() {
        var world = RouterWorld(
            (0..<3).map { _ in WorldEndpoint() }, router: Router(endpoints: Self.names(3)), clients: 1)
        for index in 0..<3 { world.endpoints[index].manner = .answers(0x60) }
        world.run(for: Self.second / 4)
        #expect(
            world.failures.first
                == .allFailed(last: Classification(returnValue: 0x60, failureClass: .staleSession)))
    }

    @Test(arguments: [0, 5]) func anOutageDoesNotUseUpTheAttemptsToLogIn(undelivered: Int) {
        let router = Router(endpoints: Self.names(1))
        let notLoggedIn = Classification(returnValue: 0x101, failureClass: .staleSession)
        var now = Self.at(1)
        var call = router.begin(at: now)
        var failure: CallFailure?
        while failure == nil {
            switch router.next(&call, at: now) {
            case .wait(let until): now = until
            case .fail(let reason): failure = reason
            default:
                let outcome: AttemptOutcome =
                    call.attempts > undelivered ? .failure(notLoggedIn) : .notDelivered
                _ = router.ended(&call, on: 0, outcome, at: now)
            }
        }
        #expect(failure == .allFailed(last: notLoggedIn))
        #expect(call.attempts == undelivered + 8)
    }

    @Test func busyIsNotBroken() {
        let router = Router(endpoints: Self.names(2))
        guard let busy = FailureTable.standard.classify(0x31) else { return }
        var now: Int64 = 1
        var call = router.begin(at: Self.at(now))
        var failure: CallFailure?
        for _ in 0..<100_000 where failure == nil {
            switch router.next(&call, at: Self.at(now)) {
            case .send(let attempt, _):
                now += 100_000
                #expect(router.ended(&call, on: attempt.endpoint, .failure(busy), at: Self.at(now)) == .goOn)
            case .wait(let until): now = max(now + 1, until.nanoseconds)
            case .fail(let reason): failure = reason
            default: Issue.record("nothing else may come")
            }
        }
        #expect(failure == .busy)
        for position in 0..<2 {
            #expect(router.state(of: position)?.ejections == 0)
            #expect(router.state(of: position)?.standing(at: Self.at(now)) == .available)
            #expect(router.state(of: position)?.limit == 1)
        }
        // It pauses between its tries instead of hammering.
        #expect(call.attempts < 200)
    }

    @Test func whoseCredentialIsRejectedIsOutForLongAndNeverAskedAgain() {
        let router = Router(endpoints: Self.names(3))
        guard let rejected = FailureTable.standard.classify(0xA0) else { return }
        var call = router.begin(at: Self.at(1))
        var asked: [Int] = []
        while case .send(let attempt, _) = router.next(&call, at: Self.at(1)) {
            asked.append(attempt.endpoint)
            #expect(router.ended(&call, on: attempt.endpoint, .failure(rejected), at: Self.at(2)) == .goOn)
        }
        #expect(asked.sorted() == [0, 1, 2])
        #expect(router.next(&call, at: Self.at(2)) == .fail(.allFailed(last: rejected)))
        for position in 0..<3 {
            // Its credential does not mend itself.
            let standing = router.state(of: position)?.standing(at: Self.at(20 * Self.second))
            guard case .ejected(.credential, _) = standing else {
                Issue.record("\(String(describing: standing))")
                return
            }
        }
    }

    @Test func aRequestThatIsAtFaultIsRejectedAtOnceAndHarmsNobody() {
        let router = Router(endpoints: Self.names(3))
        guard let wrong = FailureTable.standard.classify(0x21) else { return }
        var call = router.begin(at: Self.at(1))
        guard case .send(let attempt, _) = router.next(&call, at: Self.at(1)) else { return }
        _ = router.ended(&call, on: attempt.endpoint, .failure(wrong), at: Self.at(2))
        #expect(router.next(&call, at: Self.at(2)) == .fail(.rejected(wrong)))
        #expect(router.state(of: attempt.endpoint)?.failures == 0)
    }

    @Test func anEndpointThatAnswersOthersMeanwhileIsSlowAndNotFrozen() {
        let router = Router(endpoints: Self.names(2))
        var slow = router.begin(eligible: EndpointSet(0), at: Self.at(1))
        _ = router.next(&slow, at: Self.at(1))
        var quick = router.begin(eligible: EndpointSet(0), at: Self.at(2))
        _ = router.next(&quick, at: Self.at(2))
        #expect(router.ended(&quick, on: 0, .success, at: Self.at(300_000_000)) == .finished)
        _ = router.next(&slow, at: Self.at(400_000_000))
        #expect(router.state(of: 0)?.standing(at: Self.at(400_000_000)) == .available)
        router.finish(&slow, at: Self.at(400_000_000))
        #expect(router.outstanding(at: 0) == 0)
    }
}
