import ClusterModel

// Several key stores, of which one is in use. A software key store has its keys sealed in the catalog; a store on the
// HSM endpoints has them as replicas there. A store takes over when it has every key, and only then, in one entry of
// the log: until that entry the old one is in use, whatever happened on the way. Keys that an HSM made never leave the
// HSMs, so there is no way back to a software key store once there is one: the seed document's "no rollback".

extension Catalog {
    /// Whether the key belongs on the HSM endpoints: a sealed one only when a store there is in use or to be filled.
    func isWantedOnTokens(_ key: ManagedKey) -> Bool {
        key.sealed == nil
            || keyStores.values.contains { !$0.isSoftware && ($0.isActive || $0.isWanted == true) }
    }

    /// The software key store, if there is one.
    package var softwareKeyStore: KeyStore? { keyStores.values.first { $0.isSoftware } }

    /// The stores to be filled and activated, by name.
    package var wantedKeyStores: [KeyStore] {
        keyStores.values.filter { $0.isWanted == true && !$0.isActive }.sorted { $0.name < $1.name }
    }

    /// Which usable master keys the store lacks, and where, in the order of their numbers. An endpoint that is not in
    /// service does not count as long as enough others have the key; it receives it when it comes back.
    package func missing(in store: KeyStore) -> [MissingKey] {
        let usable = masterKeysInOrder.filter { $0.state == .usable }
        guard !store.isSoftware else {
            return usable.filter { $0.sealed == nil }.map {
                MissingKey(
                    label: $0.label, endpoint: nil,
                    reason: "it was generated on an HSM and cannot leave the HSMs")
            }
        }
        let serving = endpointsInService
        return usable.flatMap { key -> [MissingKey] in
            var missing = serving.filter { lacks(key, on: $0) }.map {
                MissingKey(label: key.label, endpoint: $0)
            }
            let verified = key.verifiedEndpoints.count
            if verified + missing.count < key.adopted?.minimumReplicas ?? store.minimumReplicas {
                let others = presentEndpoints.filter { lacks(key, on: $0) && !serving.contains($0) }
                missing += others.map {
                    MissingKey(label: key.label, endpoint: $0, reason: "the endpoint is not in service")
                }
                if others.isEmpty, missing.isEmpty {
                    missing = [
                        MissingKey(
                            label: key.label, endpoint: nil,
                            reason:
                                "fewer than the required \(store.minimumReplicas) endpoints can store it"
                        )
                    ]
                }
            }
            return missing
        }
    }

    mutating func add(
        _ order: KeyStoreOrder, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        if let existing = keyStores[order.name] {
            let isSameKind = existing.isSoftware == (order.software != nil)
            // Asked for again: the same request, or another one because the first did not succeed.
            let isUnfinished = !existing.isActive && existing.wasActive != true
            guard isSameKind, existing.requestID == order.requestID || isUnfinished else {
                throw .keyStoreExists(order.name)
            }
            guard isUnfinished, !existing.isSoftware else { return .keyStore(existing) }
            return try want(order.name, &changes)
        }
        let isUsed = keyStores.values.contains { $0.requestID == order.requestID }
        guard !isUsed, keyRequests[order.requestID] == nil else { throw .requestConflict(order.requestID) }
        try demandBounds(order)
        if order.software != nil, let other = softwareKeyStore { throw .keyStoreExists(other.name) }
        var keyStore = KeyStore(
            name: order.name, minimumReplicas: order.minimumReplicas, repairSources: order.repairSources,
            isActive: false, createdAt: order.createdAt, requestID: order.requestID)
        keyStore.software = order.software
        keyStore.usage = order.usage
        guard activeKeyStore != nil else {
            keyStore.isActive = true
            store(keyStore, &changes)
            return .keyStore(keyStore)
        }
        store(keyStore, &changes)
        // A software key store beside one on the HSMs could never have the keys of that one: it only makes new keys.
        guard !keyStore.isSoftware else { return .keyStore(keyStore) }
        return try want(order.name, &changes)
    }

    private func demandBounds(_ order: KeyStoreOrder) throws(CatalogRefusal) {
        guard (1...CatalogLimits.nameBytes).contains(order.name.utf8.count), isPrintable(order.name) else {
            throw .outOfBounds("the name must have 1 to \(CatalogLimits.nameBytes) printable bytes")
        }
        guard (1...CatalogLimits.endpoints).contains(order.minimumReplicas), order.repairSources >= 1 else {
            throw .outOfBounds("the minimum number of replicas must be 1 to \(CatalogLimits.endpoints)")
        }
        guard order.software?.isWithinBounds ?? true else {
            throw .outOfBounds("the parameters of the software key store are invalid")
        }
        guard keyStores.count < CatalogLimits.keyStores else {
            throw .outOfBounds("there are \(keyStores.count) key stores already")
        }
    }

    mutating func want(
        _ name: String, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard var keyStore = keyStores[name] else { throw .keyStoreUnknown(name) }
        guard !keyStore.isActive else { return .keyStore(keyStore) }
        // What a software key store lacks now it lacks for good.
        if keyStore.isSoftware { try demandComplete(keyStore) }
        for var other in keyStores.values.sorted(by: { $0.name < $1.name })
        where other.isWanted == true && other.name != name {
            other.isWanted = nil
            store(other, &changes)
        }
        if keyStore.isWanted != true {
            keyStore.isWanted = true
            store(keyStore, &changes)
        }
        return .keyStore(keyStore)
    }

    private func demandComplete(_ keyStore: KeyStore) throws(CatalogRefusal) {
        let missing = missing(in: keyStore)
        guard missing.isEmpty else {
            throw .keyStoreIncomplete(
                keyStore.name, missing: Array(missing.prefix(CatalogLimits.labelsNamed)), count: missing.count
            )
        }
    }

    mutating func switchTo(
        _ name: String, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard var keyStore = keyStores[name] else { throw .keyStoreUnknown(name) }
        guard !keyStore.isActive else { return .keyStore(keyStore) }
        guard keyStore.isWanted == true else { throw .keyStoreUnfit(name) }
        try demandComplete(keyStore)
        var old = activeKeyStore
        old?.isActive = false
        old?.wasActive = true
        if let old { store(old, &changes) }
        keyStore.isActive = true
        keyStore.isWanted = nil
        keyStore.replaced = old?.name
        keyStore.activeKey = latestKey(keyStore.activeKey, old?.activeKey)
        store(keyStore, &changes)
        for var key in masterKeysInOrder where key.sealed != nil && key.state == .usable {
            key.minimumReplicas = keyStore.isSoftware ? 0 : keyStore.minimumReplicas
            key.repairSources = keyStore.repairSources
            store(key, &changes)
        }
        return .keyStore(keyStore)
    }

    /// The later one of two keys in use.
    private func latestKey(_ one: OperationID?, _ other: OperationID?) -> OperationID? {
        [one, other].compactMap(\.self).compactMap { keys[$0] }.max { $0.order < $1.order }?.operation
    }

    mutating func abandon(_ name: String, _ changes: inout [RowChange]) -> CatalogOutcome {
        guard var keyStore = keyStores[name], keyStore.isWanted == true else { return .done }
        keyStore.isWanted = nil
        store(keyStore, &changes)
        return .keyStore(keyStore)
    }

    mutating func removeKeyStore(
        _ name: String, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard let keyStore = keyStores[name] else { return .done }
        guard !keyStore.isActive else { throw .keyStoreActive(name) }
        let isLastOnTokens = !keyStores.values.contains { !$0.isSoftware && $0.name != name }
        let needing = masterKeysInOrder.filter { key in
            guard key.state == .usable || key.state == .pending else { return false }
            if keyStore.isSoftware {
                return key.sealed != nil
                    && (key.state == .pending || key.sources.isEmpty
                        || key.verifiedEndpoints.count < max(1, activeKeyStore?.minimumReplicas ?? 1))
            }
            return isLastOnTokens && key.sealed == nil
        }
        guard needing.isEmpty else {
            let labels = needing.prefix(CatalogLimits.labelsNamed).map(\.label)
            throw .keyStoreNeeded(name, labels: Array(labels), count: needing.count)
        }
        keyStores[name] = nil
        changes.append(Table.keyStores.deletion(of: name))
        for var key in masterKeysInOrder where key.sealed != nil {
            if keyStore.isSoftware {
                key.sealed = nil
            } else if isLastOnTokens {
                // What stands on the endpoints bears a former identity from now on, and so is an orphan.
                key.replicas = [:]
                key.generated?.identity.attempt += 1
            }
            store(key, &changes)
        }
        findUnfinished()
        return .done
    }

    // MARK: Keys of the software key store

    mutating func beginSealed(
        _ intent: KeyIntent, _ sealed: SealedKey, _ proof: KeyProof, isImported: Bool,
        _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        if let existing = key(ofRequest: intent.requestID) {
            guard existing.master?.algorithm == intent.algorithm, existing.sealed != nil,
                (existing.importedCheckValue != nil) == isImported,
                !isImported || existing.importedCheckValue == proof.keyCheckValue
            else { throw .requestConflict(intent.requestID) }
            return .key(existing)
        }
        try demandNew(intent)
        guard let keyStore = softwareKeyStore else { throw .keyStoreUnfit(nil) }
        guard let active = activeKeyStore else { throw .keyStoreUnknown(nil) }
        guard sealed.operation == intent.operation, sealed.algorithm == intent.algorithm,
            sealed.value.isWithinBounds, proof.keyCheckValue.utf8.count == 6, proof.probe.utf8.count <= 64
        else { throw .outOfBounds("the sealed key is invalid") }
        try demandPresentSeal(sealed, keyStore)
        let number: UInt64
        var sequence: UInt64?
        if intent.isFactoryKey == true {
            number = try nameFactoryKey(intent, &changes)
        } else {
            number = max(counters.nextCopiedNumber ?? 0, intent.highestLabelSeen)
            guard number < KeyLabel.firstBeyondCopied else {
                throw .outOfBounds("the software key store has no label numbers left")
            }
            try demandNumbering(intent)
            counters.nextCopiedNumber = number + 1
            sequence = nextSequence()
            storeCounters(&changes)
        }
        let identity = KeyIdentity(operation: intent.operation, term: .zero, attempt: 1)
        var key = ManagedKey(
            intent, number: number, keyStore: keyStore.name,
            minimumReplicas: active.isSoftware ? 0 : active.minimumReplicas,
            repairSources: active.repairSources)
        key.sealed = sealed
        key.sequence = sequence
        key.isFactoryKey = intent.isFactoryKey
        key.labelText = intent.label
        key.generated = .init(identity: identity, endpoint: .vault, proof: proof)
        key.importedCheckValue = isImported ? proof.keyCheckValue : nil
        store(key, &changes)
        guard active.isSoftware else { return .key(key) }
        return try activate(key.operation, identity, proof.keyCheckValue, &changes)
    }

    /// The next place in the order of keys: behind all that were given out, by whichever version.
    mutating func nextSequence() -> UInt64 {
        let next = max(counters.lastSequence ?? 0, counters.lastLabelNumber) + 1
        counters.lastSequence = next
        return next
    }
}
