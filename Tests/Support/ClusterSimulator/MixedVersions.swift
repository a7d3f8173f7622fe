import ClusterModel
import KeyCatalog
import NodeCore
import Raft
import WireFormat

// A rolling upgrade: the nodes run the release before, and an operator upgrades one after the other. A node of that
// version stops at a log entry that it cannot apply. It says which commands it knows, so a leader holds the others
// back.

/// What the release before knows.
enum OlderVersion {
    /// The command version of release 0.4.0.
    static let commandVersion: UInt64 = 16

    static func knows(_ payload: Payload) -> Bool {
        guard case .command(let bytes) = payload,
            let command = try? CBORDecoder.decode(CatalogCommand.self, from: bytes)
        else { return true }
        return command.entryVersion <= commandVersion
    }
}

extension Simulation {
    /// Whether any node is still to be upgraded.
    var isUpgrading: Bool { swarm.isUpgrade && nodes.contains { $0.isOld } }

    func planUpgrade() {
        guard isUpgrading else { return }
        plan(after: faultDice.between(200_000, max(400_000, swarm.safetyPhase / 8)), "upgrade") {
            simulation in
            guard simulation.isFaulty else { return }
            let old = simulation.nodes.indices.filter { simulation.nodes[$0].isOld }
            if !old.isEmpty { simulation.upgrade(simulation.faultDice.pick(old)) }
            simulation.planUpgrade()
        }
    }

    /// Stops a node and starts it with the present version.
    func upgrade(_ number: Int) {
        note("node \(nodes[number].id) is upgraded")
        count("upgrade node")
        fault(.mixedVersions, for: 10_000_000)
        nodes[number].isOld = false
        crash(number, restartAfter: faultDice.between(50_000, 2_000_000))
    }

    /// A node of the older version stops at an entry that it cannot carry out.
    func stopsAtUnknownEntry(_ number: Int, _ effects: NodeEffects) -> Bool {
        guard nodes[number].isOld, let raft = nodes[number].node?.raft else { return false }
        let isUnknown = effects.applied.contains { applied in
            raft.entry(at: applied.index).map { !OlderVersion.knows($0.payload) } ?? false
        }
        guard isUnknown else { return false }
        note("node \(nodes[number].id), of an older version, stops at an entry that it cannot carry out")
        count("older version stops")
        upgrade(number)
        return true
    }
}
