import ClusterModel
import KeyCatalog
import NodeCore

// An operator who drains, enables, removes and adds endpoints while everything else goes on. Removal is mostly not
// forced: the cluster itself has to refuse what would cost a key.

/// What a seed's operator does to the endpoints.
struct EndpointWork {
    /// Endpoints that no configuration file names, to be added.
    var spares = 0
    /// About how long the operator waits between two changes; nil when there are none.
    var pause: VirtualTime?
    /// How often a removal is forced.
    var force = 0.0

    init() {}

    init(_ dice: inout Dice) {
        let isBusy = dice.chance(0.3)
        let pause = dice.pick([800_000, 2_000_000, 5_000_000])
        if isBusy { self.pause = VirtualTime(pause) }
        spares = isBusy ? dice.below(2) : 0
        force = dice.pick([0, 0, 0.2])
    }
}

extension Simulation {
    func planEndpointWork() {
        guard let pause = swarm.endpointWork.pause else { return }
        plan(after: faultDice.between(100_000, 2 * pause), "operator of endpoints") { simulation in
            guard simulation.isFaulty else { return }
            // New commands are for clusters whose nodes all know them (docs/operate/upgrade.md).
            if !simulation.isUpgrading { simulation.changeEndpoints() }
            simulation.planEndpointWork()
        }
    }

    private func changeEndpoints() {
        let endpoint = faultDice.below(tokens.count)
        let record = checker.catalog.endpoints[tokens[endpoint].name]
        let kind: ClientOperation.Kind
        if record == nil {
            guard endpoint >= swarm.endpoints else { return }
            kind = .addEndpoint(endpoint)
        } else if record?.withdrawal != nil {
            let isAdded = record?.withdrawal == .removed && record?.definition != nil
            kind =
                faultDice.chance(0.7)
                ? .enableEndpoint(endpoint)
                : isAdded ? .addEndpoint(endpoint) : .removeEndpoint(endpoint, isForced: false)
        } else if faultDice.chance(0.6) {
            kind = .drainEndpoint(endpoint)
        } else {
            kind = .removeEndpoint(endpoint, isForced: faultDice.chance(swarm.endpointWork.force))
        }
        fault(.endpointChange, for: 5_000_000)
        ask(kind, of: faultDice.below(nodes.count), client: nil)
    }

    /// The request's identifier differs from the last one's once the endpoint was removed.
    func additionRequest(_ endpoint: Int) -> RequestID {
        let record = checker.catalog.endpoints[tokens[endpoint].name]
        let round: UInt64 = record?.withdrawal == .removed ? lastFresh &+ 1 : 0
        return Identifier128(high: 4, low: UInt64(endpoint) << 32 | round)
    }

    func definition(of endpoint: Int) -> EndpointDefinition {
        let name = tokens[endpoint].name
        return EndpointDefinition(
            module: "/usr/lib/\(name).so", token: "pkcs11:token=\(name)", pin: .credential("\(name)"))
    }

    /// In the end every endpoint that the cluster knows shall serve.
    func enableWithdrawnEndpoints() {
        for endpoint in tokens.indices {
            guard checker.catalog.endpoints[tokens[endpoint].name]?.withdrawal != nil,
                let leader = nodes.indices.first(where: { nodes[$0].node?.isLeader == true && isMember($0) })
            else { continue }
            ask(.enableEndpoint(endpoint), of: leader, client: nil)
        }
    }
}
