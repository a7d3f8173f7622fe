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
    case recordEscrow(KeyIdentity, fingerprint: String, WrappedKey)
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

    package static let version: UInt64 = 11
    /// The version that added lost labels, label conflicts and measured deletion delays.
    package static let safeguardsVersion: UInt64 = 13

    var version: UInt64 {
        switch self {
        case .noteRecoveryAndLostLabels, .finishLabelSearch, .recordLabelConflicts, .recordElapsed,
            .reserveLabels:
            Self.safeguardsVersion
        case .enableKeySafeguards, .recordKeyActivity, .authorizeUnwrap: CatalogCommand.revocationVersion
        case .recover(let key) where key.isInternal: Self.safeguardsVersion
        default: Self.version
        }
    }

    /// Whether the audit log records it although no operator asked for it.
    var isNotable: Bool {
        switch self {
        case .expire, .recordLabelConflicts: true
        default: false
        }
    }
}

extension Catalog {
    func description(of command: RecoveryCommand) -> (action: String, subject: String) {
        func name(_ operation: OperationID) -> String { keys[operation].map(title) ?? "\(operation)" }
        func title(_ key: ManagedKey) -> String {
            key.application == nil ? key.label : "'\(key.displayName)' (key \(key.number))"
        }
        func checkValue(_ key: ManagedKey) -> String { key.generated?.proof.keyCheckValue ?? "" }
        switch command {
        case .takeOver(let names):
            let parts = names.map { name in
                "\(name)" + (endpoints[name]?.standing?.ownership.marker.map { " from \($0.owner)" } ?? "")
            }
            return ("endpoint.take-over", parts.joined(separator: "; "))
        case .refill(let names): return ("endpoint.refill", names.map(\.rawValue).joined(separator: ", "))
        case .enrolRecoveryKey(let name, let key):
            return ("recovery-key.add", "\(name), fingerprint \(key.fingerprint)")
        case .removeRecoveryKey(let name, let isForced):
            return ("recovery-key.remove", name + (isForced ? ", forced" : ""))
        case .setPolicy(let delay, let limit, let period):
            let parts = [
                delay.map { "deletion delay \($0) s" }, limit.map { "deleted key limit \($0)" },
                period.map { "rotation period \($0) s" },
            ]
            return ("key.policy", parts.compactMap(\.self).joined(separator: ", "))
        case .transition(let operation, let transition, let reason, let isForced):
            return (
                "key.\(transition.rawValue)",
                name(operation) + (isForced ? ", forced" : "") + (reason.isEmpty ? "" : ": \(reason)")
            )
        case .expire(let operation): return ("key.purge", name(operation))
        case .recover(let key): return ("key.recover", "\(title(key)), KCV \(checkValue(key))")
        case .reinstate(let key): return ("key.restore", "\(title(key)), KCV \(checkValue(key))")
        case .recordRestored(let identity, let endpoint, _, _):
            return ("key.restored", "\(name(identity.operation)) on \(endpoint)")
        case .beginRecovery(let other):
            return (
                "key.begin-recovery",
                "quarantined keys" + (other.map { ", including those of cluster '\($0)'" } ?? "")
            )
        case .authorizeUnwrap(let request): return ("master-key.unwrap", request)
        case .markReconciled: return ("cluster.reconciled", "")
        case .reserveLabels(let label, let partition):
            return ("labels.reserve", "through \(label.quoted) in partition \(partition.quoted)")
        case .recordLabelConflicts(let name, let labels):
            return ("labels.conflict", "\(name): \(labels.isEmpty ? "none" : Self.summary(labels))")
        case .establish, .noteRecovery, .recordOwnership, .recordEscrow, .recordUnexportable, .demoteSource,
            .sourceRestricted, .confirmDestruction, .noteRecoveryAndLostLabels, .finishLabelSearch,
            .recordElapsed, .enableKeySafeguards, .recordKeyActivity:
            return ("other", "")
        }
    }

    func dualControl(of command: RecoveryCommand) -> DualControl {
        let subject = description(of: command).subject
        switch command {
        case .establish, .noteRecovery, .recordOwnership, .recordEscrow, .recordUnexportable, .demoteSource,
            .sourceRestricted, .expire, .confirmDestruction, .recover, .recordRestored, .markReconciled,
            .noteRecoveryAndLostLabels, .finishLabelSearch, .recordLabelConflicts, .recordElapsed,
            .enableKeySafeguards, .recordKeyActivity:
            return .automatic
        case .authorizeUnwrap(let request): return .approval(.import, "Import \(request)")
        case .reserveLabels: return .approval(.import, "Reserve all master key labels \(subject)")
        case .takeOver: return .approval(.endpointAddition, "Take over these HSMs: \(subject)")
        case .refill: return .approval(.endpointAddition, "Copy all keys to the new tokens of \(subject)")
        case .enrolRecoveryKey:
            return .approval(.recoveryKeys, "Wrap all keys for the recovery key \(subject)")
        case .removeRecoveryKey: return .approval(.recoveryKeys, "Remove the recovery key \(subject)")
        case .setPolicy(nil, nil, _): return .exempt("the rotation period only causes a warning")
        case .setPolicy: return .approval(.destruction, "Set \(subject)")
        case .transition(_, .suspend, _, false): return .exempt("suspension is urgent and reversible")
        case .transition(let operation, let transition, _, _):
            let grantsUse = [.activate, .undelete, .suspend].contains(transition)
            return .approval(
                grantsUse ? .keyAccess : .destruction,
                "Change a key's state: \(transition.rawValue) \(subject)",
                context: keys[operation].map {
                    approvalContext(of: $0, effect: sideEffect(of: transition, on: $0))
                } ?? "")
        case .beginRecovery: return .approval(.import, "Recover all \(subject)")
        case .reinstate(let key):
            let digest = Hex.encode(Array(SHA256.hash((try? CBOREncoder.encode(key)) ?? []).prefix(16)))
            return .approval(
                .import, "Restore \(subject) from a backup (record \(digest))",
                context: approvalContext(of: key, effect: Self.effect(ofReturning: usesRemoved(since: key))))
        }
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
        case .recordEscrow(let identity, let fingerprint, let wrapped):
            return .key(try recordEscrow(identity, fingerprint, wrapped, &changes))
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
        .conflict, "The leader has not yet seen every node running this version.",
        "Upgrade and start the remaining nodes, or remove those that will not return.")

    func knownKey(_ operation: OperationID) throws(CatalogRefusal) -> ManagedKey {
        guard let key = keys[operation] else { throw .operationUnknown(operation) }
        return key
    }
}
