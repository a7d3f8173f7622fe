import ClusterModel
import KeyCatalog

// Keys survive the loss of a site: a new key needs verified replicas in two sites, and each site keeps one replica from
// which further copies can be wrapped. Sites that are declared down, or cannot hold the key, are not waited for.

extension KeyCustody {
    /// The placement of a key that has replicas on `covered` and could have them on `able`.
    func placement(on covered: [EndpointName], able: [EndpointName]) -> ReplicaPlacement {
        ReplicaPlacement(
            replicaSites: covered.map { known.endpointSites[$0] },
            eligibleSites: sites(of: able).subtracting(catalog.topology.downSites))
    }

    /// The placement of a pending key's verified replicas.
    func placement(of key: ManagedKey) -> ReplicaPlacement {
        let verified = key.verifiedEndpoints
        guard !known.endpointSites.isEmpty else { return placement(on: verified, able: []) }
        return placement(
            on: verified, able: verified + catalog.presentEndpoints.filter { catalog.lacks(key, on: $0) })
    }

    /// Whether a new copy on `target` stays wrappable; nil while that depends on a copy in progress.
    func staysWrappable(_ key: ManagedKey, on target: EndpointName) -> Bool? {
        let coming = copies.filter { copyKey, copy in
            copyKey.operation == key.operation && copyKey.endpoint != target && copy.isExtractable
                && copy.isUnderWay
                && key.replicas[copyKey.endpoint]?.isVerified != true
        }.map(\.key.endpoint)
        if let site = known.endpointSites[target], !sites(of: catalog.lastingSources(of: key)).contains(site)
        {
            // Restricting a replica cannot be undone, and the site's first copy may still fail.
            return sites(of: coming).contains(site) ? nil : true
        }
        let waiting = known.endpointSites.keys.filter { known.isUsable($0) && catalog.lacks(key, on: $0) }
        let reserved = sites(of: waiting).subtracting(sites(of: catalog.lastingSources(of: key) + coming))
        return catalog.lastingSources(of: key).count + coming.count + reserved.count < key.repairSources
    }

    private func sites(of names: [EndpointName]) -> Set<String> {
        Set(names.compactMap { known.endpointSites[$0] })
    }
}
