// OpenAPI notes for the types in RecoveryStatus.swift.

extension RecoverySummary: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("keysAtRisk", "Keys that could no longer be copied after one more HSM failure."),
        .member("keysStranded", "Keys that lack a replica and have no source."),
        .member(
            "labelConflicts", "Master key labels under which an HSM holds a key other than the cluster's."),
        .member(
            "backupVerifiedAt",
            "When a recovery key last opened every key of a backup, in seconds since 1970."),
        .member("rotationDueAt", "When the current master key is due for rotation, in seconds since 1970."),
    ]
}

extension RecoveryStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("keys", "The number of keys that a backup should contain."),
        .member("keysBelowMinimum", "Keys with fewer replicas on reachable HSMs than their minimum."),
        .member("labelProblem", "Why no master key can be created after a rollback."),
        .member("keysToRestore", "Keys that have no source, and so can be copied only from a backup."),
    ]
}

extension RecoveryKeyInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("keys", "The number of keys that are wrapped for it."),
        .member("pendingKeys", "The number of keys that can be wrapped for it and have not been yet."),
        .member("keysWrappedTwice", "The number of keys that two different HSMs have wrapped for it."),
        .member("lastVerification", "When a backup was last opened with it."),
    ]
}

extension TokenOwnerInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("reachable", "If false, the condition is the last one known."),
        .member("condition", "`owned`, `read-only`, `zeroized`, `swapped` or `unknown`."),
        .member("transportKey", "Present while keys can be restored to this HSM."),
        .member("sealedTransportKey", "The same for sealed keys."),
    ]
}

extension RollbackInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("reconciled", "Whether the HSMs have been searched for newer keys.")
    ]
}

extension KeyLifecycleInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("number", .format("int64")),
        .member("kind", "`master`, `application` or `internal`."),
        .member(
            "state", "`active`, `suspended`, `deactivated`, `compromised`, `destroyed` or `quarantined`."),
        .member("recoveryKeys", "The recovery keys for which it is wrapped."),
        .member("unconfirmed", "The HSMs that have not confirmed its destruction."),
    ]
}

extension KeyEventInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("subject", "An endpoint, a recovery key, a state, a use or a copy."),
        .member("count", "For exports, copies and denied uses: how often it has happened."),
        .member("lastAt", "When it last happened."),
    ]
}

extension SignedKeyHistory: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member(
            "report", "A `KeyHistoryReport` in JSON, as text so that the signed bytes are unambiguous.",
            .containsJSON(KeyHistoryReport.self)),
        .member(
            "signature",
            """
            ECDSA with SHA-256 over the line \"hsmcluster key history\" and the SHA-256 hash of \
            `report`: r and s in hexadecimal.
            """),
        .member("signer", "The public half of the audit key in PEM."),
    ]
}
