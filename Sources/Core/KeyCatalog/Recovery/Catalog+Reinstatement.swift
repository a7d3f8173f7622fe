import ClusterModel

// The two ways in which a key returns to the catalog: it is found on the HSMs, or it is taken from a backup file.

extension ManagedKey {
    /// The record of a key that only the HSMs know. The catalog assigns its number and key store.
    package init(found identity: KeyIdentity, label: String, _ description: ApplicationKey, at time: Int64) {
        let kind: Kind =
            description.masterAlgorithm.map {
                .master(keyStore: "", algorithm: $0, usage: description.masterUsage)
            }
            ?? .application(description)
        self.init(found: identity, label: label, kind, at: time)
    }

    /// The record of a supplier's factory key that only the HSMs know.
    package init(
        foundFactoryKey identity: KeyIdentity, label: String, _ algorithm: KeyAlgorithm, _ usage: KeyUsage,
        at time: Int64
    ) {
        self.init(
            found: identity, label: label, .master(keyStore: "", algorithm: algorithm, usage: usage), at: time
        )
        isFactoryKey = true
    }

    private init(found identity: KeyIdentity, label: String, _ kind: Kind, at time: Int64) {
        self.init(
            operation: identity.operation, requestID: identity.operation, number: 0, kind: kind, comment: "",
            createdAt: time, minimumReplicas: 1, repairSources: 1, state: .usable, attempts: [], replicas: [:]
        )
        labelText = label
        if isInternal { requestID = .replaced(operation, isStorageKey: application?.kind?.isPair == false) }
    }

    fileprivate mutating func returnUses(_ uses: [UInt64]) {
        guard !uses.isEmpty else { return }
        let remaining = (application?.removedUses ?? []).filter { !uses.contains($0) }
        application?.removedUses = remaining.isEmpty ? nil : remaining
    }

    /// A key that was found on an HSM can have another substitute for its check value than in its backup, or none.
    fileprivate func hasProof(of saved: ManagedKey) -> Bool {
        let proofs: [KeyProof?] = [generated?.proof, saved.generated?.proof]
        let hasSubstitute: Bool = proofs.contains { KeyProof.isSubstitute($0?.keyCheckValue ?? "") }
        return hasSubstitute ? proofs[0]?.probe == proofs[1]?.probe : proofs[0] == proofs[1]
    }

    /// Whether this application key has returned to the catalog. Only then is its label on the HSMs recorded.
    package var wasRecovered: Bool { application != nil && labelText != nil }

    /// Adds a replica that was found on an HSM. Returns false if its proof differs from that of the others.
    package mutating func addFound(
        _ identity: KeyIdentity, on name: EndpointName, _ proof: KeyProof, isExtractable: Bool, at time: Int64
    ) -> Bool {
        if generated?.identity != identity {
            generated = Generated(identity: identity, endpoint: name, proof: proof)
        }
        // Some HSMs cannot compute the check value.
        if generated?.proof.matches(proof) == true { generated?.proof = proof }
        guard let expected = generated?.proof, proof.matches(expected) else { return false }
        replicas[name] = Replica(isVerified: true, isExtractable: isExtractable, verifiedAt: time)
        return true
    }
}

extension RequestID {
    /// A reserved request for a storage key or audit key that lies outside the sequence of those that are used.
    fileprivate static func replaced(_ operation: OperationID, isStorageKey: Bool) -> RequestID {
        let suffix = operation.bytes.suffix(8).reduce(0) { $0 << 8 | UInt64($1) }
        return .reserved((isStorageKey ? firstStorageKey : 0) | 1 << 62 | suffix >> 2)
    }
}

extension Catalog {
    /// Whether the cluster has, or is creating, another storage key or audit key in place of this lost one.
    package func isReplaced(_ key: ManagedKey) -> Bool {
        key.isInternal && keyRequests[currentRequest(like: key)] != nil
    }

    private func currentRequest(like key: ManagedKey) -> RequestID {
        key.requestID.generatesStorageKey ? storageKeyRequest : auditKeyRequest
    }

    mutating func recover(_ found: ManagedKey, _ changes: inout [RowChange]) throws(CatalogRefusal) {
        let known = keys[found.operation]
        guard known?.state != .usable else { return }
        guard known == nil || known?.isQuarantined == true else { throw .keyNotPending(found.operation) }
        var key = found
        if key.isInternal {
            guard known == nil || !isReplaced(key) else {
                throw .rule(
                    .conflict, "The \(key.displayName) has been replaced.", "Purge the quarantined one.")
            }
            // Data may have been encrypted or signed with a successor, which therefore stays in use.
            if known == nil, !isReplaced(key) { key.requestID = currentRequest(like: key) }
        }
        key.replicas = key.replicas.filter { endpoints[$0.key]?.takesPart == true }
        recovery.cause?.reason = "found on the HSMs"
        try readmit(&key, known: known, wasFound: true)
        try admit(key, known: known, becomesCurrent: true, &changes)
        // The search that is still in progress will no longer find this key unknown.
        if known == nil, needsLabelSearch, key.application?.kind?.isPair == false, !key.isInternal {
            updateLostLabels(&changes) { $0.mayIncludeApplicationKeys = true }
        }
    }

    mutating func reinstate(_ saved: ManagedKey, term: Term, _ changes: inout [RowChange])
        throws(CatalogRefusal)
    {
        let known = keys[saved.operation]
        guard known.map({ $0.hasProof(of: saved) && $0.state != .pending }) ?? true
        else {
            throw .rule(
                .conflict, "The backup holds a different key than the cluster's \(quotedName(of: saved)).",
                "Use another backup.")
        }
        let returning = usesRemoved(since: saved)
        if var key = known, key.state == .usable {
            guard !returning.isEmpty else { return }
            recovery.cause?.reason = "restored from a backup"
            key.returnUses(returning)
            return store(key, &changes)
        }
        guard !saved.isInternal else {
            throw .outOfBounds("an internal key is restored only with its catalog")
        }
        if let refusal = readOnlyRefusal(needing: 1, of: presentEndpoints) { throw refusal }
        try demandFreeNames(of: saved, "Rename or destroy that key first.")
        var key = saved
        key.undelete()
        (key.replicas, key.sealed, key.adopted) = ([:], nil, nil)
        // They depend on the CKA_ID, which changes below. The leader records them again.
        key.generated?.alternativeProofs = nil
        if let known {
            key.updateLifecycle { $0.state = known.lifecycle?.state ?? .active }
            key.updateLifecycle { $0.purgedSince = known.lifecycle?.purgedSince }
            key.updateLifecycle { $0.copyGroup = known.lifecycle?.copyGroup }
        }
        // A new CKA_ID keeps pending and late destructions of the old objects away from the new ones.
        let attempt =
            ((known ?? saved).generated?.identity.attempt ?? 0) &+ UInt16(CatalogLimits.attempts + 1)
        key.generated?.identity = KeyIdentity(operation: key.operation, term: term, attempt: attempt)
        recovery.cause?.reason = "restored from a backup"
        try readmit(&key, known: known, wasFound: false)
        key.returnUses(returning)
        try admit(key, known: known, becomesCurrent: false, &changes)
    }

    /// The uses that a key had in a backup and that restoring it returns.
    package func usesRemoved(since saved: ManagedKey) -> [UInt64] {
        guard hasKeySafeguards, let template = saved.application?.effectiveTemplate else { return [] }
        return (keys[saved.operation]?.application?.removedUses ?? []).filter(template.flag)
    }

    private mutating func admit(
        _ record: ManagedKey, known: ManagedKey?, becomesCurrent: Bool, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) {
        var key = record
        guard key.generated?.identity.operation == key.operation, key.keyState != .destroyed,
            key.label.utf8.count <= EndpointLimits.attributeBytes,
            known.map({ ($0.label, $0.number, $0.requestID) == (key.label, key.number, key.requestID) })
                ?? (keyRequests[key.requestID] == nil)
        else { throw .outOfBounds("the key's record is inconsistent") }
        try checkBounds(key.application?.template ?? key.template ?? [])
        key.state = .usable
        if known == nil { try assignPlace(to: &key, &changes) }
        store(key, &changes)
        guard key.application == nil, key.isFactoryKey != true, var keyStore = activeKeyStore,
            activeMasterKey.map({ becomesCurrent && key.order > $0.order }) ?? true
        else { return }
        keyStore.activeKey = key.operation
        store(keyStore, &changes)
    }

    private mutating func assignPlace(to key: inout ManagedKey, _ changes: inout [RowChange])
        throws(CatalogRefusal)
    {
        let label = key.label
        key.labelText = label
        guard let master = key.master else {
            key.number = try takeNumbers(&changes)
            return
        }
        guard let keyStore = activeKeyStore else { throw .keyStoreUnknown(nil) }
        guard !keyStore.isSoftware else { throw .keyStoreUnfit(keyStore.name) }
        let holders = masterKeysInOrder.filter { $0.label == label && $0.reservesLabel }
        guard holders.allSatisfy(\.isQuarantined) else { throw .labelTaken(label) }
        // The label was free for this key, so the quarantined one must have failed.
        for var holder in holders {
            holder.state = .failed(reason: "its creation did not complete")
            store(holder, &changes)
        }
        key.number = try key.isFactoryKey == true ? takeNumbers(&changes) : claim(label)
        key.kind = .master(keyStore: keyStore.name, algorithm: master.algorithm, usage: master.usage)
        (key.minimumReplicas, key.repairSources) = (keyStore.minimumReplicas, keyStore.repairSources)
        let isNewest = key.number == counters.lastLabelNumber
        key.sequence = counters.lastSequence != nil && isNewest ? nextSequence() : nil
        storeCounters(&changes)
    }
}
