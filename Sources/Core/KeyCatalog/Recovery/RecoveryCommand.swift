import ClusterModel
import WireFormat

// The log commands for token ownership, recovery keys, source replicas and the key lifecycle.

package enum RecoveryCommand: Hashable, Sendable, Codable {
    // Proposed by the leader.

    /// Gives the cluster its identity. Only a new cluster starts with delayed deletion.
    case establish(TokenOwner, isNew: Bool)
    /// Accounts for the history that a recovery from quorum loss may have lost.
    case noteRecovery
    /// `noteRecovery`, which also blocks new master keys until the lost labels are known.
    case noteRecoveryAndLostLabels
    /// Every HSM has been searched for the labels that a rollback has lost.
    case finishLabelSearch(ReservedLabels, foundApplicationKeys: Bool = false)
    /// The master key labels under which an endpoint holds a key other than the cluster's.
    case recordLabelConflicts(EndpointName, [String])
    /// The new value of `RecoverySettings.elapsedSeconds`.
    case recordElapsed(seconds: Int64)
    case recordOwnership(EndpointName, serialNumber: String, TokenOwnership)
    case recordEscrow(KeyIdentity, fingerprint: String, WrappedKey, source: EndpointName? = nil)
    case recordUnexportable(KeyIdentity, reason: String)
    /// Stops counting a standby source, before it is restricted on its HSM.
    case demoteSource(OperationID, EndpointName)
    case sourceRestricted(OperationID, EndpointName)
    /// Purges a destroyed key if its delay has expired.
    case expire(OperationID)
    case confirmDestruction(KeyIdentity, EndpointName)
    /// Sets `Catalog.hasKeySafeguards`.
    case enableKeySafeguards
    /// Adds the exports and denied uses that a node has counted to the keys' histories.
    case recordKeyActivity([KeyActivity])

    // Requested by operators.

    case takeOver([EndpointName])
    /// Forgets the tokens of these endpoints, so that the present ones are enrolled and filled.
    case refill([EndpointName])
    case enrolRecoveryKey(name: String, TransportPublicKey)
    case removeRecoveryKey(name: String, isForced: Bool)
    /// A custodian has opened a backup. `damagedCopies` are values of `WrappedKey.digest`.
    case recordVerification(fingerprint: String, BackupVerification, damagedCopies: [String])
    case setPolicy(deletionDelay: Int64?, deletedKeyLimit: Int?, rotationPeriod: Int64?)
    case transition(OperationID, KeyTransition, reason: String, isForced: Bool)
    /// Authorizes a wrapped import, before an HSM uses the wrapping key.
    case authorizeUnwrap(request: String)
    /// Authorizes the `recover` commands of one request.
    case beginRecovery(fromCluster: String?)
    /// Adds a quarantined key to the catalog with the replicas that were found and verified.
    case recover(ManagedKey)
    /// Adds a key from a backup to the catalog, without replicas, or returns the uses that it had in the backup.
    case reinstate(ManagedKey)
    /// Records a verified replica that was unwrapped from a backup.
    case recordRestored(KeyIdentity, EndpointName, KeyProof, isExtractable: Bool)
    /// Every HSM has been searched for keys that the rollback lost.
    case markReconciled
    /// States the highest label that was ever given to a master key in a partition.
    case reserveLabels(through: String, partition: String = Partition.defaultName)

    var description: CommandDescription {
        switch self {
        case .establish, .noteRecovery, .recordOwnership, .recordUnexportable, .demoteSource,
            .sourceRestricted, .confirmDestruction:
            .internalStep(version: 11)
        case .noteRecoveryAndLostLabels, .finishLabelSearch, .recordElapsed: .internalStep(version: 13)
        case .enableKeySafeguards, .recordKeyActivity: .internalStep(version: 15)
        case .recordEscrow(_, _, _, let source):
            .internalStep(version: source == nil ? 11 : KeyEscrow.sourcesVersion)
        case .recordVerification(let fingerprint, let verification, let damaged):
            .init("backup.verify", version: 17, .byState, .exempt("it removes no copy of a key")) { _ in
                "backup of \(Timestamp.text(secondsSince1970: verification.backupAt)), recovery key \(fingerprint): "
                    + "\(verification.failedKeys) keys failed, \(damaged.count) copies damaged"
            }
        case .recordLabelConflicts(let name, let labels):
            .init("labels.conflict", version: 13, .byState, .automatic, audit: .always) { _ in
                "\(name): \(labels.isEmpty ? "none" : Catalog.summary(labels))"
            }
        case .expire(let key):
            .init("key.purge", version: 11, .byState, .automatic, audit: .always) { $0.keyTitle(key) }
        case .takeOver(let names):
            .init(
                "endpoint.take-over", version: 11, .byState,
                .rule(.endpointAddition, "Take over these HSMs: ")
            ) { names.map($0.nameWithOwner).joined(separator: "; ") }
        case .refill(let names):
            .init(
                "endpoint.refill", version: 11, .byState,
                .rule(.endpointAddition, "Copy all keys to the new tokens of ")
            ) { _ in names.map(\.rawValue).joined(separator: ", ") }
        case .enrolRecoveryKey(let name, let key):
            .init(
                "recovery-key.add", version: 11, .byState,
                .rule(.recoveryKeys, "Wrap all keys for the recovery key ")
            ) { _ in "\(name), fingerprint \(key.fingerprint)" }
        case .removeRecoveryKey(let name, let isForced):
            .init(
                "recovery-key.remove", version: 11, .byState, .rule(.recoveryKeys, "Remove the recovery key ")
            ) { _ in name + (isForced ? ", forced" : "") }
        case .setPolicy(let delay, let limit, let period):
            .init(
                "key.policy", version: 11, .byState,
                delay == nil && limit == nil
                    ? .exempt("the rotation period only causes a warning") : .rule(.destruction, "Set ")
            ) { _ in
                let parts = [
                    delay.map { "deletion delay \($0) s" }, limit.map { "deleted key limit \($0)" },
                    period.map { "rotation period \($0) s" },
                ]
                return parts.compactMap(\.self).joined(separator: ", ")
            }
        case .transition(let key, let transition, let reason, let isForced):
            .init(
                "key.\(transition.rawValue)", version: 11, .byState,
                transition == .suspend && !isForced
                    ? .exempt("suspension is urgent and reversible")
                    : .computed { $0.dualControl(of: transition, key, subject: self.description.subject($0)) }
            ) { "\($0.keyTitle(key))\(isForced ? ", forced" : "")\(reason.isEmpty ? "" : ": \(reason)")" }
        case .authorizeUnwrap(let request):
            .init("master-key.unwrap", version: 15, .byState, .rule(.import, "Import ")) { _ in request }
        case .beginRecovery(let other):
            .init("key.begin-recovery", version: 11, .byState, .rule(.import, "Recover all ")) { _ in
                "quarantined keys" + (other.map { ", including those of cluster '\($0)'" } ?? "")
            }
        case .recover(let key):
            .init(
                "key.recover", version: max(key.isInternal ? 13 : 11, key.typeVersion), .byState, .automatic
            ) { _ in key.titleWithCheckValue }
        case .reinstate(let key):
            .init(
                "key.restore", version: max(11, key.typeVersion), .external,
                .computed { $0.dualControl(ofReinstating: key) }
            ) { _ in key.titleWithCheckValue }
        case .recordRestored(let identity, let endpoint, _, _):
            .init("key.restored", version: 11, .byState, .automatic) {
                "\($0.keyTitle(identity.operation)) on \(endpoint)"
            }
        case .markReconciled:
            .init("cluster.reconciled", version: 11, .byState, .automatic) { _ in "" }
        case .reserveLabels(let label, let partition):
            .init("labels.reserve", version: 13, .byState, .rule(.import, "Reserve all master key labels ")) {
                _ in "through \(label.quoted) in partition \(partition.quoted)"
            }
        }
    }
}

extension ManagedKey {
    fileprivate var typeVersion: UInt64 { application?.commandVersion ?? 0 }
    fileprivate var title: String { application == nil ? label : "'\(displayName)' (key \(number))" }
    fileprivate var titleWithCheckValue: String {
        "\(title), " + KeyProof.text(ofCheckValue: generated?.proof.keyCheckValue ?? "")
    }
}

extension Catalog {
    fileprivate func keyTitle(_ operation: OperationID) -> String { keys[operation]?.title ?? "\(operation)" }

    fileprivate func nameWithOwner(_ name: EndpointName) -> String {
        "\(name)" + (endpoints[name]?.standing?.ownership.marker.map { " from \($0.owner)" } ?? "")
    }

    fileprivate func dualControl(of transition: KeyTransition, _ key: OperationID, subject: String)
        -> DualControl
    {
        let grantsUse = [.activate, .undelete, .suspend].contains(transition)
        return .approval(
            grantsUse ? .keyAccess : .destruction, "Change a key's state: \(transition.rawValue) \(subject)",
            context: keys[key].map { approvalContext(of: $0, effect: sideEffect(of: transition, on: $0)) }
                ?? "")
    }

    fileprivate func dualControl(ofReinstating key: ManagedKey) -> DualControl {
        let digest = Hex.encode(Array(SHA256.hash((try? CBOREncoder.encode(key)) ?? []).prefix(16)))
        return .approval(
            .import, "Restore \(key.titleWithCheckValue) from a backup (record \(digest))",
            context: approvalContext(of: key, effect: Self.effect(ofReturning: usesRemoved(since: key))))
    }

    mutating func apply(
        _ command: RecoveryCommand, at time: Int64, term: Term, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        if case .establish(let owner, let isNew) = command, recovery.settings == nil {
            var settings = RecoverySettings(owner: owner, lineage: membership?.lineage)
            if isNew { settings.policy.deletionDelaySeconds = LifecyclePolicy.defaultDeletionDelay }
            recovery.settings = settings
            updateSettings(&changes) { _ in }
        }
        guard recovery.settings != nil else { throw Self.notEstablished }
        let outer = recovery.cause
        recovery.cause = outer ?? KeyEvent.Cause(at: time)
        defer { recovery.cause = outer }

        switch command {
        case .establish, .beginRecovery, .authorizeUnwrap: break
        case .enableKeySafeguards: updateSettings(&changes) { $0.hasKeySafeguards = true }
        case .recordKeyActivity(let activities):
            for activity in activities { record(activity, &changes) }
        case .noteRecovery: noteRecovery(at: time, term: term, searchesLabels: false, &changes)
        case .noteRecoveryAndLostLabels: noteRecovery(at: time, term: term, searchesLabels: true, &changes)
        case .finishLabelSearch(let found, let foundApplicationKeys):
            finishLabelSearch(found, foundApplicationKeys: foundApplicationKeys, &changes)
        case .reserveLabels(let label, let partition):
            try reserveLabels(through: label, in: partition, &changes)
        case .recordLabelConflicts(let name, let labels): recordLabelConflicts(labels, on: name, &changes)
        case .recordElapsed(let seconds): recordElapsed(seconds, &changes)
        case .recordOwnership(let name, let serialNumber, let ownership):
            try record(ownership, of: name, serialNumber: serialNumber, &changes)
        case .takeOver(let names): try takeOver(names, &changes)
        case .refill(let names): try refill(names, &changes)
        case .recordEscrow(let identity, let fingerprint, let wrapped, let source):
            return .key(try recordEscrow(identity, fingerprint, wrapped, by: source, &changes))
        case .recordVerification(let fingerprint, let verification, let damaged):
            try record(verification, with: fingerprint, damaged: Set(damaged), &changes)
        case .recordUnexportable(let identity, let reason): try recordUnexportable(identity, reason, &changes)
        case .enrolRecoveryKey(let name, let key): try enrolRecoveryKey(name, key, at: time, &changes)
        case .removeRecoveryKey(let name, let isForced): try removeRecoveryKey(name, isForced, &changes)
        case .demoteSource(let operation, let name): return .key(try demote(operation, name, &changes))
        case .sourceRestricted(let operation, let name):
            var key = try knownKey(operation)
            key.updateLifecycle { $0.standbySources.removeAll { $0 == name } }
            store(key, &changes)
        case .setPolicy(let delay, let limit, let period): try setPolicy(delay, limit, period, &changes)
        case .transition(let operation, let transition, let reason, let isForced):
            try demandBounds(comment: reason)
            recovery.cause?.reason = reason.isEmpty ? nil : reason
            try apply(transition, to: try knownKey(operation), isForced: isForced, at: time, &changes)
        case .expire(let operation):
            let key = try knownKey(operation)
            if hasExpired(key, at: time) { purge(key, at: time, &changes) }
        case .confirmDestruction(let identity, let name):
            _ = try moveOrphan(name, identity, to: .destroyed, &changes)
            note(.erased, on: name, of: try knownKey(identity.operation), &changes)
        case .recover(let key): try recover(key, &changes)
        case .reinstate(let key): try reinstate(key, term: term, &changes)
        case .recordRestored(let identity, let name, let proof, let isExtractable):
            recovery.cause?.reason = "restored from a backup"
            _ = try recordReplica(identity.operation, identity, name, proof, isExtractable, time, &changes)
        case .markReconciled: updateSettings(&changes) { $0.rollback?.isReconciled = true }
        }
        return .done
    }

    package static let notEstablished = CatalogRefusal.rule(
        .conflict, "The leader has not yet recorded the identity of the cluster.",
        "Try again. If the status lists outdated nodes, upgrade them first.")

    func knownKey(_ operation: OperationID) throws(CatalogRefusal) -> ManagedKey {
        guard let key = keys[operation] else { throw .operationUnknown(operation) }
        return key
    }
}
