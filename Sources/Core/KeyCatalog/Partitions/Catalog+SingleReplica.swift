// Decides whether a new application key stays on the HSM that generates it.

import ClusterModel

extension Catalog {
    /// Whether fewer than `minimum` HSMs can replicate the key, and its partition accepts that.
    package func needsSingleReplica(_ key: ApplicationKey, in slot: SlotNumber, minimum: Int) -> Bool {
        guard partitions[slot]?.allowsSingleReplica == true, key.isImported != true, let kind = key.kind
        else {
            return false
        }
        let shape = KeyShape(kind, isMasterKey: false, isImported: false)
        return endpointsAble(toHold: key, minimum).count < min(minimum, presentEndpoints.count)
            || policyObstacle(to: shape, minimum: minimum, among: presentEndpoints) != nil
    }
}
