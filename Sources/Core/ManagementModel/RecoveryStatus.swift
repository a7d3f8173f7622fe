import ClusterModel

// Responses about recovery keys, token ownership and the key lifecycle. Times are RFC 3339.

/// The figures that monitoring needs; part of the cluster status.
package struct RecoverySummary: Hashable, Sendable, Codable {
    package var recoveryKeys: Int = 0
    package var keysNotInBackups: Int = 0
    /// Keys that could no longer be copied after one more HSM failure.
    package var keysAtRisk: Int = 0
    /// Keys that lack a replica and have no source.
    package var keysStranded: Int = 0
    package var readOnlyEndpoints: Int = 0
    package var deletedKeys: Int = 0
    /// When the current master key is due for rotation, in seconds since 1970.
    package var rotationDueAt: Int64?
    /// Master key labels under which an HSM holds a key other than the cluster's.
    package var labelConflicts: Int?
    package var backupVerifiedAt: Int64?

    package init() {
    }
}

package struct RecoveryStatus: Hashable, Sendable, Codable {
    package var incarnation: String?
    package var policy: LifecyclePolicy = .init()
    package var recoveryKeys: [RecoveryKeyInfo] = []
    /// The number of keys that a backup should contain.
    package var keys: Int = 0
    package var excluded: [ExcludedKey] = []
    /// Keys that have no source, and so can be copied only from a backup.
    package var keysToRestore: [OperationID] = []
    /// Keys with fewer replicas on reachable HSMs than their minimum.
    package var keysBelowMinimum: [OperationID]?
    /// Why no master key can be created after a rollback.
    package var labelProblem: String?
    package var tokens: [TokenOwnerInfo] = []
    package var rollback: RollbackInfo?

    package init() {
    }
}

package struct RecoveryKeyInfo: Hashable, Sendable, Codable {
    package var name: String
    package var fingerprint: String
    package var enrolledAt: String
    /// The number of keys that are wrapped for it.
    package var keys: Int
    /// The number of keys that can be wrapped for it and have not been yet.
    package var pendingKeys: Int?
    package var keysWrappedTwice: Int?
    package var lastVerification: BackupVerificationInfo?

    package init(name: String, fingerprint: String, enrolledAt: String, keys: Int) {
        self.name = name
        self.fingerprint = fingerprint
        self.enrolledAt = enrolledAt
        self.keys = keys
    }
}

package struct TokenOwnerInfo: Hashable, Sendable, Codable {
    package var endpoint: EndpointName
    /// `owned`, `read-only`, `zeroized`, `swapped` or `unknown`.
    package var condition: String
    package var owner: String?
    /// If false, the condition is the last one known.
    package var reachable: Bool?
    /// Present while keys can be restored to this HSM.
    package var transportKey: TransportPublicKey?
    /// The same for sealed keys.
    package var sealedTransportKey: TransportPublicKey?

    package init(endpoint: EndpointName, condition: String) {
        self.endpoint = endpoint
        self.condition = condition
    }
}

/// The latest restore, or recovery from quorum loss.
package struct RollbackInfo: Hashable, Sendable, Codable {
    package var at: String
    package var backupAt: String?
    package var findings: [String]
    /// Whether the HSMs have been searched for newer keys.
    package var reconciled: Bool

    package init(at: String, findings: [String], reconciled: Bool) {
        self.at = at
        self.findings = findings
        self.reconciled = reconciled
    }
}

package struct KeyLifecycleInfo: Hashable, Sendable, Codable {
    package var id: OperationID
    package var number: UInt64
    package var label: String
    /// Absent in responses from earlier versions.
    package var partition: String?
    /// `master`, `application` or `internal`.
    package var kind: String
    /// A `KeyState`, or `quarantined`.
    package var state: String
    package var replicas: [EndpointName] = []
    package var sources: [EndpointName] = []
    /// The recovery keys for which it is wrapped.
    package var recoveryKeys: [String] = []
    package var undeletable: Bool = false
    package var purgeAt: String?
    /// The HSMs that have not confirmed its destruction.
    package var unconfirmed: [String] = []
    package var warning: String?

    package init(id: OperationID, number: UInt64, label: String, kind: String, state: String) {
        self.id = id
        self.number = number
        self.label = label
        self.kind = kind
        self.state = state
    }
}

package struct KeyHistoryReport: Hashable, Sendable, Codable {
    package var cluster: String
    package var issuedAt: String
    package var key: KeyLifecycleInfo
    package var kcv: String?
    package var events: [KeyEventInfo]

    package init(cluster: String, issuedAt: String, key: KeyLifecycleInfo, events: [KeyEventInfo]) {
        self.cluster = cluster
        self.issuedAt = issuedAt
        self.key = key
        self.events = events
    }
}

package struct KeyEventInfo: Hashable, Sendable, Codable {
    package var event: String
    /// An endpoint, a recovery key or a state.
    package var subject: String
    package var serialNumber: String?
    package var at: String?
    package var actor: String?
    package var approvedBy: [String]?
    package var reason: String?
    package var count: UInt64?
    package var lastAt: String?

    package init(event: String, subject: String) {
        self.event = event
        self.subject = subject
    }
}

package struct SignedKeyHistory: Hashable, Sendable, Codable {
    /// A `KeyHistoryReport` in JSON, as text so that the signed bytes are unambiguous.
    package var report: String
    /// ECDSA with SHA-256 over `message`: r and s in hexadecimal.
    package var signature: String
    /// The public half of the audit key in PEM.
    package var signer: String

    package init(report: String, signature: String, signer: String) {
        self.report = report
        self.signature = signature
        self.signer = signer
    }

    /// The prefix keeps these signatures apart from those of the audit log.
    package var message: [UInt8] { Array("hsmcluster key history\n".utf8) + SHA256.hash(Array(report.utf8)) }
}
