import ClusterModel
import Failover
import KeyCatalog
import NodeCore
import OperationWire
import ProviderSimulator

// A remote application with a link to every node, which runs the shipped provider. The simulated nodes decide which
// master key it uses, and which HSMs and routes it has. Links and token hosts are the models of ProviderSimulator.

final class SimulatedProvider: ModelCluster {
    /// An HSM that is not degraded.
    let spared: Int
    /// Nodes that have returned with the state of an earlier lineage: a longer log, and none of today's keys.
    var obsolete: [Int] = []
    /// When the application is paused, counted from its start.
    var pauses: [(delay: VirtualTime, length: VirtualTime)] = []
    private(set) var layout: ClusterLayout

    private let simulation: Simulation
    private var key: OperationID?
    /// Separate, so that the number of the provider's requests does not change what happens to the nodes.
    private var dice: Dice

    init(in simulation: Simulation, nodes: [Int], spared: Int) {
        self.simulation = simulation
        self.spared = spared
        layout = ClusterLayout(nodes: nodes, hsmCount: simulation.tokens.count)
        dice = Dice(seed: simulation.options.seed &* 0xA076_1D64_78BD_642F &+ 40)
    }

    /// Makes calls, none of which may fail. The simulation runs while the application waits.
    func useKeys(until end: VirtualTime) {
        let application = ModelApplication(
            in: self, at: simulation.now, seed: dice.next(), latency: 1_000...30_000,
            planted: simulation.planted,
            trace: simulation.providerTrace)
        for pause in pauses { application.pause(after: pause.delay, for: pause.length) }
        let withMasterKey = Scenario.short.filter(\.usesMasterKey)
        while true {
            application.sleep(150_000)
            guard simulation.violation == nil, simulation.now < end else { return }
            guard readDirectory() else {
                return simulation.fail("availability: the application's directory has no key")
            }
            if dice.chance(0.2) { application.restartRandomTokenHost() }
            application.run(dice.pick(dice.chance(0.6) ? withMasterKey : Scenario.short))
            simulation.count("key used during partial failures")
            simulation.record(application.monitor, as: "availability")
        }
    }

    /// Takes the newest key and the HSMs in service from the node whose directory is the newest.
    private func readDirectory() -> Bool {
        let tokens = simulation.tokens
        guard let publisher = layout.nodes.max(by: { directory(of: $0).precedes(directory(of: $1)) }),
            let catalog = simulation.nodes[publisher].node?.catalog,
            let newest = simulation.newestKey(in: catalog, on: tokens[spared].name)
        else { return false }
        if newest.operation != key { (key, layout.masterKey) = (newest.operation, layout.masterKey + 1) }
        layout.isInService = tokens.map { catalog.endpoints[$0.name]?.isInService ?? false }
        layout.holders = tokens.indices.filter { newest.verifiedEndpoints.contains(tokens[$0].name) }
        return true
    }

    /// The part of a node's directory that shows its age.
    private func directory(of number: Int) -> Directory {
        let isObsolete = obsolete.contains(number)
        let applied =
            isObsolete
            ? simulation.checker.applied.rawValue + 100 : simulation.nodes[number].node?.appliedIndex.rawValue
        var directory = Directory(
            epoch: Directory.epoch(after: 0, applied: applied ?? 0), clusterName: "simulated", tokenLabel: "",
            tokenSerialNumber: "", endpoints: [], mechanisms: [], keys: [])
        directory.topology = RouteTopology(publisher: UInt64(number), nodes: [], lineage: isObsolete ? 0 : 1)
        return directory
    }

    // MARK: ModelCluster

    func run(until time: VirtualTime) { simulation.run(until: time) }

    func condition(of host: HostAddress) -> RouteCondition? {
        let node = simulation.nodes[host.node]
        guard let health = node.node?.health else { return nil }
        return RouteCondition(
            isReady: node.hosts[host.hsm].isLoggedIn, distance: health == .healthy ? .direct : .lastResort)
    }

    func knowsMasterKey(node: Int) -> Bool {
        key.flatMap { simulation.nodes[node].node?.catalog.keys[$0]?.state } == .usable
    }

    func degradation(of hsm: Int) -> (fails: Bool, delay: VirtualTime) {
        simulation.tokens[hsm].degradation?.effectOnCall(&dice) ?? (false, 0)
    }
}

extension Simulation {
    /// Failures of the data path do not involve the nodes, so these calls have their own cluster and their own time.
    func checkProviderFailover() {
        let monitor = ModelApplication.runRandomFailures(
            seed: options.seed, planted: planted, trace: providerTrace, count: count)
        record(monitor, as: "provider")
    }

    fileprivate var providerTrace: ((String) -> Void)? { options.isTracing ? { self.note($0) } : nil }

    fileprivate func record(_ monitor: CallMonitor, as topic: String) {
        mix(monitor.traceHash)
        if let violation = monitor.violation { fail("\(topic): \(violation)") }
    }
}
