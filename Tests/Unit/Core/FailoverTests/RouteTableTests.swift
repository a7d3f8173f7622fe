import ClusterModel
import OperationWire
import Testing

@testable import Failover

@Suite struct RouteTableTests {
    private func table(
        nodes: UInt64 = 3, endpoints: [String] = ["a", "b", "c"], seed: UInt64 = 0, local: UInt64? = nil,
        concurrency: UInt32 = 0
    ) throws -> RouteTable {
        var directory = Directory(
            epoch: 1, clusterName: "test", tokenLabel: "test", tokenSerialNumber: "1",
            endpoints: endpoints.map {
                .init(name: $0, service: .inService, concurrencyLimit: concurrency, socketPath: "")
            },
            mechanisms: [], keys: [])
        directory.topology = RouteTopology(
            publisher: 1, nodes: (1...nodes).map { .init(id: $0, site: "site \($0)", endpoints: endpoints) })
        #expect(try Directory(decoding: directory.encode()) == directory)
        let table = RouteTable(directory, localNode: local, seed: seed, processors: 8, after: nil)
        table.update { _ in RouteCondition(isReady: true, distance: .direct) }
        return table
    }

    private func at(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: milliseconds * 1_000_000) }

    private func target(_ table: RouteTable, _ call: inout RoutedCall, at time: Int64) -> Int? {
        switch table.router.next(&call, at: at(time)) {
        case .send(let attempt, _), .reopenAndSend(let attempt, _): attempt.endpoint
        default: nil
        }
    }

    private func firstNode(_ table: RouteTable) -> UInt64? {
        var call = table.router.begin(at: at(0))
        return target(table, &call, at: 0).flatMap { table.routes[$0].name.node }
    }

    @Test func callersSpreadOverEqualNodesAndEachStaysOnOne() throws {
        var counts: [UInt64?: Int] = [:]
        for seed in 0..<UInt64(300) {
            let table = try table(seed: seed)
            let nodes = Set((0..<6).map { _ in firstNode(table) })
            #expect(nodes.count == 1)
            for node in nodes { counts[node, default: 0] += 1 }
        }
        #expect(counts.count == 3 && counts.values.allSatisfy { $0 > 70 })
    }

    @Test func theShortestReadyRouteIsUsed() throws {
        let table = try table()
        let distances: [UInt64?: RouteCondition.Distance] = [1: .directToOtherSite, 2: .relayed, 3: .direct]
        for (down, expected) in [([], 3), ([3], 2), ([2, 3], 1)] as [([UInt64?], UInt64)] {
            table.update {
                let node = table.routes[$0].name.node
                return RouteCondition(isReady: !down.contains(node), distance: distances[node] ?? .direct)
            }
            #expect(firstNode(table) == expected)
        }
    }

    @Test func aHedgeSharesNeitherNodeNorHSMAndMayLogInFirst() throws {
        let table = try table()
        var call = table.router.begin(at: at(0))
        let first = try #require(target(table, &call, at: 0))
        #expect(target(table, &call, at: 260) == nil)
        let second = try #require(target(table, &call, at: 270))
        #expect(table.routes[first].name.node != table.routes[second].name.node)
        #expect(table.routes[first].endpoint != table.routes[second].endpoint)
        let notLoggedIn = Classification(returnValue: 0x101, failureClass: .staleSession)
        _ = table.router.ended(&call, on: second, .failure(notLoggedIn), at: at(271))
        #expect(target(table, &call, at: 271) == second)
    }

    @Test func routeThatIsNoLongerReadyIsReplacedAtOnceAndOnlyOnce() throws {
        let table = try table()
        var call = table.router.begin(at: at(0))
        let silent = table.routes[try #require(target(table, &call, at: 0))].name.node
        #expect(target(table, &call, at: 50) == nil)
        table.update { RouteCondition(isReady: table.routes[$0].name.node != silent, distance: .direct) }
        #expect(table.routes[try #require(target(table, &call, at: 51))].name.node != silent)
        #expect(target(table, &call, at: 52) == nil)
    }

    @Test func silentNodeCostsAComparedCallOneHedgeTime() throws {
        let table = try table()
        var operation = RoutedOperation(table.router.begin(at: at(0)), by: table.router, rule: .compared)
        func send(at time: Int64) -> [RouteTable.Route] {
            var routes: [RouteTable.Route] = []
            while case .send(let position, _) = operation.next(at: at(time)) {
                routes.append(table.routes[position])
            }
            return routes
        }
        for position in table.routes.indices {
            table.router.observed(.success, on: position, sentAt: at(-2), at: at(-1))
        }
        let first = send(at: 0)
        #expect(first.count == 2 && first[0].name.node == first[1].name.node)
        let second = send(at: 270)
        #expect(Set(second.map(\.endpoint)).count == 2 && second.count == 2)
        #expect(second.allSatisfy { $0.name.node != first[0].name.node })
    }

    @Test func aSilentNodeDelaysOneCallAndReturnsAfterAProbe() throws {
        let table = try table()
        var call = table.router.begin(at: at(0))
        let silent = table.routes[try #require(target(table, &call, at: 0))].name.node
        _ = target(table, &call, at: 270)
        table.router.finish(&call, at: at(271))
        call = table.router.begin(at: at(272))
        #expect(table.routes[try #require(target(table, &call, at: 272))].name.node != silent)
        let probed = try #require(table.router.takeProbe(at: at(272)))
        #expect(table.routes[probed].name.node == silent)
        table.router.probed(probed, succeededIn: 1_000_000, at: at(273))
        call = table.router.begin(at: at(274))
        #expect(target(table, &call, at: 274) == probed)
    }

    @Test(arguments: [(1, true), (400, false)] as [(Int64, Bool)])
    func onlyAnUnusualDelaySendsACopyToTheSameHSM(usual: Int64, isCopied: Bool) throws {
        let table = try table(endpoints: ["a"])
        table.router.observed(.success, on: 0, sentAt: at(0), at: at(usual))
        var call = table.router.begin(at: at(1_000))
        #expect(target(table, &call, at: 1_000) == 0)
        #expect((target(table, &call, at: 1_390) != nil) == isCopied)
    }

    @Test func aFailedRouteIsTriedAgainWhileAnotherOneIsSilent() throws {
        let table = try table(nodes: 1, endpoints: ["a", "b"])
        var call = table.router.begin(at: at(0))
        #expect(target(table, &call, at: 0) != nil)
        let second = try #require(target(table, &call, at: 270))
        _ = table.router.ended(&call, on: second, .notDelivered, at: at(271))
        #expect(target(table, &call, at: 271) == nil)
        #expect(target(table, &call, at: 350) == second)
    }

    @Test func aConcurrencyLimitHoldsOverAllRoutesToAnHSM() throws {
        let table = try table(endpoints: ["a"], concurrency: 1)
        var (first, second) = (table.router.begin(at: at(0)), table.router.begin(at: at(0)))
        #expect(target(table, &first, at: 0) == 0)
        #expect(target(table, &second, at: 500) == nil)
    }

    private func next(
        after former: RouteTable?, applied: UInt64, returnIndex: UInt64 = 0, isOut: Bool = false
    )
        throws -> RouteTable
    {
        var directory = Directory(
            epoch: Directory.epoch(after: 0, applied: applied), clusterName: "test", tokenLabel: "test",
            tokenSerialNumber: "1",
            endpoints: ["a", "b"].map {
                .init(name: $0, service: isOut && $0 == "b" ? .out : .inService, socketPath: "socket")
            },
            mechanisms: [], keys: [])
        (directory.resultChecks, directory.endpoints[1].returnIndex) = (.standard, returnIndex)
        return RouteTable(
            try Directory(decoding: directory.encode()), localNode: nil, seed: 0, processors: 8, after: former
        )
    }

    @Test func aVoteLostAfterLeavingServiceEndsWithTheReturn() throws {
        let before = try next(after: nil, applied: 10)
        let without = try next(after: before, applied: 20, isOut: true)
        before.router.board.distrust(EndpointSet(1), at: at(0))
        #expect(!before.router.begin(at: at(1)).eligible.contains(1))
        #expect(try next(after: without, applied: 30).router.begin(at: at(2)).eligible.contains(1))
    }

    @Test func distrustEndsWithAReturnToServiceThatTheCallerHasNotSeen() throws {
        var table = try next(after: nil, applied: 20, returnIndex: 10)
        table.router.board.distrust(EndpointSet(1), at: at(0))
        // Another node has noticed the earlier return a little later.
        table = try next(after: table, applied: 30, returnIndex: 11)
        #expect(!table.router.begin(at: at(1)).eligible.contains(1))
        table = try next(after: table, applied: 40, returnIndex: 35)
        #expect(table.router.begin(at: at(2)).eligible.contains(1))
    }

    @Test func aLargeClusterKeepsTheLocalRouteToEveryHSM() throws {
        let table = try table(nodes: 9, endpoints: (0..<16).map { "h\($0)" }, local: 7)
        #expect(table.routes.count == RouterLimits.endpoints)
        #expect(table.routes.count { $0.name.node == 7 } == 16)
    }
}
