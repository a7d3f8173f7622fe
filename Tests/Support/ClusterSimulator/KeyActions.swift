import ClusterModel
import KeyCatalog
import NodeCore

// An operator who creates application keys, moves them between partitions, and deletes and undeletes them while
// faults go on, and who declares a vendor mechanism. None of this may cost a key its replicas, which the checks of
// every usable key verify.

extension Simulation {
    private static let partitionNames = ["web", "mail"]
    private static let mostApplicationKeys = 6

    func planKeyActions() {
        guard swarm.keyActionPause > 0 else { return }
        plan(after: keyActionDice.between(1, 2 * swarm.keyActionPause), "operator of keys") { simulation in
            guard simulation.isFaulty else { return }
            if !simulation.isUpgrading {
                let kind = simulation.nextKeyAction()
                simulation.ask(kind, of: simulation.keyActionDice.below(simulation.nodes.count), client: nil)
            }
            simulation.planKeyActions()
        }
    }

    private func nextDeclaration() -> ClientOperation.Kind {
        if let declared = checker.catalog.declaredMechanisms.first {
            return .change("remove mechanism", .hsm(.mechanism(.remove(type: declared.type))))
        }
        let mechanism = VendorMechanism(
            type: 0x8000_0B01, name: "CKM_ACME_KDF", vendors: ["acme"], layout: "pointer, length")
        return .change("declare mechanism", .hsm(.mechanism(.declare(mechanism))))
    }

    private func nextKeyAction() -> ClientOperation.Kind {
        let (catalog, request) = (checker.catalog, freshIdentifier(of: 15, nil))
        let keys = Array(catalog.keysInOrder.filter { $0.isShown || $0.isDeleted })
        if keys.isEmpty || keys.count < Self.mostApplicationKeys && keyActionDice.chance(0.3) {
            return .object(.generate(Self.secretKey(labelled: "key \(lastFresh)")), request)
        }
        let key = keyActionDice.pick(keys)
        func transition(_ transition: KeyTransition) -> CatalogCommand {
            .recovery(
                .transition(key.operation, transition, reason: "", isForced: false),
                at: moment(of: 0).wallClock)
        }
        if key.isDeleted { return .change("undelete key", transition(.undelete)) }
        // Without a delay, which an upgraded cluster lacks, the key would be purged.
        if catalog.recovery.policy.deletionDelaySeconds > 0, keyActionDice.chance(0.4) {
            return .change("delete key", transition(.destroy))
        }
        let target = keyActionDice.pick(Self.partitionNames)
        guard catalog.partitions.named(target) != nil else {
            return .change(
                "create partition",
                .partitions(.create(name: target, tokenLabel: target, PartitionSettings()), request))
        }
        if key.partition == catalog.partitions.named(target)?.slot { return nextDeclaration() }
        return .change("move key", .partitions(.move(numbers: [key.number], to: target), request))
    }
}
