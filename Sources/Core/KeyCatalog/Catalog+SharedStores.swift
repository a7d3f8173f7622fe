import ClusterModel

// A shared store is one set of keys that the HSM's vendor replicates and that several endpoints, its paths, lead to.
// Copying a key between two paths would modify the original, so an undeclared path is kept out of service.

extension Catalog {
    /// The other declared paths to the endpoint's store, in order.
    package func otherPaths(of name: EndpointName) -> [EndpointName] {
        guard let store = endpoints[name]?.sharedStore else { return [] }
        return presentEndpoints.filter { $0 != name && endpoints[$0]?.sharedStore == store }
    }

    /// The endpoint whose store this one was found to share without a declaration.
    package func undeclaredTwin(of name: EndpointName) -> EndpointName? {
        guard let other = endpoints[name]?.sameStoreAs, endpoints[other]?.takesPart == true,
            !otherPaths(of: name).contains(other)
        else { return nil }
        return other
    }

    /// An endpoint that is enrolled with one of these transport keys and is not a declared path to the store of `name`.
    package func undeclaredPath(to transportKeys: [[UInt8]], besides name: EndpointName) -> EndpointName? {
        presentEndpoints.first { other in
            other != name && !otherPaths(of: name).contains(other) && undeclaredTwin(of: other) == nil
                && endpoints[other]?.transportKey.map { transportKeys.contains($0.modulus) } == true
        }
    }

    /// Takes an undeclared path out of service, so that its objects are not counted twice.
    mutating func suspend(_ name: EndpointName, asPathTo other: EndpointName, _ changes: inout [RowChange]) {
        guard var endpoint = endpoints[name] else { return }
        for var key in keysInOrder {
            guard let replica = key.replicas.removeValue(forKey: name) else { continue }
            if key.replicas[other]?.isVerified != true { key.replicas[other] = replica }
            store(key, &changes)
        }
        if endpoint.isInService {
            counters.viewEpoch += 1
            storeCounters(&changes)
        }
        endpoint.sameStoreAs = other
        endpoint.isInService = false
        endpoint.wasInService = false
        endpoint.reason =
            "it has the same key store as \(other); remove it, or declare that with "
            + "'hsmcluster endpoints share \(other) \(name) --store \(endpoints[other]?.sharedStore ?? "NAME")'"
        store(endpoint, &changes)
        findUnfinished()
    }

    mutating func share(_ names: [EndpointName], as storeName: String?, _ changes: inout [RowChange])
        throws(CatalogRefusal)
    {
        guard storeName.map(SiteName.isValid) != false else {
            throw .outOfBounds("the name of the store is not valid")
        }
        for name in names where endpoints[name]?.takesPart != true { throw .endpointUnknown(name) }
        for name in names {
            guard var endpoint = endpoints[name], endpoint.sharedStore != storeName else { continue }
            let former = otherPaths(of: name)
            endpoint.sharedStore = storeName
            store(endpoint, &changes)
            // The paths still lead to one store, whatever is declared.
            let twin = former.first {
                (storeName == nil || !names.contains($0)) && undeclaredTwin(of: $0) == nil
                    && (endpoint.sameStoreAs == $0 || endpoints[$0]?.sameStoreAs == name
                        || endpoint.transportKey != nil
                            && endpoints[$0]?.transportKey?.modulus == endpoint.transportKey?.modulus)
            }
            if let twin { suspend(name, asPathTo: twin, &changes) }
        }
        for name in presentEndpoints {
            if let twin = undeclaredTwin(of: name) { suspend(name, asPathTo: twin, &changes) }
        }
        findUnfinished()
    }
}
