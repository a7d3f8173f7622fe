import ClusterModel

// State transitions and deletion. A destroyed key is first only hidden, and stays replicated. Purging turns its
// replicas into orphans, whose removal each HSM confirms separately, whenever it is next reachable.

extension Catalog {
    mutating func setPolicy(
        _ delay: Int64?, _ limit: Int?, _ period: Int64?, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) {
        guard [delay, period].allSatisfy({ LifecyclePolicy.periods.contains($0 ?? 0) }) else {
            throw .outOfBounds("a period must be between 0 and 36500 days")
        }
        guard LifecyclePolicy.deletedKeyLimits.contains(limit ?? 1) else {
            throw .outOfBounds("the deleted key limit must be between 1 and 5000")
        }
        updateSettings(&changes) {
            if let delay { $0.policy.deletionDelaySeconds = delay }
            if let limit { $0.policy.deletedKeyLimit = limit }
            if let period { $0.policy.rotationPeriodSeconds = period }
        }
    }

    /// When the current master key is due for rotation.
    package var rotationDue: Int64? {
        let period = recovery.policy.rotationPeriodSeconds
        return period > 0 ? activeMasterKey.map { $0.createdAt &+ period } : nil
    }

    mutating func apply(
        _ transition: KeyTransition, to key: ManagedKey, isForced: Bool, at time: Int64,
        _ changes: inout [RowChange]
    ) throws(CatalogRefusal) {
        var key = key
        let name = quotedName(of: key)
        func refusal(_ condition: String, _ advice: String) -> CatalogRefusal {
            .rule(.keyState, "\(name) \(condition).", advice)
        }
        func enter(_ state: KeyState, from allowed: [KeyState]) throws(CatalogRefusal) {
            guard !key.isDeleted else {
                throw refusal("is destroyed", "Use 'hsmcluster keys undelete' first.")
            }
            guard key.keyState == state || allowed.contains(key.keyState) || isForced else {
                throw refusal(
                    "is \(key.keyState.rawValue) and cannot become \(state.rawValue)",
                    "If its state was set by mistake, use --force.")
            }
            key.updateLifecycle { $0.state = state }
        }

        if transition == .purge, key.isDeleted || key.isDestroyed || key.isQuarantined {
            try demandWritable(key)
            return purge(key, at: time, &changes)
        }
        if transition == .destroy, key.keyState == .destroyed { return }
        guard !key.isInternal else { throw refusal("is used by the cluster itself", "Choose another key.") }
        guard !key.isDestroyed else {
            throw refusal("has been purged", "Use 'hsmcluster backups restore FILE --only KEY'.")
        }
        guard key.state == .usable else { throw refusal("has not been activated", "Choose another key.") }
        switch transition {
        case .activate: try enter(.active, from: [.suspended])
        case .suspend: try enter(.suspended, from: [.active])
        case .deactivate: try enter(.deactivated, from: [.active, .suspended])
        case .compromise:
            try enter(.compromised, from: [.active, .suspended, .deactivated])
            compromiseCopies(of: key, at: time, &changes)
        case .purge: throw refusal("has not been destroyed", "Destroy it first.")
        case .destroy:
            try demandUnused(key, isForced: isForced)
            return try destroy(key, at: time, &changes)
        case .undelete:
            guard key.isDeleted else { return }
            if !isForced { try demandFreeNames(of: key, "Rename or destroy that key first, or use --force.") }
            key.undelete()
            if hasKeySafeguards { key.application?.removedUses = nil }
            if partitions[key.partition] == nil { key.owner?.partition = Partition.unassignedSlot }
        }
        store(key, &changes)
    }

    /// Throws if applications now find another key in place of one that is to return.
    func demandFreeNames(of key: ManagedKey, _ advice: String) throws(CatalogRefusal) {
        func names(_ key: ManagedKey) -> [[UInt8]] {
            [CKA.LABEL, CKA.ID].map { key.application?.template.value($0) ?? [] }
        }
        let wanted = names(key)
        guard wanted.contains(where: { !$0.isEmpty }) else { return }
        let others = keys.values.filter { $0.isShown && $0.partition == key.partition && names($0) == wanted }
        guard let other = others.map(\.number).min() else { return }
        throw .rule(
            .keyState, "Key \(other) has the same label and CKA_ID, so applications could use either key.",
            advice)
    }

    private func demandUnused(_ key: ManagedKey, isForced: Bool) throws(CatalogRefusal) {
        let template = key.application?.template ?? key.template ?? []
        guard template.value(CKA.DESTROYABLE) != [0] else {
            throw .rule(
                .keyState, "\(quotedName(of: key)) has CKA_DESTROYABLE set to false.",
                "Deactivate it instead.")
        }
        guard key.application == nil else { return }
        guard activeKeyStore?.activeKey != key.operation else {
            throw .rule(
                .keyState, "\(key.label) is the current master key.", "Generate a new master key first.")
        }
        let cards = dependentCards(of: key.operation)
        guard cards == 0 else {
            throw .rule(
                .keyState, "\(key.label) is needed by \(cards) registered card\(cards == 1 ? "" : "s").",
                "Update the cards to the current master key, or retire them.")
        }
        let unconfirmed = isForced ? 0 : unconfirmedCards(thatMayHave: key)
        guard unconfirmed == 0 else {
            throw .rule(
                .keyState,
                "\(key.label) may be needed by \(unconfirmed) registered card\(unconfirmed == 1 ? "" : "s") "
                    + "whose key has not been confirmed since the cluster was rolled back.",
                "Update or retire the cards. If you know that none of them has this key, use --force.")
        }
    }

    private func demandWritable(_ key: ManagedKey) throws(CatalogRefusal) {
        let holders =
            key.replicas.isEmpty && key.sealed == nil ? presentEndpoints : key.replicas.keys.sorted()
        if let refusal = readOnlyRefusal(needing: 1, of: holders) { throw refusal }
    }

    /// Hides a key, and purges it unless deletion is delayed.
    mutating func destroy(_ key: ManagedKey, at time: Int64, _ changes: inout [RowChange])
        throws(CatalogRefusal)
    {
        try demandWritable(key)
        let policy = recovery.policy
        guard policy.deletionDelaySeconds > 0 else { return purge(key, at: time, &changes) }
        // An application that destroys many keys must not push out a master key, or one that a restore has put on hold.
        let retained = recovery.deleted.compactMap { keys[$0] }
            .filter { $0.application != nil && $0.lifecycle?.purgeAt != nil }
        var key = key
        key.updateLifecycle { ($0.destroyedAt, $0.purgeAt) = (time, time &+ policy.deletionDelaySeconds) }
        store(key, &changes)
        guard key.application != nil, retained.count >= policy.deletedKeyLimit else { return }
        recovery.cause?.reason = "the limit of deleted keys was reached"
        for excess in keysToPurgeEarly(among: retained, and: key) { purge(excess, at: time, &changes) }
    }

    /// What a transition does besides changing the key's state, for approvers and the requester.
    package func sideEffect(of transition: KeyTransition, on key: ManagedKey) -> String? {
        guard hasKeySafeguards else { return nil }
        if transition == .undelete {
            return Self.effect(ofReturning: key.isDeleted ? key.application?.removedUses ?? [] : [])
        }
        let others = copies(of: key).filter { $0.state == .usable }.map {
            "\(qualifiedName(of: $0)) (ID \($0.number))"
        }
        guard !others.isEmpty else { return nil }
        return (transition == .compromise ? "also compromises" : "does not affect")
            + " the keys with the same value: \(Self.summary(others))"
    }

    static func effect(ofReturning uses: [UInt64]) -> String? {
        uses.isEmpty ? nil : "returns the removed uses \(names(ofUses: uses))"
    }

    mutating func purge(_ key: ManagedKey, at time: Int64, _ changes: inout [RowChange]) {
        var purged = key
        purged.giveUp(because: ManagedKey.destroyed)
        // The label remains so that the key's history can be found.
        purged.application?.template =
            key.application?.template.filter { $0.type == CKA.LABEL } ?? []
        if key.isQuarantined { purged.application?.publicTemplate = nil }
        if !purged.isPublicHalfShown { purged.application?.publicAttributes = [] }
        purged.sealed = nil
        let since = recovery.settings?.rollback?.firstTerm
        purged.updateLifecycle {
            $0.destroyedAt = $0.destroyedAt ?? time
            ($0.purgeAt, $0.delayStart, $0.publicTemplate, $0.purgedSince) = (nil, nil, nil, since)
        }
        store(purged, &changes)
        guard let identity = key.generated?.identity else { return }
        for name in presentEndpoints where awaitsErasure(purged, on: name) {
            store(Orphan(endpoint: name, identity: identity, label: key.label, state: .reported), &changes)
        }
    }
}

extension ManagedKey {
    mutating func undelete() {
        if let template = lifecycle?.publicTemplate { application?.publicTemplate = template }
        updateLifecycle {
            ($0.destroyedAt, $0.purgeAt, $0.delayStart, $0.publicTemplate) = (nil, nil, nil, nil)
        }
    }
}
