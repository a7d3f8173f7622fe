import ClusterModel
import Gossip
import KeyCatalog
import ManagementModel
import NodeCore
import WireFormat

// The catalog's recovery state as the API, the status warnings and a backup's manifest show it.

struct RecoveryReport {
    private let node: Node
    private let catalog: Catalog
    private let keys: KeyList

    init(_ node: Node) {
        self.node = node
        catalog = node.catalog
        keys = catalog.keysInOrder.filter { $0.state == .usable }
    }

    private func copies(of key: ManagedKey) -> [String: WrappedKey] {
        catalog.recovery.escrow[key.operation]?.copies ?? [:]
    }

    private var sourceless: KeyList { keys.filter { $0.sealed == nil && $0.sources.isEmpty } }

    private var stranded: KeyList {
        let present = catalog.presentEndpoints
        return sourceless.filter { key in
            key.verifiedEndpoints.isEmpty || present.contains { catalog.lacks(key, on: $0) }
        }
    }

    var summary: RecoverySummary {
        var summary = RecoverySummary()
        summary.recoveryKeys = catalog.recovery.recoveryKeys.count
        summary.keysNotInBackups = keys.count { copies(of: $0).isEmpty }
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
        status.labelProblem = labelProblem
        let copyable = sourceless.filter { key in
            catalog.presentEndpoints.contains { catalog.canBeSource(key, on: $0) }
        }
        status.keysToRestore = Set([lost, stranded, copyable].joined().map(\.operation)).sorted()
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
            let unwrapped = keys.filter { copies(of: $0)[recoveryKey.fingerprint] == nil }
            var info = RecoveryKeyInfo(
                name: recoveryKey.name, fingerprint: recoveryKey.fingerprint,
                enrolledAt: Timestamp.text(secondsSince1970: recoveryKey.enrolledAt),
                keys: keys.count - unwrapped.count)
            info.pendingKeys = unwrapped.count { catalog.escrowProblem(of: $0) == nil }
            return info
        }
    }

    /// Why the active key store or a partition cannot create master keys after a rollback.
    private var labelProblem: String? {
        let refusal =
            catalog.lostLabelsRefusal(isSoftware: catalog.activeKeyStore?.isSoftware == true)
            ?? catalog.partitionLabelsRefusal
        return refusal.map { "\($0.detail) \($0.advice)" }
    }

    private var excluded: [ExcludedKey] {
        keys.filter { copies(of: $0).isEmpty }.map { key in
            let reason =
                catalog.recovery.recoveryKeys.isEmpty
                ? "no recovery key is enrolled"
                : catalog.escrowProblem(of: key) ?? "it has not been wrapped yet"
            return ExcludedKey(
                number: key.number, label: key.displayName,
                reason: key.sealed == nil
                    ? reason : "it is included only under the software key store's passphrase")
        }
    }

    func manifest(of backup: CatalogBackup) throws -> BackupManifest {
        let entries = try keys.filter { !copies(of: $0).isEmpty }.map { key in
            var entry = BackupKey(
                id: key.operation, number: key.number, label: key.displayName,
                type: key.master?.algorithm.rawValue ?? key.application?.kind?.name ?? "",
                state: key.keyState.rawValue,
                copies: copies(of: key).mapValues(WrappedCopy.init),
                record: Hex.encode(try CBOREncoder.encode(key)))
            entry.partition = catalog.partitions.name(of: key.partition)
            entry.bytes = key.master?.algorithm.keyBytes ?? key.application?.secretBytes
            entry.kcv = key.master?.generated?.proof.keyCheckValue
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

    func warnings(at time: Int64) -> [String] {
        func about(_ keys: KeyList, _ text: (String) -> String) -> String? {
            // Every role reads the status, so it must not reveal labels in other partitions.
            let names = keys.map {
                $0.partition == Partition.defaultSlot ? $0.displayName : "key \($0.number)"
            }
            return keys.isEmpty ? nil : text(Catalog.summary(names))
        }
        var warnings = catalog.presentEndpoints.map { name in
            node.ownershipProblem(of: name).map { "\(name): \($0)" }
        }
        for name in catalog.presentEndpoints where !catalog.labelConflicts(on: name).isEmpty {
            warnings.append(
                "two keys have one label: \(name) holds a key other than the cluster's under "
                    + "\(Catalog.summary(catalog.labelConflicts(on: name))), and cards may depend on either; "
                    + "compare them with 'hsmcluster masterkey discover', then rename the other key with the "
                    + "vendor's tools")
        }
        warnings.append(labelProblem)
        warnings.append(
            about(keys.filter(catalog.isOneFailureFromStranded)) {
                "one more HSM failure would prevent replication of \($0), "
                    + "because fewer than two sources are available: "
                    + "bring a failed HSM back or remove it; after a removal, other replicas become sources "
                    + "automatically"
            })
        warnings.append(
            about(stranded) {
                "no HSM can export \($0), so missing replicas cannot be created: run 'hsmcluster backup restore' "
                    + "or use the vendor's tools; remove a key that is lost with 'hsmcluster keys destroy'"
            })
        warnings.append(
            about(keys.filter(catalog.awaitsEscrow)) { "not yet wrapped for every recovery key: \($0)" })
        if let key = catalog.activeMasterKey {
            let remedy = "run 'hsmcluster masterkey generate' and update the cards"
            if key.keyState == .suspended {
                warnings.append(
                    "the current master key \(key.label) is suspended: resume it with 'hsmcluster keys activate', or "
                        + remedy)
            } else if key.keyState != .active {
                warnings.append("the current master key \(key.label) is \(key.keyState.rawValue): \(remedy)")
            } else if let due = catalog.rotationDue, due <= time {
                warnings.append(
                    "\(key.label) has been due for rotation since \(Timestamp.text(secondsSince1970: due)): \(remedy)"
                )
            }
        }
        if catalog.recovery.settings?.rollback?.isReconciled == false {
            warnings.append(
                "the cluster was rolled back, and newer keys on the HSMs are quarantined: "
                    + "review 'hsmcluster backup status', then run 'hsmcluster masterkey recover'")
        }
        return warnings.compactMap(\.self) + SealingReport(catalog: catalog).warnings
    }
}

extension Node {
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

    func ownershipProblem(of name: EndpointName) -> String? {
        if let damage = damage(of: name) {
            let sign = damage == .swapped ? "a different token is present" : "its keys are gone"
            return
                "the HSM has been \(damage) (\(sign)); if that was intended, run 'hsmcluster endpoints refill \(name)'"
        }
        // The recorded owner of an unreachable token would hide why it is unreachable.
        guard isReachable(name), let ownership = catalog.endpoints[name]?.standing?.ownership,
            !ownership.isOwned
        else {
            return nil
        }
        return EndpointFailure.notOwner(ownership.marker).detail
            + "; if that no longer runs, use 'hsmcluster endpoints take-over \(name)'"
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
