import ClusterModel

// The public keys for which token hosts may wrap keys.

extension Catalog {
    /// The transport keys of the endpoints that have not been removed, and the recovery keys.
    package var pinnedDestinations: [TransportPublicKey] {
        endpoints.values.compactMap(\.pinnedDestination) + recovery.recoveryKeys.map(\.publicKey)
    }
}

extension EndpointRecord {
    package var pinnedDestination: TransportPublicKey? { takesPart ? transportKey : nil }
}
