import ClusterModel

// A source is a replica from which further copies can be wrapped. A drained HSM is about to leave, so its sources are
// replaced by standby sources. If it returns, they are restricted again.

extension Catalog {
    /// The key's sources on endpoints that are not drained.
    package func lastingSources(of key: ManagedKey) -> [EndpointName] {
        key.sources.filter { endpoints[$0]?.withdrawal == nil }
    }

    /// Whether the loss of one more HSM would end all copying of a key that is meant to survive it.
    package func isOneFailureFromStranded(_ key: ManagedKey) -> Bool {
        guard key.state == .usable, key.sealed == nil, key.repairSources > 1, key.replicas.count > 1
        else { return false }
        let sources = key.sources
        return !sources.isEmpty
            && sources.count { endpoints[$0]?.isInService == true || endpoints[$0]?.withdrawal == .drained }
                < 2
    }

    func noteStandbySources(of key: inout ManagedKey, was old: ManagedKey) {
        let previous = old.sources
        let isStandby = previous.count > lastingSources(of: old).count
        guard isStandby || key.lifecycle != nil else { return }
        let added = isStandby ? key.sources.filter { !previous.contains($0) } : []
        let verified = key.verifiedEndpoints
        key.updateLifecycle {
            $0.standbySources = Set($0.standbySources + added).intersection(verified).sorted()
        }
    }

    mutating func demote(
        _ operation: OperationID, _ name: EndpointName, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> ManagedKey {
        var key = try knownKey(operation)
        guard key.lifecycle?.standbySources.contains(name) == true,
            lastingSources(of: key).count(where: { $0 != name }) >= max(1, key.repairSources)
        else { throw .keysNeedEndpoint(name, labels: [qualifiedName(of: key)], count: 1) }
        key.replicas[name]?.isExtractable = false
        store(key, &changes)
        return key
    }
}
