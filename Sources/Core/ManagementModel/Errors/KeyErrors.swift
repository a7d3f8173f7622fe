// Error codes for keys, key stores and recovery.

extension ManagementError.Code {
    package static let componentRefused = Self(
        "component-refused", status: 422, topic: .keys, title: "A component or check value was rejected",
        meaning: "A component, a check value or the combined key is invalid.",
        whatToDo: "Nothing was imported. Ask the custodians to check their components, then retry.")

    package static let foreignKeyUnknown = Self(
        "foreign-key-unknown", status: 404, topic: .keys, title: "No such key on the endpoint",
        meaning: "The key was not found on the endpoint.",
        whatToDo: "See 'hsmcluster master-keys discover' for labels, CKA_IDs and endpoints.")

    package static let generationFailed = Self(
        "generation-failed", status: 502, topic: .keys, title: "The key was not created",
        meaning: "A generation, import or adoption was abandoned and left no usable key.",
        whatToDo: "No usable key was created. Check the endpoints, then retry with a new request id.")

    package static let generationPending = Self(
        "generation-pending", status: 504, topic: .keys, title: "The key is still being generated",
        meaning: "Key generation is in progress. Retry with the same request ID.",
        whatToDo: "Retry with the same request id.")

    package static let keyAmbiguous = Self(
        "key-ambiguous", status: 409, topic: .keys, title: "Several keys have this label",
        meaning: "Several keys have this label.",
        whatToDo: "Give each key a unique label.")

    package static let keyState = Self(
        "key-state", status: 409, topic: .keys, title: "The key's state does not allow this",
        meaning: "The [key's state](../operate/key-lifecycle.md) or its cards prevent the operation.",
        whatToDo: "See 'hsmcluster keys states'.")

    package static let keyStoreActive = Self(
        "key-store-active", status: 409, topic: .keys, title: "The key store is active",
        meaning: "The active key store cannot be removed.",
        whatToDo: "Activate another key store first.")

    package static let keyStoreExists = Self(
        "key-store-exists", status: 409, topic: .keys, title: "The key store already exists",
        meaning: "A key store with this name already exists.",
        whatToDo: "Choose another name, or use the existing one.")

    package static let keyStoreIncomplete = Self(
        "key-store-incomplete", status: 409, topic: .keys, title: "The key store is incomplete",
        meaning: "Some keys could not be copied. The previous store remains active.",
        whatToDo:
            "The active key store is unchanged. Fix the reported problem, then run the command again to "
            + "resume.")

    package static let keyStoreNeeded = Self(
        "key-store-needed", status: 409, topic: .keys, title: "Some keys exist only in this key store",
        meaning: "Some keys exist only in this store.",
        whatToDo: "Wait until 'hsmcluster master-keys list' shows enough verified replicas of them.")

    package static let keyStoreUnfit = Self(
        "key-store-unfit", status: 409, topic: .keys, title: "The key cannot be created in this key store",
        meaning: "The key cannot currently be created in this kind of store.",
        whatToDo: "See 'hsmcluster key-stores list', and specify the kind of an existing key store.")

    package static let keyUnknown = Self(
        "key-unknown", status: 404, topic: .keys, title: "No such key",
        meaning: "No key with this label supports the operation.",
        whatToDo: "Check the label and the key's permitted uses.")

    package static let labelAmbiguous = Self(
        "label-ambiguous", status: 409, topic: .keys, title: "The tokens' key labels are ambiguous",
        meaning: "The label numbering is ambiguous. Run `master-keys numbering`.",
        whatToDo: "Set the numbering of the existing keys with 'hsmcluster master-keys numbering'.")

    package static let labelTaken = Self(
        "label-taken", status: 409, topic: .keys, title: "The label number is already in use",
        meaning: "A master key already has this number.",
        whatToDo:
            "See 'hsmcluster master-keys list' and 'hsmcluster master-keys discover'. For a supplier's or an application's key, use another label."
    )

    package static let masterKeyUnknown = Self(
        "master-key-unknown", status: 404, topic: .keys, title: "No such master key",
        meaning: "No usable master key has this label.",
        whatToDo: "See 'hsmcluster master-keys list' for the labels. Derivation requires a usable key.")

    package static let noKeyStore = Self(
        "no-key-store", status: 409, topic: .keys, title: "There is no key store",
        meaning: "There is no key store. Run `key-stores add`.",
        whatToDo: "See 'hsmcluster key-stores list', or create one with 'hsmcluster key-stores add NAME'.")

    package static let numberingDecided = Self(
        "numbering-decided", status: 409, topic: .keys, title: "The numbering is already set",
        meaning: "The label numbering is already set and cannot be changed.",
        whatToDo: "It cannot be changed after label numbers have been assigned.")

    package static let recoveryConflict = Self(
        "recovery-conflict", status: 409, topic: .keys, title: "The request cannot be carried out",
        meaning: "A precondition of a recovery operation is not met; the detail names it.",
        whatToDo: "See 'hsmcluster backups status'.")

    package static let rollbackRefused = Self(
        "rollback-refused", status: 409, topic: .keys, title: "An older master key cannot be reactivated",
        meaning: "An older master key or a supplier key cannot be activated.",
        whatToDo:
            "Cards that use older keys keep working and can be updated to the active key. To change the "
            + "active key, generate or import a new master key.")

    package static let softwareStoreLocked = Self(
        "software-store-locked", status: 503, topic: .keys, title: "The software key store cannot be opened",
        meaning: "The node cannot open the software key store. Check its passphrase.",
        whatToDo: "Configure the passphrase on the node (softwareStore in node.yaml), or try another node.")

    package static let unknownAlgorithm = Self(
        "unknown-algorithm", status: 400, topic: .keys, title: "Unknown algorithm",
        meaning: "The algorithm is not supported for master keys.",
        whatToDo: "Use aes256, aes128 or des-ede3.")
}
