import ClusterModel
import Failover
import KeyCatalog
import NodeCore
import OperationWire

// A remote application with a link to every node. The choice of directory and route, hedging and failover are the
// production code. Links, token hosts and the provider's clock, which leaves out pauses, are models.

final class SimulatedProvider {
    /// An HSM that is not degraded.
    let spared: Int
    /// Nodes that have returned with the state of an earlier lineage: a longer log, and none of today's keys.
    var obsolete: [Int] = []
    fileprivate let nodes: [Int]
    fileprivate let seed: UInt64
    fileprivate var table: RouteTable?
    fileprivate var pausedUntil: VirtualTime = 0
    private var pausedTime: VirtualTime = 0

    init(nodes: [Int], spared: Int, seed: UInt64) {
        self.nodes = nodes
        self.spared = spared
        self.seed = seed
    }

    func pause(at now: VirtualTime, for length: VirtualTime) {
        pausedUntil = max(pausedUntil, now) + length
        pausedTime += length
    }

    /// Valid while the application is not paused.
    fileprivate func clock(_ now: VirtualTime) -> Instant { Instant(nanoseconds: (now - pausedTime) * 1_000) }
}

/// One use of a key. A flight is the time at which its reply arrives, and the reply.
private final class KeyUse {
    let key: ManagedKey
    let table: RouteTable
    var operation: RoutedOperation<(arrival: VirtualTime, outcome: AttemptOutcome)>

    init(_ key: ManagedKey, _ table: RouteTable, _ call: RoutedCall) {
        self.key = key
        self.table = table
        operation = RoutedOperation(call, by: table.router)
    }
}

extension Simulation {
    func planUses(of application: SimulatedProvider, until end: VirtualTime) {
        plan(after: max(200_000, application.pausedUntil - now), "use") { simulation in
            guard simulation.now < end else { return }
            if simulation.now >= application.pausedUntil { simulation.beginUse(by: application) }
            simulation.planUses(of: application, until: end)
        }
    }

    private func directory(of number: Int, _ application: SimulatedProvider) -> Directory {
        let isObsolete = application.obsolete.contains(number)
        let applied = isObsolete ? checker.applied.rawValue + 100 : nodes[number].node?.appliedIndex.rawValue
        let endpoints = tokens.map { token in
            let isInService = nodes[number].node?.catalog.endpoints[token.name]?.isInService ?? true
            return Directory.Endpoint(
                name: token.name.rawValue, service: isInService ? .inService : .out, socketPath: "")
        }
        var directory = Directory(
            epoch: Directory.epoch(after: 0, applied: applied ?? 0), clusterName: "simulated", tokenLabel: "",
            tokenSerialNumber: "", endpoints: endpoints, mechanisms: [], keys: [])
        directory.topology = RouteTopology(
            publisher: UInt64(number),
            nodes: application.nodes.map { .init(id: UInt64($0), endpoints: endpoints.map(\.name)) },
            lineage: isObsolete ? 0 : 1)
        return directory
    }

    private func beginUse(by application: SimulatedProvider) {
        let directories = application.nodes.map { directory(of: $0, application) }
        guard let newest = directories.max(by: { $0.precedes($1) }),
            let publisher = newest.topology?.publisher,
            let catalog = nodes[Int(publisher)].node?.catalog,
            let key = newestKey(in: catalog, on: tokens[application.spared].name)
        else { return fail("availability: the application's directory has no key") }
        let table = RouteTable(
            newest, localNode: nil, seed: application.seed, processors: 2, after: application.table)
        application.table = table
        var eligible = EndpointSet()
        for token in tokens where key.verifiedEndpoints.contains(token.name) {
            eligible = eligible.union(table.routes(to: UInt32(token.number)))
        }
        let time = application.clock(now)
        while let route = table.router.takeProbe(at: time) {
            table.router.probed(route, succeededIn: 1_000_000, at: time)
        }
        advance(KeyUse(key, table, table.router.begin(eligible: eligible, at: time)), application)
    }

    private func advance(_ use: KeyUse, _ application: SimulatedProvider) {
        guard now >= application.pausedUntil else {
            return plan(after: application.pausedUntil - now, "use") { $0.advance(use, application) }
        }
        let time = application.clock(now)
        use.table.update { condition(of: use.table.routes[$0]) }
        while let position = use.operation.flights.firstIndex(where: { $0.flight.arrival <= now }) {
            let (route, flight) = use.operation.land(position)
            use.operation.ended(on: route, flight.outcome, at: time)
            guard case .success = flight.outcome else { continue }
            _ = use.operation.finish(at: time)
            return count("key used during partial failures")
        }
        while true {
            switch use.operation.next(at: time) {
            case .send(let route, _):
                use.operation.sent(reply(to: use.key, on: use.table.routes[route]), to: route)
            case .letGo, .accept: continue
            case .fail(let failure): return fail("availability: a use of \(use.key.label) failed: \(failure)")
            case .wait(let until):
                let delays =
                    use.operation.flights.map { $0.flight.arrival - now } + [
                        (until - time).wholeNanoseconds / 1_000
                    ]
                return plan(after: max(1, delays.min() ?? 1), "use") { $0.advance(use, application) }
            }
        }
    }

    private func condition(of route: RouteTable.Route) -> RouteCondition {
        let node = nodes[Int(route.name.node ?? 0)]
        return RouteCondition(
            isReady: node.node != nil && node.hosts[route.endpoint].isLoggedIn,
            distance: node.node?.health == .healthy ? .direct : .lastResort)
    }

    private func reply(to key: ManagedKey, on route: RouteTable.Route) -> (
        arrival: VirtualTime, outcome: AttemptOutcome
    ) {
        let soon = now + partialDice.between(1_000, 30_000)
        guard let node = nodes[Int(route.name.node ?? 0)].node else { return (soon, .notDelivered) }
        // A token host refuses a key that its node does not know yet.
        guard node.catalog.keys[key.operation]?.state == .usable else { return (soon, .unsuitable) }
        let (fails, delay) = degradation(of: route.endpoint)
        let error = Classification(returnValue: UInt(CKR.DEVICE_ERROR), failureClass: .ambiguous)
        return (soon + delay, fails ? .failure(error) : .success)
    }
}
