import ClusterModel

// After a restore or a recovery from quorum loss, the HSMs are ahead of the catalog. A key that the catalog considers
// pending may have been acknowledged, and a deleted one may have been undeleted. The cluster therefore destroys only
// objects that it has created since, or that it has been told to destroy since.

extension Catalog {
    /// Skipped after a rollback, so that the handle of a lost object does not come to mean another one.
    private static let skippedObjectNumbers: UInt64 = 1 << 24

    /// Starts a new incarnation from a backup's catalog. Call `beginLineage` first.
    /// - Parameter skippedLabels: How many master keys may be newer than the backup; nil if the operator has not said.
    package mutating func beginIncarnation(
        cluster: String, from backup: CatalogBackup, on node: NodeID, at time: Int64,
        skippedLabels: UInt16? = nil
    ) {
        let previous =
            recovery.settings?.owner ?? TokenOwner(cluster: backup.cluster, clusterID: 0, incarnation: 0)
        var settings = recovery.settings ?? RecoverySettings(owner: previous)
        settings.ancestors = settings.ancestors.suffix(31) + [previous]
        settings.owner = TokenOwner(
            cluster: cluster, clusterID: previous.clusterID, incarnation: membership?.lineage ?? 0)
        settings.isRestored = true
        recovery.settings = settings
        for name in endpoints.keys {
            endpoints[name]?.standing?.ownership.isOwned = false
            endpoints[name]?.standing?.isTakingOver = false
        }
        var changes: [RowChange] = []
        recovery.cause = KeyEvent.Cause(at: time, actor: "node \(node)")
        rollBack(at: rollbackTime(now: time), backupAt: backup.madeAt, firstTerm: backup.term.next, &changes)
        if let skippedLabels { skipLabels(skippedLabels, &changes) } else { beginLabelSearch(&changes) }
        if backup.isConfirmed == false {
            let finding = "The backup was taken without a quorum, so changes before its time may be lost too"
            recovery.settings?.rollback?.findings.insert(finding, at: 0)
        }
        recovery.cause = nil
        record(
            "node \(node)", time, "cluster.restore",
            "incarnation \(settings.owner.incarnation), from entry \(backup.index) of cluster '\(backup.cluster)'",
            "done", &changes)
    }

    /// Whether a recovery from quorum loss has yet to be accounted for. No key may be touched until then.
    package var hasUnnotedRecovery: Bool {
        recovery.settings.map { $0.lineage != membership?.lineage } ?? false
    }

    /// The time to record for a rollback. It decides which cards and keys count as older than the rollback, so a clock
    /// that is behind must not move it before any of them.
    package func rollbackTime(now: Int64) -> Int64 {
        var time = masterKeysInOrder.reduce(now) { max($0, $1.createdAt) }
        var filter = CredentialDirectory.Filter()
        filter.includesRetired = true
        forEachCard(filter) { time = max(time, $0.registeredAt) }
        return time
    }

    mutating func noteRecovery(at time: Int64, term: Term, searchesLabels: Bool, _ changes: inout [RowChange])
    {
        guard hasUnnotedRecovery else { return }
        if searchesLabels { beginLabelSearch(&changes) }
        rollBack(at: time, backupAt: nil, firstTerm: term, &changes)
        record(
            "cluster", time, "cluster.recover", "incarnation \(membership?.lineage ?? 0)", "done", &changes)
    }

    /// Whether an object of this key may belong to history that was lost.
    func isProtectedByRollback(_ identity: KeyIdentity, of key: ManagedKey) -> Bool {
        guard let first = recovery.settings?.rollback?.firstTerm, key.lifecycle?.purgedSince != first else {
            return false
        }
        return key.isQuarantined || identity.term < first
            || !key.attempts.contains { $0.identity == identity }
    }

    private mutating func rollBack(
        at time: Int64, backupAt: Int64?, firstTerm: Term, _ changes: inout [RowChange]
    ) {
        var rollback = Rollback(
            at: time, backupAt: backupAt, firstTerm: firstTerm, findings: rollbackFindings)
        rollback.firstCurrentKey = recovery.settings?.rollback?.firstCurrentKey ?? activeMasterKey?.order ?? 0
        let lineage = membership?.lineage
        updateSettings(&changes) { ($0.rollback, $0.lineage) = (rollback, lineage) }
        for var key in keysInOrder where key.state == .pending || key.lifecycle != nil {
            if key.state == .pending { key.state = .failed(reason: ManagedKey.quarantined) }
            key.updateLifecycle {
                ($0.purgeAt, $0.delayStart, $0.purgedSince, $0.standbySources) = (nil, nil, nil, [])
            }
            store(key, &changes)
        }
        for rowKey in openOrphans {
            orphans[rowKey] = nil
            changes.append(Table.orphans.deletion(of: rowKey))
        }
        unsettledOrphans = []
        counters.nextObjectNumber =
            (counters.nextObjectNumber ?? ApplicationObjectLimits.firstNumber) &+ Self.skippedObjectNumbers
        storeCounters(&changes)
        doubtCards(&changes)
    }

    private var rollbackFindings: [String] {
        func finding(_ names: [String], _ text: String) -> String? {
            names.isEmpty ? nil : "\(text): \(Self.summary(names, limit: 50))"
        }
        let accounts = access.accounts.values.sorted { $0.name < $1.name }
        let keys = keysInOrder.filter { !$0.isInternal }
        let rules = access.rules.approvals.map(\.rawValue).sorted().joined(separator: ", ")
        let cards = credentials.directory.count
        let findings: [String?] = [
            finding(
                accounts.map(\.name), "Accounts have their earlier roles, even if changed or removed later"),
            finding(
                accounts.flatMap { account in account.tokens.map { "\(account.name)/\($0.id)" } },
                "Tokens are valid until they expire, even if revoked later"),
            "Policy is rolled back: dual control is " + (rules.isEmpty ? "off" : "required for \(rules)"),
            "Later certificate revocations, approvals, application user changes and audit records are lost",
            finding(recovery.recoveryKeys.map(\.name), "Recovery keys are enrolled, even if removed later"),
            finding(
                declaredMechanisms.map { VendorMechanism.text(of: $0.type) },
                "Vendor mechanisms have their earlier layouts, even if changed or removed later"),
            finding(presentEndpoints.map(\.rawValue), "HSMs are enrolled, even if removed later"),
            finding(
                keys.filter { $0.state == .usable && !$0.isDeleted }.map(\.displayName),
                "Keys have their earlier state, even if suspended, compromised or deleted later"),
            finding(
                keys.filter(\.isDeleted).map(\.displayName), "Deleted keys are retained until you purge them"),
            finding(
                keys.filter { $0.state == .pending }.map(\.displayName),
                "Keys that were being created are quarantined"),
            cards == 0
                ? nil
                : "Cards must confirm their keys again, and later registrations are lost: \(cards) known",
        ]
        return findings.compactMap(\.self)
    }
}
