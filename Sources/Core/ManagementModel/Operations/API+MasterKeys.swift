// Operations for key stores and master keys.

import ClusterModel

extension API {
    static let masterKeys = OperationGroup(
        "Keys",
        [
            listKeyStores, createKeyStore, activateKeyStore, changePassphrase, removeKeyStore, listMasterKeys,
            generateMasterKey, activateMasterKey, commentMasterKey, importMasterKey, importWrappedKey,
            discoverMasterKeys, adoptMasterKey, decideNumbering,
        ])

    private static let creationErrors: [ManagementError.Code] = [.unknownAlgorithm, .labelAmbiguous]
    static let importErrors = [.componentRefused, .importNotAllowed, .labelTaken] + creationErrors

    package static let listKeyStores = ManagementOperation<Void, NoBody, [KeyStoreStatus]>(
        "listKeyStores", .get, "/v1/key-stores", .none, for: .everyRole, "List key stores",
        options: .staleReads)

    package static let createKeyStore = ManagementOperation<Void, CreateKeyStore, KeyStoreStatus>(
        "createKeyStore", .post, "/v1/key-stores", .none, for: .custodian,
        "Create a key store, replicate keys to it and activate it", status: 201, options: .longRunning,
        errors: [.keyStoreExists, .keyStoreIncomplete],
        examples: [#"{"name": "HSM Keystore", "minimumReplicas": 2}"#])

    package static let activateKeyStore = ManagementOperation<Void, NamedKeyStore, KeyStoreStatus>(
        "activateKeyStore", .post, "/v1/key-stores/activate", .none, for: .custodian,
        "Replicate keys to a key store and activate it", options: .longRunning,
        errors: [.noKeyStore, .keyStoreIncomplete], examples: [#"{"name": "HSM Keystore"}"#])

    package static let changePassphrase = ManagementOperation<Void, ChangePassphrase, KeyStoreStatus>(
        "changePassphrase", .post, "/v1/key-stores/change-passphrase", .none, for: .custodian,
        "Change the passphrase of a software key store", options: .ignoresAsync,
        errors: [.noKeyStore, .softwareStoreLocked],
        examples: [#"{"name": "System Keystore"}"#])

    package static let removeKeyStore = ManagementOperation<Void, NamedKeyStore, [KeyStoreStatus]>(
        "removeKeyStore", .post, "/v1/key-stores/remove", .none, for: .custodian, "Remove a key store",
        errors: [.noKeyStore, .keyStoreActive, .keyStoreNeeded], examples: [#"{"name": "System Keystore"}"#])

    package static let listMasterKeys = ManagementOperation<Void, NoBody, [MasterKeyStatus]>(
        "listMasterKeys", .get, "/v1/master-keys", .readByServer([.limit, .after]), for: .everyRole,
        "List master keys", options: .staleReads)

    package static let generateMasterKey = ManagementOperation<Void, GenerateMasterKey, MasterKeyStatus>(
        "generateMasterKey", .post, "/v1/master-keys", .none, for: .custodian, "Generate a master key",
        status: 201, options: .longRunning,
        errors: [.noKeyStore, .notEnoughEndpoints, .generationFailed, .generationPending] + creationErrors,
        examples: [#"{"algorithm": "aes256", "comment": "after the audit"}"#])

    package static let activateMasterKey = ManagementOperation<Void, NamedMasterKey, MasterKeyStatus>(
        "activateMasterKey", .post, "/v1/master-keys/activate", .none, for: .custodian,
        "Confirm the active master key; older keys are rejected",
        errors: [.masterKeyUnknown, .rollbackRefused], examples: [#"{"label": "CMS MK 4099"}"#])

    package static let commentMasterKey = ManagementOperation<Void, CommentMasterKey, MasterKeyStatus>(
        "commentMasterKey", .post, "/v1/master-keys/comment", .none, for: .custodian,
        "Set a master key's comment", errors: [.masterKeyUnknown],
        examples: [#"{"label": "CMS MK 4099", "comment": "cards of 2026"}"#])

    package static let importMasterKey = ManagementOperation<Void, ImportMasterKey, MasterKeyStatus>(
        "importMasterKey", .post, "/v1/master-keys/import", .none, for: .custodian,
        "Import a key from components", status: 201, options: [.longRunning, .importsKeys],
        errors: importErrors,
        examples: [
            """
            {"algorithm": "aes128", "components": [{"value": "000102030405060708090A0B0C0D0E0F", \
            "checkValue": "C6A13B"}, {"value": "2B7E151628AED2A6ABF7158809CF4F3C", "checkValue": \
            "7DF76B"}], "comment": "from the old CMS"}
            """
        ])

    package static let importWrappedKey = ManagementOperation<Void, ImportWrappedKey, MasterKeyStatus>(
        "importWrappedKey", .post, "/v1/master-keys/import-wrapped", .none, for: .custodian,
        "Import a wrapped key", status: 201, options: [.longRunning, .importsKeys],
        errors: importErrors + [.keyUnknown, .keyState],
        examples: [
            """
            {"algorithm": "aes256", "wrapped": \
            "28C9F404C4B810F4CBCCB35CFB87F8263F5786E2D80ED326CBC7F0E71A99F43BFB988B9B7A02DD21", \
            "wrapping": "aes-kw", "wrappingKey": "transport", "checkValue": "A1B2C3"}
            """
        ])

    package static let discoverMasterKeys = ManagementOperation<Void, NoBody, Discovery>(
        "discoverMasterKeys", .get, "/v1/master-keys/discovered", .none, for: .reading(.custodian),
        "Discover master keys created by other programs")

    package static let adoptMasterKey = ManagementOperation<Void, AdoptMasterKey, MasterKeyStatus>(
        "adoptMasterKey", .post, "/v1/master-keys/adopt", .none, for: .custodian, "Adopt an existing key",
        status: 201, options: [.longRunning, .importsKeys], errors: [.foreignKeyUnknown] + importErrors,
        examples: [#"{"endpoint": "hsm-a", "label": "CMS MK 17", "checkValue": "A1B2C3"}"#])

    package static let decideNumbering = ManagementOperation<Void, DecideNumbering, Discovery>(
        "decideNumbering", .post, "/v1/master-keys/numbering", .none, for: .custodian,
        "Set the label numbering", options: .importsKeys, errors: [.numberingDecided],
        examples: [#"{"numbering": "decimal"}"#])
}
