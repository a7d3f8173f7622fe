import ClusterModel

// A key in the making: its number, the attempts at it, its replicas, and how it becomes usable or fails.

extension ManagedKey {
    /// Whether a repeated request asks for this master key. A nil usage, key store or label matches any.
    package func satisfies(
        algorithm: KeyAlgorithm, usage: KeyUsage?, keyStore: String?, label: String?,
        importedCheckValue: String?
    ) -> Bool {
        guard let master else { return false }
        return algorithm == master.algorithm && importedCheckValue == self.importedCheckValue
            && (usage == nil || usage == master.usage) && (keyStore == nil || keyStore == master.keyStore)
            && (label == nil || label == self.label)
    }
}

extension Catalog {
    mutating func beginKey(
        _ intent: KeyIntent, importedCheckValue: String?, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        if let existing = key(ofRequest: intent.requestID), !planted("request-repeated") {
            guard
                existing.satisfies(
                    algorithm: intent.algorithm, usage: intent.usage, keyStore: intent.keyStore,
                    label: intent.label, importedCheckValue: importedCheckValue)
            else { throw .requestConflict(intent.requestID) }
            return .key(existing)
        }
        try demandNew(intent)
        guard let keyStore = intent.keyStore.map({ keyStores[$0] }) ?? activeKeyStore else {
            throw .keyStoreUnknown(intent.keyStore)
        }
        guard !keyStore.isSoftware else { throw .keyStoreUnfit(keyStore.name) }
        guard importedCheckValue?.utf8.count ?? 6 == 6 else {
            throw .outOfBounds("the check value must have six hexadecimal digits")
        }
        try demandNumbering(intent)
        let group = try copyGroup(for: intent.origin, in: Partition.defaultSlot)
        let number =
            if intent.isFactoryKey == true {
                try nameFactoryKey(intent, &changes)
            } else if let label = intent.label {
                try claim(label)
            } else {
                try nextNumber(intent)
            }
        // Where no key has a place of its own, the numbers say the order, for nodes of earlier versions as well. A
        // copied key is older than all that an HSM made.
        let isCopied = number < KeyLabel.firstBeyondCopied
        let hasNoPlace = counters.lastSequence == nil || isCopied || intent.isFactoryKey == true
        let sequence = hasNoPlace ? nil : nextSequence()
        storeCounters(&changes)
        var key = ManagedKey(
            intent, number: number, keyStore: keyStore.name, minimumReplicas: keyStore.minimumReplicas,
            repairSources: keyStore.repairSources)
        key.importedCheckValue = importedCheckValue
        key.sequence = sequence
        key.template = intent.template
        key.isFactoryKey = intent.isFactoryKey
        if let label = intent.label {
            key.labelText = label == key.label ? nil : label
        } else if counters.numbering == .hexadecimal {
            key.labelText = KeyLabel.generated(number, counters.numbering)
        }
        store(new: &key, from: intent.origin, in: group, &changes)
        return .key(key)
    }

    mutating func nextNumber(_ intent: KeyIntent) throws(CatalogRefusal) -> UInt64 {
        let last = max(counters.lastLabelNumber, intent.highestLabelSeen)
        guard last < UInt64(Int64.max) else { throw .outOfBounds("no label numbers are left") }
        counters.lastLabelNumber = last + 1
        return last + 1
    }

    /// Throws when the intent's request has been used for something else, or its comment cannot be kept.
    func demandNew(_ intent: KeyIntent) throws(CatalogRefusal) {
        let isTaken = keyStores.values.contains { $0.requestID == intent.requestID }
        guard !isTaken, keys[intent.operation] == nil else { throw .requestConflict(intent.requestID) }
        try demandBounds(comment: intent.parameters.value.comment)
    }

    private func pendingKey(_ operation: OperationID) throws(CatalogRefusal) -> ManagedKey {
        guard let key = keys[operation] else { throw .operationUnknown(operation) }
        guard key.state == .pending else { throw .keyNotPending(operation) }
        return key
    }

    mutating func beginAttempt(
        _ operation: OperationID, _ endpoint: EndpointName, _ term: Term, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        var key = try pendingKey(operation)
        if let generated = key.generated { throw .anotherAttemptWon(generated.identity) }
        guard try presentEndpoint(endpoint).withdrawal == nil else { throw .endpointWithdrawn(endpoint) }
        guard key.attempts.count < CatalogLimits.attempts else { throw .outOfBounds("too many attempts") }
        let attempt = ManagedKey.Attempt(
            identity: KeyIdentity(operation: operation, term: term, attempt: UInt16(key.attempts.count + 1)),
            endpoint: endpoint)
        key.attempts.append(attempt)
        store(key, &changes)
        return .attempt(attempt, of: key)
    }

    mutating func recordGenerated(
        _ operation: OperationID, _ identity: KeyIdentity, _ endpoint: EndpointName, _ proof: KeyProof,
        _ time: Int64, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        var key = try pendingKey(operation)
        if let generated = key.generated, !planted("last-generated-wins") {
            guard generated.identity == identity else { throw .anotherAttemptWon(generated.identity) }
            return .key(key)
        }
        guard key.attempts.contains(where: { $0.identity == identity && !$0.isDiscarded }) else {
            throw .operationUnknown(operation)
        }
        _ = try presentEndpoint(endpoint)
        key.generated = .init(identity: identity, endpoint: endpoint, proof: proof)
        key.replicas[endpoint] = .init(
            isVerified: true, isExtractable: canBeSource(key, on: endpoint), verifiedAt: time)
        store(key, &changes)
        return .key(key)
    }

    mutating func discardGenerated(
        _ operation: OperationID, _ identity: KeyIdentity, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        let key = try pendingKey(operation)
        guard key.generated?.identity == identity else { throw .operationUnknown(operation) }
        guard key.sealed == nil else { throw .operationUnknown(operation) }
        return restart(key, &changes)
    }

    mutating func changeProof(
        of operation: OperationID, to use: UInt64, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        var key = try pendingKey(operation)
        // The check value of an imported or adopted key was computed with its proof.
        guard key.importedCheckValue == nil,
            let choice = key.application?.proofChoices.first(where: { $0.provingAttribute == use })
        else { throw .outOfBounds("the key cannot be verified with this use") }
        key.application = choice
        return restart(key, &changes)
    }

    mutating func useSingleReplica(for operation: OperationID, _ changes: inout [RowChange])
        throws(CatalogRefusal) -> CatalogOutcome
    {
        var key = try pendingKey(operation)
        guard mayFallBackToSingleReplica(key) else { throw .outOfBounds("the key needs several replicas") }
        key.application?.isSingleReplica = true
        (key.minimumReplicas, key.repairSources) = (1, 0)
        return restart(key, &changes)
    }

    /// Makes orphans of everything that has been generated for the key.
    private mutating func restart(_ key: ManagedKey, _ changes: inout [RowChange]) -> CatalogOutcome {
        var key: ManagedKey = key
        // All attempts so far, not only the one that had won: while it stood, the objects of the others were
        // orphans, and their destruction may be on its way. What was once an orphan must never be used.
        for position in key.attempts.indices
        where key.attempts[position].identity == key.generated?.identity || !planted("only-winner-discarded")
        {
            key.attempts[position].isDiscarded = true
        }
        (key.generated, key.replicas) = (nil, [:])
        if key.importedCheckValue == nil { key.application?.publicAttributes = [] }
        store(key, &changes)
        return .key(key)
    }

    mutating func recordReplica(
        _ operation: OperationID, _ identity: KeyIdentity, _ endpoint: EndpointName, _ proof: KeyProof,
        _ isExtractable: Bool, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard var key = keys[operation] else { throw .operationUnknown(operation) }
        _ = try presentEndpoint(endpoint)
        if case .failed = key.state { throw .keyNotPending(operation) }
        guard let generated = key.generated, generated.identity == identity else {
            throw .operationUnknown(operation)
        }
        guard undeclaredTwin(of: endpoint) == nil else { throw .endpointWithdrawn(endpoint) }
        guard generated.proof == proof else { throw .proofDiffers(endpoint) }
        key.replicas[endpoint] = .init(isVerified: true, isExtractable: isExtractable, verifiedAt: time)
        store(key, &changes)
        return .key(key)
    }

    mutating func dropReplica(
        _ operation: OperationID, _ endpoint: EndpointName, _ problem: String, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard var key = keys[operation] else { throw .operationUnknown(operation) }
        guard var replica = key.replicas[endpoint] else { return .key(key) }
        replica.isVerified = false
        replica.isExtractable = false
        replica.problem = cut(problem)
        key.replicas[endpoint] = replica
        store(key, &changes)
        if replica.isDamaged { suspectEscrow(of: [operation], &changes) { $0.source == endpoint } }
        return .key(key)
    }

    mutating func activate(
        _ operation: OperationID, _ identity: KeyIdentity, _ keyCheckValue: String,
        _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard var key = keys[operation] else { throw .operationUnknown(operation) }
        if key.state == .usable, key.generated?.identity == identity { return .key(key) }
        guard key.state == .pending else { throw .keyNotPending(operation) }
        guard let generated = key.generated else { throw .operationUnknown(operation) }
        guard generated.identity == identity, generated.proof.keyCheckValue == keyCheckValue else {
            throw .anotherAttemptWon(generated.identity)
        }
        let verified = key.verifiedEndpoints.count
        guard verified >= key.minimumReplicas || planted("early-activation") else {
            throw .notEnoughReplicas(verified: verified, needed: key.minimumReplicas)
        }
        key.state = .usable
        store(key, &changes)
        settleTakenOver(key, &changes)
        guard let master = key.master, key.isFactoryKey != true else { return .key(key) }
        // The `*` only ever moves forward: a key that was intended earlier but finished later does not take it back.
        for name in Set([master.keyStore, activeKeyStore?.name ?? master.keyStore]).sorted() {
            guard var keyStore = keyStores[name] else { continue }
            let current = keyStore.activeKey.flatMap { keys[$0]?.order }
            if current.map({ key.order > $0 }) ?? true {
                keyStore.activeKey = operation
                store(keyStore, &changes)
            }
        }
        return .key(key)
    }

    mutating func fail(
        _ operation: OperationID, _ reason: String, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        var key = try pendingKey(operation)
        key.state = .failed(reason: cut(reason))
        if planted("label-reuse"), counters.lastLabelNumber == key.number { counters.lastLabelNumber -= 1 }
        key.application?.publicTemplate = nil
        key.application?.publicAttributes = []
        store(key, &changes)
        return .key(key)
    }
}
