// Decides whether a new application key stays on the HSM that generates it.

import ClusterModel

extension Catalog {
    /// Whether fewer than `minimum` HSMs can replicate the key, and its partition accepts that.
    package func needsSingleReplica(_ key: ApplicationKey, in slot: SlotNumber, minimum: Int) -> Bool {
        partitions[slot]?.allowsSingleReplica == true && key.isImported != true
            && !canReplicate(key, minimum: minimum)
    }

    /// Whether a pending key may be generated on one HSM if that turns out to be necessary.
    package func mayFallBackToSingleReplica(_ key: ManagedKey) -> Bool {
        key.application != nil && key.owner != nil && key.importedCheckValue == nil && !key.isSingleReplica
            && partitions[key.partition]?.allowsSingleReplica == true
    }

    /// False if the capabilities of the HSMs keep a generated key from having `minimum` replicas.
    package func canReplicate(_ key: ApplicationKey, minimum: Int) -> Bool {
        guard let variant = KeyVariant(key) else { return true }
        return endpointsAble(toHold: key, minimum).count >= min(minimum, presentEndpoints.count)
            && policyObstacle(
                to: KeyShape(variant, isImported: false, application: key), minimum: minimum,
                among: presentEndpoints) == nil
    }
}
