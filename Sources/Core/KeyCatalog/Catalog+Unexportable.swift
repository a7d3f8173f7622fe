// A key that no HSM can export has replicas only where it was created, or where the vendor's tools have copied it. That
// is a normal state for a key of any kind: no other endpoint lacks it, and it never needs a source.

import ClusterModel

extension ManagedKey {
    /// Whether it is recorded as never having a source.
    package var isUnexportable: Bool { isSingleReplica || adopted?.holders != nil }

    /// Whether the vendor's copies of its original are the only way to further replicas.
    var dependsOnOriginals: Bool { state == .usable && adopted != nil && sealed == nil && sources.isEmpty }
}

extension Catalog {
    /// Whether the key has no source, and neither a backup nor an HSM could give it one.
    package func hasNeverSource(_ key: ManagedKey) -> Bool {
        guard key.sealed == nil, key.sources.isEmpty, escrow(of: key).fingerprints.isEmpty else {
            return false
        }
        return key.isUnexportable
            || !key.replicas.isEmpty && !key.replicas.keys.contains { canBeSource(key, on: $0) }
    }

    /// Whether an import of the key's value would give this endpoint a replica that it does not have.
    package func awaitsValue(of key: ManagedKey, on name: EndpointName) -> Bool {
        lacks(key, on: name)
            || key.adopted?.holders != nil && key.replicas[name]?.isVerified != true && takesReplicas(name)
    }

    /// False for an endpoint on which no replica is to be created or counted.
    package func takesReplicas(_ name: EndpointName) -> Bool {
        endpoints[name]?.handOver == nil && undeclaredTwin(of: name) == nil
    }

    /// Whether a key from before `NativeRequest.version` was adopted from an original that is not extractable.
    package func isUnmarkedUnexportable(_ key: ManagedKey) -> Bool {
        guard key.dependsOnOriginals, let adopted = key.adopted, adopted.holders == nil else { return false }
        return key.isSingleReplica
            || key.replicas[adopted.endpoint]?.isVerified == true && escrow(of: key).fingerprints.isEmpty
                && key.application?.isExportable != true && endpoints[adopted.endpoint]?.sharedStore == nil
    }

    mutating func markUnexportable(_ operation: OperationID, _ changes: inout [RowChange]) {
        guard var key = keys[operation], isUnmarkedUnexportable(key) else { return }
        let holders: [EndpointName] = key.verifiedEndpoints
        key.adopted?.holders = holders
        key.application?.isSingleReplica = nil
        store(key, &changes)
    }
}
