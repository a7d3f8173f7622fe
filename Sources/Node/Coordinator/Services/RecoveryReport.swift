import ClusterModel
import Gossip
import KeyCatalog
import ManagementModel
import NodeCore
import WireFormat

// The catalog's recovery state as the API, the status conditions and a backup's manifest show it.

struct RecoveryReport {
    private let node: Node
    private let catalog: Catalog
    private let keys: KeyList

    init(_ node: Node) {
        self.node = node
        catalog = node.catalog
        keys = catalog.keysInOrder.filter { $0.state == .usable && !$0.isReplaceable }
    }

    private func copies(of key: ManagedKey) -> [String: [EscrowCopy]] {
        let escrow = catalog.escrow(of: key)
        return escrow.fingerprints.reduce(into: [:]) { $0[$1] = escrow[$1] }
    }

    private func isCovered(_ key: ManagedKey) -> Bool {
        catalog.missingEscrow(of: key).count < catalog.recovery.recoveryKeys.count
    }

    /// Without the keys that have left in a hand-over, which need neither replicas nor a backup.
    private var served: KeyList { keys.filter { catalog.recipient(of: $0) == nil } }

    private var sourceless: KeyList { served.filter { $0.sealed == nil && $0.sources.isEmpty } }

    private var stranded: KeyList {
        let present = catalog.presentEndpoints
        return sourceless.filter { key in
            key.verifiedEndpoints.isEmpty
                || !key.isUnexportableStorageKey && !catalog.hasNeverSource(key)
                    && present.contains { catalog.lacks(key, on: $0) }
        }
    }

    var summary: RecoverySummary {
        var summary = RecoverySummary()
        summary.recoveryKeys = catalog.recovery.recoveryKeys.count
        summary.keysNotInBackups = served.count { !isCovered($0) && !catalog.hasNeverSource($0) }
        summary.backupVerifiedAt = catalog.recovery.recoveryKeys.compactMap(\.verification).filter {
            $0.failedKeys == 0
        }.map(\.at).max()
        summary.keysAtRisk = keys.count(where: catalog.isOneFailureFromStranded)
        summary.keysStranded = stranded.count
        summary.readOnlyEndpoints = catalog.presentEndpoints.count { !catalog.isWritable($0) }
        summary.deletedKeys = catalog.recovery.deleted.count
        summary.rotationDueAt = catalog.rotationDue
        summary.labelConflicts = Set(catalog.presentEndpoints.flatMap(catalog.labelConflicts)).count
        return summary
    }

    var status: RecoveryStatus {
        var status = RecoveryStatus()
        status.incarnation = catalog.recovery.settings?.owner.description
        status.policy = catalog.recovery.policy
        (status.recoveryKeys, status.keys, status.excluded) = (recoveryKeys, keys.count, excluded)
        let lost = keys.filter { $0.sealed == nil && node.availableReplicas(of: $0) == 0 }
        status.keysBelowMinimum = keys.filter {
            $0.sealed == nil && node.availableReplicas(of: $0) < $0.minimumReplicas
        }.map(\.operation)
        status.labelProblem = labelRefusal.map { "\($0.detail) \($0.advice)" }
        let copyable = sourceless.filter { key in
            catalog.presentEndpoints.contains { catalog.canBeSource(key, on: $0) }
        }
        // A backup cannot have a key that never had a source.
        let restorable = [lost, stranded, copyable].joined().filter {
            !($0.isUnexportable && catalog.hasNeverSource($0))
        }
        status.keysToRestore = Set(restorable.map(\.operation)).sorted()
        status.tokens = catalog.presentEndpoints.map { name in
            let ownership = catalog.endpoints[name]?.standing?.ownership
            let condition =
                node.damage(of: name)?.rawValue ?? ownership.map { $0.isOwned ? "owned" : "read-only" }
            var token = TokenOwnerInfo(endpoint: name, condition: condition ?? "unknown")
            token.owner = ownership?.marker?.owner.description
            token.reachable = node.isReachable(name)
            if node.acceptsRestoredKeys(name) {
                token.transportKey = catalog.endpoints[name]?.transportKey
                token.sealedTransportKey = catalog.sealedDestination(on: name)
            }
            return token
        }
        if let rollback = catalog.recovery.settings?.rollback {
            status.rollback = RollbackInfo(
                at: Timestamp.text(secondsSince1970: rollback.at), findings: rollback.findings,
                reconciled: rollback.isReconciled)
            status.rollback?.backupAt = rollback.backupAt.map { Timestamp.text(secondsSince1970: $0) }
        }
        return status
    }

    private var recoveryKeys: [RecoveryKeyInfo] {
        catalog.recovery.recoveryKeys.map { recoveryKey in
            let unwrapped = keys.filter { !catalog.escrow(of: $0).covers(recoveryKey.fingerprint) }
            var info = RecoveryKeyInfo(
                name: recoveryKey.name, fingerprint: recoveryKey.fingerprint,
                enrolledAt: Timestamp.text(secondsSince1970: recoveryKey.enrolledAt),
                keys: keys.count - unwrapped.count)
            info.pendingKeys = unwrapped.count { catalog.escrowProblem(of: $0) == nil }
            info.keysWrappedTwice = keys.count {
                catalog.escrow(of: $0).sources(for: recoveryKey.fingerprint).count > 1
            }
            info.lastVerification = recoveryKey.verification.map {
                BackupVerificationInfo(
                    at: Timestamp.text(secondsSince1970: $0.at),
                    backupCreatedAt: Timestamp.text(secondsSince1970: $0.backupAt), failedKeys: $0.failedKeys)
            }
            return info
        }
    }

    /// Why the active key store or a partition cannot create master keys after a rollback.
    var labelRefusal: RecoveryRefusal? {
        catalog.lostLabelsRefusal(isSoftware: catalog.activeKeyStore?.isSoftware == true)
            ?? catalog.partitionLabelsRefusal
    }

    private var excluded: [ExcludedKey] {
        keys.filter { copies(of: $0).isEmpty }.map { key in
            let reason =
                catalog.recovery.recoveryKeys.isEmpty && !key.isUnexportable
                ? "no recovery key is enrolled"
                : catalog.escrowProblem(of: key) ?? "it has not been wrapped yet"
            var excluded = ExcludedKey(
                number: key.number, label: key.displayName,
                reason: key.sealed == nil
                    ? reason : "it is included only under the software key store's passphrase")
            excluded.partition = catalog.partitions.name(of: key.partition)
            return excluded
        }
    }

    func manifest(of backup: CatalogBackup) throws -> BackupManifest {
        let entries = try keys.filter { !copies(of: $0).isEmpty }.map { key in
            let all = copies(of: key).mapValues { $0.map { WrappedCopy($0) } }
            let others = all.filter { $0.value.count > 1 }.mapValues { Array($0.dropFirst()) }
            var entry = BackupKey(
                id: key.operation, number: key.number, label: key.displayName,
                type: key.master?.algorithm.rawValue ?? key.application?.kind?.name ?? "",
                state: key.keyState.rawValue,
                copies: all.compactMapValues(\.first),
                record: Hex.encode(try CBOREncoder.encode(key)))
            entry.otherCopies = others.isEmpty ? nil : others
            entry.partition = catalog.partitions.name(of: key.partition)
            entry.bytes = key.master?.algorithm.keyBytes ?? key.application?.secretBytes
            // A restore recognizes master keys by this member.
            entry.kcv = key.master?.generated.map { $0.proof.knownCheckValue ?? "" }
            if key.application != nil, key.isSealable { entry.sealable = true }
            entry.modulus = key.application?.publicAttributes.value(CKA.MODULUS).map {
                Hex.encode(Array($0.drop { $0 == 0 }))
            }
            return entry
        }
        var manifest = BackupManifest(
            cluster: backup.cluster, createdAt: Timestamp.text(secondsSince1970: backup.madeAt),
            appliedIndex: node.appliedIndex.rawValue, recoveryKeys: recoveryKeys, keys: entries,
            excluded: excluded)
        manifest.confirmed = backup.isConfirmed
        return manifest
    }

    func addConditions(to list: inout ConditionList, _ naming: KeyNaming, at time: Int64) {
        func add(
            _ code: Condition.Code, _ severity: Condition.Severity = .warning, about keys: KeyList,
            remedy: String, _ cause: (String) -> String
        ) {
            guard !keys.isEmpty else { return }
            list.add(
                code, severity, cause: cause(naming.summary(keys)), remedy: remedy,
                affected: naming.items(keys),
                causedBy: severity == .info ? [] : Set(keys.flatMap(\.sources)).map(AffectedItem.endpoint))
        }
        for name in catalog.presentEndpoints where !catalog.labelConflicts(on: name).isEmpty {
            list.add(
                .labelConflict, .critical,
                cause: "two keys have one label: \(name) holds a key other than the cluster's under "
                    + "\(Catalog.summary(catalog.labelConflicts(on: name))), and cards may depend on either",
                remedy:
                    "compare them with 'hsmcluster master-keys discover', then rename the other key with the vendor's tools",
                affected: [.endpoint(name)])
        }
        if let refusal = labelRefusal {
            list.add(
                .rolledBack, cause: String(refusal.detail.dropLast(refusal.detail.hasSuffix(".") ? 1 : 0)),
                remedy: refusal.advice)
        }
        let atRisk = keys.filter(catalog.isOneFailureFromStranded)
        add(
            .keysAtRisk, about: atRisk.filter { !$0.sources.contains(where: node.isReachable) },
            remedy: "bring a failed HSM back"
        ) {
            "no source is reachable for the replication of \($0)"
        }
        let replicable: KeyList = atRisk.filter { $0.sources.contains(where: node.isReachable) }
        func hasOneExporter(_ key: ManagedKey) -> Bool {
            key.replicas.keys.count { catalog.profile(of: $0).allows(.export, key.variant) } < 2
        }
        add(
            .keysAtRisk, about: replicable.filter(hasOneExporter),
            remedy:
                "add an HSM that can hold and export such keys; 'hsmcluster endpoints qualify' shows whether one can"
        ) {
            "one more HSM failure would prevent replication of \($0), because only one HSM with a replica can export it"
        }
        add(
            .keysAtRisk, about: replicable.filter { !hasOneExporter($0) },
            remedy:
                "bring a failed HSM back or remove it; after a removal, other replicas become sources automatically"
        ) {
            "one more HSM failure would prevent replication of \($0), because fewer than two sources are available"
        }
        add(
            .keysAtRisk, about: stranded.filter { !$0.verifiedEndpoints.isEmpty },
            remedy: "run 'hsmcluster backups restore' or use the vendor's tools"
        ) { "no HSM can export \($0), so missing replicas cannot be created" }
        add(
            .keysAtRisk, about: stranded.filter { $0.verifiedEndpoints.isEmpty && !$0.isDeleted },
            remedy:
                "run 'hsmcluster endpoints adopt' if an HSM has the key under its own name, or else 'hsmcluster backups restore' "
                + "or the vendor's tools; remove a key that is lost with 'hsmcluster keys destroy'"
        ) { "no HSM can export \($0), so missing replicas cannot be created" }
        add(
            .backupIncomplete, about: served.filter(catalog.awaitsEscrow),
            remedy: "this needs a source in service"
        ) {
            "not yet wrapped for every recovery key: \($0)"
        }
        add(
            .backupIncomplete,
            about: keys.filter { !isCovered($0) && !copies(of: $0).isEmpty && !catalog.awaitsEscrow($0) },
            remedy:
                "keep the earlier backups, and run 'hsmcluster backups restore' to give the keys a source again"
        ) { "backups have only suspect copies of \($0)" }
        for recoveryKey in catalog.recovery.recoveryKeys where recoveryKey.verification?.failedKeys != 0 {
            let failure = recoveryKey.verification.map {
                "could not open \($0.failedKeys) keys of the last verified backup"
            }
            list.add(
                .backupUnverified, failure == nil ? .info : .warning,
                cause:
                    "the recovery key \(recoveryKey.name) \(failure ?? "has never been used to verify a backup")",
                remedy: "take a backup, and run 'hsmcluster backups verify FILE' with the shares")
        }
        if catalog.recovery.recoveryKeys.isEmpty {
            list.add(
                .backupIncomplete, .info,
                cause: "no recovery key is enrolled, so backups contain no HSM keys",
                remedy: "see 'hsmcluster recovery-keys --help'")
        } else {
            add(
                .backupIncomplete, .info,
                about: keys.filter { copies(of: $0).isEmpty && !catalog.awaitsEscrow($0) },
                remedy: "see 'hsmcluster backups status'"
            ) { "backups lack \($0)" }
        }
        add(
            .backupIncomplete, .info,
            about: keys.filter {
                $0.isInInventory && copies(of: $0).isEmpty && $0.verifiedEndpoints.count == 1
            }, remedy: "they would be lost with that HSM, so back it up"
        ) {
            "keys on only one HSM and in no backup: \($0)"
        }
        if let key = catalog.activeMasterKey {
            let (remedy, item) = (
                "run 'hsmcluster master-keys generate' and update the cards",
                [AffectedItem.key(key.label, in: Partition.defaultName)]
            )
            if key.keyState != .active {
                list.add(
                    .masterKeyInactive, .critical,
                    cause: "the current master key \(key.label) is \(key.keyState.rawValue)",
                    remedy: (key.keyState == .suspended
                        ? "resume it with 'hsmcluster keys activate', or " : "") + remedy, affected: item)
            } else if let due = catalog.rotationDue, due <= time {
                list.add(
                    .rotationDue,
                    cause:
                        "\(key.label) has been due for rotation since \(Timestamp.text(secondsSince1970: due))",
                    remedy: remedy, affected: item)
            }
        }
        if catalog.recovery.settings?.rollback?.isReconciled == false {
            list.add(
                .rolledBack, cause: "the cluster was rolled back, and newer keys on the HSMs are quarantined",
                remedy: "review 'hsmcluster backups status', then run 'hsmcluster master-keys recover'")
        }
    }
}

extension WrappedCopy {
    fileprivate init(_ copy: EscrowCopy) {
        self.init(copy.key)
        (wrappedBy, suspect) = (copy.source, copy.isSuspect ? true : nil)
    }
}

extension Node {
    /// Whether a reachable HSM has yet to wrap a key that backups would otherwise have only once, or not at all.
    var expectsEscrow: Bool {
        catalog.recovery.recoveryKeys.contains { recoveryKey in
            catalog.keys.values.contains { key in
                key.state == .usable && catalog.escrowProblem(of: key) == nil
                    && catalog.escrowCandidates(of: key, for: recoveryKey).contains(where: isReachable)
            }
        }
    }

    /// `zeroized` or `swapped`, if the endpoint's token is no longer the enrolled one.
    func damage(of name: EndpointName) -> EndpointState? {
        guard let record = catalog.endpoints[name], record.takesPart, record.serialNumber != nil else {
            return nil
        }
        if record.standing?.ownership.isZeroized == true { return .zeroized }
        guard !isReachable(name) else { return nil }
        let isReported = gossip.observations.contains {
            $0.endpoint == name && $0.lastError?.hasPrefix(EndpointFailure.anotherToken) == true
        }
        return isAnotherToken(name) || isReported ? .swapped : nil
    }

    /// The verified replicas on HSMs that are reachable and intact.
    func availableReplicas(of key: ManagedKey) -> Int {
        key.verifiedEndpoints.count { isReachable($0) && damage(of: $0) == nil }
    }

    func ownershipProblem(of name: EndpointName) -> (cause: String, remedy: String)? {
        if let damage = damage(of: name) {
            let sign = damage == .swapped ? "a different token is present" : "its keys are gone"
            return (
                "the HSM has been \(damage) (\(sign))",
                "if that was intended, run 'hsmcluster endpoints refill \(name)'"
            )
        }
        // The recorded owner of an unreachable token would hide why it is unreachable.
        guard isReachable(name), let ownership = catalog.endpoints[name]?.standing?.ownership,
            !ownership.isOwned
        else {
            return nil
        }
        return (
            EndpointFailure.notOwner(ownership.marker).detail,
            "if that no longer runs, use 'hsmcluster endpoints take-over \(name)'"
        )
    }

    func acceptsRestoredKeys(_ name: EndpointName) -> Bool {
        guard let record = catalog.endpoints[name] else { return false }
        return record.withdrawal == nil && record.isEnrolled && isReachable(name) && catalog.isWritable(name)
    }
}

extension KeyLifecycleInfo {
    init(_ key: ManagedKey, in catalog: Catalog) {
        self.init(
            id: key.operation, number: key.number, label: key.displayName,
            kind: key.isInternal ? "internal" : key.application == nil ? "master" : "application",
            state: key.isQuarantined ? "quarantined" : key.keyState.rawValue)
        (replicas, sources, undeletable) = (key.verifiedEndpoints, key.sources, key.isDeleted)
        let missing = catalog.missingEscrow(of: key)
        recoveryKeys = catalog.recovery.recoveryKeys.filter { !missing.contains($0) }.map(\.name)
        purgeAt = key.lifecycle?.purgeAt.map { Timestamp.text(secondsSince1970: $0) }
        unconfirmed = catalog.unconfirmedHolders(of: key).map { name, serialNumber in
            catalog.endpoints[EndpointName(name)]?.serialNumber == serialNumber
                ? name : "\(name) (former token \(serialNumber ?? "with an unknown serial number"))"
        }
    }
}

extension ManagementError {
    static func keyState(_ label: String, _ state: KeyState, requestID: RequestID? = nil) -> ManagementError {
        let advice =
            switch state {
            case .suspended: "A custodian can resume its use with 'hsmcluster keys activate'."
            case .destroyed: "A custodian may be able to undelete it; see 'hsmcluster keys states'."
            default: "Use an active key. Registered cards can still be updated to a new master key."
            }
        return ManagementError(
            .keyState, detail: "'\(label.quotable)' is \(state.rawValue).", whatToDo: advice,
            requestID: requestID)
    }
}
