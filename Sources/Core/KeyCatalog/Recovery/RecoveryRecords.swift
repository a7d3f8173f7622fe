import ClusterModel

// The catalog's records for disaster recovery and the key lifecycle. None of them exists until the leader has
// established the cluster's incarnation, which it does once every member understands these records.

/// Recovery state of the whole cluster.
package struct RecoveryRegistry: Hashable, Sendable {
    package internal(set) var settings: RecoverySettings?
    package internal(set) var escrow: [OperationID: KeyEscrow] = [:]
    var histories: [OperationID: [KeyEvent]] = [:]
    var cardSearches: [String: CardSearch] = [:]
    /// Index of the keys that can be undeleted.
    package internal(set) var deleted: Set<OperationID> = []
    /// Who causes the changes of the command that is being applied; nil between commands.
    var cause: KeyEvent.Cause?

    package var recoveryKeys: [RecoveryKey] { settings?.recoveryKeys ?? [] }
    package var policy: LifecyclePolicy { settings?.policy ?? LifecyclePolicy() }
}

package struct RecoverySettings: Hashable, Sendable, Codable {
    package var owner: TokenOwner
    /// The incarnations from which this one was restored, oldest first.
    package var ancestors: [TokenOwner] = []
    /// False until the first restore from a backup.
    package var isRestored = false
    /// The latest loss of history.
    package var rollback: Rollback?
    /// The Raft lineage whose loss of history has been accounted for.
    package var lineage: UInt64?
    package var policy = LifecyclePolicy()
    package var recoveryKeys: [RecoveryKey] = []
    /// Seconds that leaders have measured on their monotonic clocks. It never advances faster than real time, and
    /// deletion delays are measured against it. Nil until the first delay starts.
    package var elapsedSeconds: Int64?
    /// Nil until the first rollback or reservation.
    package var lostLabels: LostLabels?
    /// For each endpoint, the master key labels under which it holds a key other than the cluster's.
    package var labelConflicts: [String: [String]]?
    /// See `Catalog.hasKeySafeguards`.
    var hasKeySafeguards: Bool?
    package var sealing: SealingSettings?
}

/// A restore from a backup, or a recovery from quorum loss.
package struct Rollback: Hashable, Sendable, Codable {
    package var at: Int64
    /// When the backup was taken; nil for a recovery from quorum loss.
    package var backupAt: Int64?
    /// Attempts in earlier terms were not made by this incarnation.
    package var firstTerm: Term
    /// What was rolled back or may have been revived.
    package var findings: [String]
    /// Whether every HSM has since been searched for newer keys.
    package var isReconciled = false
    /// The order of the oldest master key that was current while history was lost.
    var firstCurrentKey: UInt64?
}

/// The public half of a key for which all exportable keys are wrapped.
package struct RecoveryKey: Hashable, Sendable, Codable {
    package var name: String
    package var fingerprint: String
    package var publicKey: TransportPublicKey
    package var enrolledAt: Int64
    /// The latest one.
    package var verification: BackupVerification?

    static let limit = 4
}

/// A custodian's report that a recovery key has opened a backup. Times are in seconds since 1970.
package struct BackupVerification: Hashable, Sendable, Codable {
    package var at: Int64
    package var backupAt: Int64
    package var failedKeys: Int

    package init(at: Int64, backupAt: Int64, failedKeys: Int) {
        self.at = at
        self.backupAt = backupAt
        self.failedKeys = failedKeys
    }
}

/// What the cluster knows about the ownership of one token.
package struct TokenStanding: Hashable, Sendable, Codable {
    package var ownership: TokenOwnership
    /// An operator has ordered `ownership.marker` to be replaced.
    package var isTakingOver = false
    /// The other owners that have been seen on the token. Their keys may still be there.
    package var otherOwners: [TokenOwner] = []
}

/// The part of a key's record that changes after activation.
package struct KeyLifecycle: Hashable, Sendable, Codable {
    /// Never `destroyed`, so that an undeleted or restored key returns to the state that it had.
    package var state = KeyState.active
    package var destroyedAt: Int64?
    /// The earliest time at which a destroyed key is removed from the HSMs. Nil after a rollback, which may have lost
    /// its undeletion.
    package var purgeAt: Int64?
    /// `RecoverySettings.elapsedSeconds` at the first measurement after the key was destroyed.
    var delayStart: Int64?
    /// The term from which this key's objects may be destroyed, although an earlier incarnation created them.
    var purgedSince: Term?
    /// The template of a destroyed public key, which is undeleted with its private key.
    var publicTemplate: [ObjectAttribute]?
    /// Sources that were added in place of a drained one.
    package var standbySources: [EndpointName] = []
    /// Set for a copy; see `ManagedKey.copyGroup`.
    var copyGroup: Identifier128?

    package init() {}
}

extension Catalog {
    /// Whether copies are linked, removed uses return with a key, short-lived keys are purged first, and histories
    /// record key activity. It is set once every member is upgraded, so that earlier entries replay as they did.
    package var hasKeySafeguards: Bool { recovery.settings?.hasKeySafeguards == true }
}

/// Why a recovery or lifecycle rule rejects a request.
package struct RecoveryRefusal: Hashable, Sendable, Codable {
    package enum Kind: String, Hashable, Sendable, Codable {
        case keyState = "key-state"
        case readOnly = "endpoint-read-only"
        case conflict = "recovery-conflict"
    }

    package var kind: Kind
    package var detail: String
    package var advice: String
}

extension CatalogRefusal {
    package static func rule(_ kind: RecoveryRefusal.Kind, _ detail: String, _ advice: String)
        -> CatalogRefusal
    {
        .recovery(RecoveryRefusal(kind: kind, detail: detail, advice: advice))
    }
}

extension ManagedKey {
    static let quarantined =
        "quarantined: it was being created at the point to which the cluster was rolled back"

    package var keyState: KeyState {
        lifecycle?.destroyedAt != nil || isDestroyed ? .destroyed : lifecycle?.state ?? .active
    }

    /// Destroyed for applications, but still replicated so that it can be undeleted.
    package var isDeleted: Bool { state == .usable && lifecycle?.destroyedAt != nil }

    /// The outcome of its creation was lost in a rollback.
    package var isQuarantined: Bool { state == .failed(reason: Self.quarantined) }

    /// Whether its label can never be given to another key.
    var reservesLabel: Bool { state == .usable || state == .pending || isDestroyed || isQuarantined }

    /// Whether its state allows applications a use, given as a CKA_ number.
    package func permits(_ use: UInt64) -> Bool { keyState.permits(use, ofMasterKey: application == nil) }

    /// The name by which operators know the key.
    package var displayName: String {
        if isInternal { return requestID.generatesStorageKey ? "storage key" : "audit key" }
        return applicationLabel.isEmpty ? label : applicationLabel
    }

    mutating func updateLifecycle(_ change: (inout KeyLifecycle) -> Void) {
        var value = lifecycle ?? KeyLifecycle()
        change(&value)
        lifecycle = value == KeyLifecycle() ? nil : value
    }
}
