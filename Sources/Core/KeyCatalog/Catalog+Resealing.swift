import ClusterModel

// Another passphrase for the software key store. Every node must be able to open what the new one seals before the old
// one is given up, so the nodes say so in the log, one by one; then one entry replaces the seals of all keys together
// with the store's parameters. Until that entry the old passphrase opens everything, from it on the new one does: there
// is no moment in which a key opens with neither.

/// A change of the passphrase that is under way.
package struct Resealing: Hashable, Sendable, Codable {
    /// How the keys will be sealed.
    package var parameters: VaultParameters
    /// The nodes that can open that, ascending.
    package var confirmedBy: [NodeID]
    /// Whether the other nodes are not waited for.
    package var isForced: Bool
    /// The request that began it.
    package var requestID: RequestID
}

/// A step of such a change.
package enum ResealingOrder: Hashable, Sendable, Codable {
    /// An operator wants the keys of this store sealed like that. Replaces a change that has not come to its end.
    case begin(String, VaultParameters, isForced: Bool, requestID: RequestID)
    /// The node can open what is sealed with the parameters that bear this mark.
    case confirm(NodeID, saltMark: [UInt8])
    /// All sealed keys, sealed anew. Refused unless they are exactly those that there are now.
    case finish([SealedKey], saltMark: [UInt8])
    /// Everything stays as it is.
    case abandon(String)
}

extension Catalog {
    mutating func apply(
        _ order: ResealingOrder, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        switch order {
        case .begin(let name, let parameters, let isForced, let requestID):
            guard var keyStore = keyStores[name] else { throw .keyStoreUnknown(name) }
            guard keyStore.isSoftware else { throw .keyStoreUnfit(nil) }
            guard parameters.isWithinBounds else {
                throw .outOfBounds("the parameters of the software key store are invalid")
            }
            let isKnown = keyStore.resealing?.requestID == requestID || keyStore.resealedBy == requestID
            guard !isKnown else { return .keyStore(keyStore) }
            keyStore.resealing = Resealing(
                parameters: parameters, confirmedBy: [], isForced: isForced, requestID: requestID)
            store(keyStore, &changes)
            return .keyStore(keyStore)
        case .confirm(let node, let mark):
            guard var keyStore = softwareKeyStore, var resealing = keyStore.resealing,
                resealing.parameters.saltMark == mark, !resealing.confirmedBy.contains(node),
                resealing.confirmedBy.count < CatalogLimits.nodes
            else { return .done }
            resealing.confirmedBy.append(node)
            resealing.confirmedBy.sort()
            keyStore.resealing = resealing
            store(keyStore, &changes)
            return .keyStore(keyStore)
        case .finish(let keys, let mark): return try finishResealing(keys, mark, &changes)
        case .abandon(let name):
            guard var keyStore = keyStores[name] else { throw .keyStoreUnknown(name) }
            guard keyStore.resealing != nil else { return .keyStore(keyStore) }
            keyStore.resealing = nil
            store(keyStore, &changes)
            return .keyStore(keyStore)
        }
    }

    /// The keys that the software key store has, in the order of their operations.
    package var sealedKeys: [SealedKey] {
        keys.values.compactMap(\.sealed).sorted { $0.operation < $1.operation }
    }

    private mutating func finishResealing(
        _ sealed: [SealedKey], _ mark: [UInt8], _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard var keyStore = softwareKeyStore else { throw .keyStoreUnfit(nil) }
        guard let resealing = keyStore.resealing, resealing.parameters.saltMark == mark else {
            return .keyStore(keyStore)
        }
        // A key that was made meanwhile is sealed with the old parameters, and would be lost.
        guard sealed.map(\.operation) == sealedKeys.map(\.operation),
            sealed.allSatisfy({ $0.saltMark == mark && $0.value.isWithinBounds }),
            zip(sealed, sealedKeys).allSatisfy({ $0.algorithm == $1.algorithm })
        else { throw .sealOutdated }
        for new in sealed {
            guard var key = keys[new.operation] else { continue }
            key.sealed = new
            store(key, &changes)
        }
        keyStore.software = resealing.parameters
        keyStore.resealing = nil
        keyStore.resealedBy = resealing.requestID
        store(keyStore, &changes)
        return .keyStore(keyStore)
    }

    /// Throws when the key was sealed for the store as it was before a change of its passphrase.
    func demandPresentSeal(_ sealed: SealedKey, _ keyStore: KeyStore) throws(CatalogRefusal) {
        // A vault of an earlier version says nothing, and knows the parameters of the time before any change only.
        let isPresent =
            sealed.saltMark.map { $0 == keyStore.software?.saltMark } ?? (keyStore.resealedBy == nil)
        guard isPresent else { throw .sealOutdated }
    }
}
