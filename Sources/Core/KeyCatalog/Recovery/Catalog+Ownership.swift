import ClusterModel

// Which tokens this incarnation may change. The token host enforces ownership on every request; the catalog's copy
// lets the leader avoid requests that would fail and lets operators see why.

extension Catalog {
    /// Whether keys may be created and destroyed on the endpoint.
    package func isWritable(_ name: EndpointName) -> Bool {
        endpoints[name]?.standing?.ownership.isOwned ?? (recovery.settings?.isRestored != true)
    }

    /// The claim that accompanies requests to the endpoint; nil until the cluster's identity is established.
    package func claim(to name: EndpointName) -> TokenClaim? {
        guard let settings = recovery.settings else { return nil }
        let standing = endpoints[name]?.standing
        let isTakingOver = standing?.isTakingOver == true
        return TokenClaim(
            owner: settings.owner,
            includesUnmarked: !settings.isRestored || isTakingOver || standing?.ownership.isOwned == true,
            replacing: isTakingOver ? standing?.ownership.marker : nil)
    }

    /// The other clusters whose keys may be on the endpoint. An ancestor under another name counts until its token has
    /// been taken over, because it may still be running.
    package func foreignOwners(of name: EndpointName) -> [TokenOwner] {
        guard let settings = recovery.settings, let standing = endpoints[name]?.standing else { return [] }
        return standing.otherOwners.filter { other in
            !other.isSameCluster(as: settings.owner)
                && !(standing.ownership.isOwned
                    && settings.ancestors.contains { $0.isSameCluster(as: other) })
        }
    }

    /// The rejection of a change that needs `count` of these endpoints, if ownership is what prevents it.
    package func readOnlyRefusal(needing count: Int, of names: [EndpointName]) -> CatalogRefusal? {
        let foreign = names.filter {
            !isWritable($0) && endpoints[$0]?.standing?.ownership.isZeroized != true
        }
        guard !foreign.isEmpty, names.count - foreign.count < count else { return nil }
        return .rule(
            .readOnly,
            "These HSMs are read-only because another cluster or incarnation manages them: "
                + foreign.map(\.rawValue).joined(separator: ", ") + ".",
            "If that cluster no longer runs, use 'hsmcluster endpoints take-over --all'.")
    }

    mutating func record(
        _ ownership: TokenOwnership, of name: EndpointName, serialNumber: String, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) {
        var endpoint = try presentEndpoint(name)
        // The endpoint may have been refilled since the token was asked.
        guard endpoint.serialNumber ?? serialNumber == serialNumber,
            !ownership.isZeroized || endpoint.transportKey != nil
        else { return }
        var standing = TokenStanding(ownership: ownership, otherOwners: endpoint.standing?.otherOwners ?? [])
        if let other = ownership.marker?.owner, !ownership.isOwned, !standing.otherOwners.contains(other) {
            standing.otherOwners = standing.otherOwners.suffix(15) + [other]
        }
        endpoint.standing = standing
        store(endpoint, &changes)
    }

    mutating func takeOver(_ names: [EndpointName], _ changes: inout [RowChange]) throws(CatalogRefusal) {
        for name in names {
            guard let standing = try presentEndpoint(name).standing else {
                throw .rule(
                    .conflict, "The owner of \(name) is not known yet.",
                    "Try again when the HSM is reachable.")
            }
            guard !standing.ownership.isZeroized else {
                throw .rule(
                    .conflict, "\(name) has been zeroized.", "Use 'hsmcluster endpoints refill \(name)'.")
            }
        }
        for var endpoint in names.compactMap({ endpoints[$0] }) where !isWritable(endpoint.name) {
            endpoint.standing?.isTakingOver = true
            store(endpoint, &changes)
        }
    }

    mutating func refill(_ names: [EndpointName], _ changes: inout [RowChange]) throws(CatalogRefusal) {
        for name in names {
            guard try presentEndpoint(name).takesPart else { throw .endpointUnknown(name) }
        }
        for name in names {
            let old = endpoints[name]
            _ = try remove(name, true, &changes)
            guard var endpoint = endpoints[name] else { continue }
            (endpoint.withdrawal, endpoint.reason) = (nil, nil)
            endpoint.sharedStore = old?.sharedStore
            // A rejected PIN must not be tried again.
            endpoint.rejectedBy = old?.rejectedBy
            endpoint.wasAcceptedBefore = old?.wasAcceptedBefore ?? false
            store(endpoint, &changes)
        }
    }
}
