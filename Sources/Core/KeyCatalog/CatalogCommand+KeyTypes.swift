import ClusterModel

// A node cannot store or replicate a key of a type that it does not know.

extension ApplicationKey.Kind {
    /// The command version that all nodes need for such keys; nil if that of partitions is enough.
    package var commandVersion: UInt64? {
        switch descriptor.introduced {
        case .beforePartitions, .withPartitions: nil
        case .withMechanismTable: CatalogCommand.mechanismVersion
        }
    }
}

extension ObjectRequest {
    /// The command version that all nodes need for a request that creates no key; nil if that of partitions is enough.
    package var commandVersion: UInt64? {
        if case .create(let attributes) = self, attributes.flag(CKA.PRIVATE) { return NativeRequest.version }
        return createdKind?.commandVersion
    }
}

extension ApplicationKey {
    /// The command version that all nodes need for this key; nil if that of partitions is enough.
    package var commandVersion: UInt64? {
        guard chosenProof == nil else { return Self.proofVersion }
        return kind?.commandVersion ?? (needsVersion16 ? CatalogCommand.mechanismVersion : nil)
    }
}
