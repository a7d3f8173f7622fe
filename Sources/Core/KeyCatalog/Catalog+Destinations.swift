import ClusterModel

// The public keys for which token hosts may wrap keys.

extension Catalog {
    /// The transport keys of the endpoints that have not been removed, and the recovery keys.
    package var pinnedDestinations: [TransportPublicKey] {
        endpoints.values.flatMap(\.pinnedDestinations) + recovery.recoveryKeys.map(\.publicKey)
    }
}

extension EndpointRecord {
    package var pinnedDestinations: [TransportPublicKey] {
        takesPart ? [transportKey, sealing?.transportKey].compactMap(\.self) : []
    }
}
