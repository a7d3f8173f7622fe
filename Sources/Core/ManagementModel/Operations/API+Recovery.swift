// Operations for disaster recovery and the key lifecycle.

import ClusterModel

extension API {
    static let recovery = OperationGroup(
        "Keys",
        [
            getRecovery, addRecoveryKey, removeRecoveryKey, takeOverEndpoints, refillEndpoints, restoreKey,
            listKeyStates, changeKeyState, setLifecyclePolicy, getKeyHistory, recoverKeys, reserveLabels,
            recordBackupVerification,
        ])

    package static let getRecovery = ManagementOperation<Void, NoBody, RecoveryStatus>(
        "getRecovery", .get, "/v1/recovery", .none, for: .inventory,
        "Show recovery keys, backup coverage and HSM ownership")

    package static let addRecoveryKey = ManagementOperation<Void, AddRecoveryKey, RecoveryStatus>(
        "addRecoveryKey", .post, "/v1/recovery/keys", .none, for: .custodian, "Enrol a recovery key",
        errors: [.recoveryConflict])

    package static let removeRecoveryKey = ManagementOperation<Void, RemoveRecoveryKey, RecoveryStatus>(
        "removeRecoveryKey", .post, "/v1/recovery/keys/remove", .none, for: .custodian,
        "Remove a recovery key", errors: [.recoveryConflict], examples: [#"{"name": "vault-2026"}"#])

    package static let recordBackupVerification = ManagementOperation<Void, VerifiedBackup, RecoveryStatus>(
        "recordBackupVerification", .post, "/v1/recovery/verifications", .none, for: .custodian,
        "Record that a recovery key has opened a backup", errors: [.recoveryConflict])

    package static let takeOverEndpoints = ManagementOperation<Void, EndpointSelection, RecoveryStatus>(
        "takeOverEndpoints", .post, "/v1/recovery/take-over", .none, for: .administrator,
        "Take over HSMs from another cluster or incarnation", errors: [.recoveryConflict, .endpointUnknown],
        examples: [#"{"endpoints": ["hsm-a"]}"#])

    package static let refillEndpoints = ManagementOperation<Void, EndpointSelection, RecoveryStatus>(
        "refillEndpoints", .post, "/v1/recovery/refill", .none, for: .administrator,
        "Enrol and fill zeroized or swapped HSMs", errors: [.recoveryConflict, .endpointUnknown],
        examples: [#"{"endpoints": ["hsm-a"]}"#])

    package static let restoreKey = ManagementOperation<Void, RestoreKey, KeyLifecycleInfo>(
        "restoreKey", .post, "/v1/recovery/restore-key", .none, for: .custodian,
        "Restore one key from a backup", options: .importsKeys, bodyLimit: RestoreKey.bodyBytes,
        errors: [.recoveryConflict, .labelTaken, .importNotAllowed])

    package static let listKeyStates = ManagementOperation<Void, NoBody, [KeyLifecycleInfo]>(
        "listKeyStates", .get, "/v1/key-states", .none, for: .inventory, "List the states of all keys")

    package static let changeKeyState = ManagementOperation<Void, ChangeKeyState, KeyLifecycleInfo>(
        "changeKeyState", .post, "/v1/key-states", .none, for: .custodian, "Change a key's state",
        errors: [.keyState, .keyUnknown, .keyAmbiguous, .partitionUnknown, .endpointReadOnly],
        examples: [#"{"key": "web", "action": "suspend", "reason": "incident 4711"}"#])

    package static let setLifecyclePolicy = ManagementOperation<Void, ChangeLifecyclePolicy, RecoveryStatus>(
        "setLifecyclePolicy", .post, "/v1/key-states/policy", .none, for: .custodian,
        "Set the deletion delay and the rotation period", examples: [#"{"deletionDelaySeconds": 604800}"#])

    package static let getKeyHistory = ManagementOperation<KeySelector, NoBody, SignedKeyHistory>(
        "getKeyHistory", .get, "/v1/key-states/history", .keyName, for: .inventory,
        "Get the signed history of a key", errors: [.keyUnknown, .keyAmbiguous, .partitionUnknown])

    package static let recoverKeys = ManagementOperation<Void, RecoverKeys, KeyRecovery>(
        "recoverKeys", .post, "/v1/keys/recover", .none, for: .custodian,
        "Recover keys that are newer than the restored backup",
        options: [.longRunning, .importsKeys, .optionalBody], examples: [#"{"check": true}"#])

    package static let reserveLabels = ManagementOperation<Void, ReserveLabels, RecoveryStatus>(
        "reserveLabels", .post, "/v1/recovery/reserve-labels", .none, for: .custodian,
        "Reserve the master key labels that a rollback may have lost",
        errors: [.recoveryConflict, .labelAmbiguous],
        examples: [#"{"highestLabel": "CMS MK 4110"}"#])
}

extension RestoreKey {
    /// One copy of an RSA-8192 key for each of 64 endpoints.
    fileprivate static let bodyBytes = 1 << 20
}
