// The failures that have to do with several key stores and with the way back to an older key, which there is none.

extension ManagementError.Code {
    /// The store lacks keys, so it was not activated; the one before still is.
    package static let keyStoreIncomplete = Self(rawValue: "key-store-incomplete")
    /// The store is in use and cannot be removed.
    package static let keyStoreActive = Self(rawValue: "key-store-active")
    /// Keys stand in this store only.
    package static let keyStoreNeeded = Self(rawValue: "key-store-needed")
    /// The key cannot be made in a store of that kind now.
    package static let keyStoreUnfit = Self(rawValue: "key-store-unfit")
    /// The policy of an HSM does not allow it.
    package static let hsmPolicy = Self(rawValue: "hsm-policy")
    /// The node cannot open the software key store.
    package static let softwareStoreLocked = Self(rawValue: "software-store-locked")
    /// An older master key is not taken into use again.
    package static let rollbackRefused = Self(rawValue: "rollback-refused")

    /// The caller may not bring master keys in.
    package static let importNotAllowed = Self(rawValue: "import-not-allowed")

    /// A master key of the cluster has the number of the label.
    package static let labelTaken = Self(rawValue: "label-taken")
    /// The numbering of labels was decided in the other way.
    package static let numberingDecided = Self(rawValue: "numbering-decided")
    /// No such object on the endpoint.
    package static let foreignKeyUnknown = Self(rawValue: "foreign-key-unknown")

    /// All of them.
    static let keyStoreCodes: [Self] = [
        .keyStoreIncomplete, .keyStoreActive, .keyStoreNeeded, .keyStoreUnfit, .hsmPolicy,
        .softwareStoreLocked,
        .rollbackRefused, .importNotAllowed, .labelTaken, .numberingDecided, .foreignKeyUnknown,
    ]

    var keyStoreFacts: Facts? {
        switch self {
        case .keyStoreIncomplete:
            Facts(
                httpStatus: 409, retryable: false, title: "The key store lacks keys",
                whatToDo:
                    "Nothing has changed: the active key store is the same. Put right what is named, then repeat the "
                    + "command; it goes on with what stands already.")
        case .keyStoreActive:
            Facts(
                httpStatus: 409, retryable: false, title: "The key store is active",
                whatToDo: "Activate another key store first.")
        case .keyStoreNeeded:
            Facts(
                httpStatus: 409, retryable: false, title: "Keys stand in this key store only",
                whatToDo: "Wait until 'hsmcluster masterkey list' shows enough verified replicas of them.")
        case .hsmPolicy:
            Facts(
                httpStatus: 409, retryable: false, title: "An HSM's policy does not allow this",
                whatToDo: "Run 'hsmcluster connections qualify' to see what each HSM allows.")
        case .keyStoreUnfit:
            Facts(
                httpStatus: 409, retryable: false, title: "The key cannot be made there",
                whatToDo: "See 'hsmcluster keystore list', and name the kind of store that there is.")
        case .softwareStoreLocked:
            Facts(
                httpStatus: 503, retryable: true, title: "The software key store cannot be opened",
                whatToDo:
                    "Give the node the store's passphrase (softwareStore in its configuration), or ask another node."
            )
        case .rollbackRefused:
            Facts(
                httpStatus: 409, retryable: false, title: "There is no way back to an older master key",
                whatToDo:
                    "Credentials on older keys go on working and can be updated to the key in use. To use other key "
                    + "material, generate or import a new master key.")
        case .importNotAllowed:
            Facts(
                httpStatus: 403, retryable: false, title: "Master keys may not be imported",
                whatToDo:
                    "Ask somebody who may, or add the client's name to 'importMasterKeys' in the nodes' configuration."
            )
        case .labelTaken:
            Facts(
                httpStatus: 409, retryable: false,
                title: "The label's number belongs to a key of the cluster",
                whatToDo: "See 'hsmcluster masterkey list' and 'hsmcluster masterkey discover'.")
        case .numberingDecided:
            Facts(
                httpStatus: 409, retryable: false, title: "The numbering has been decided",
                whatToDo: "It stays as it is, because numbers have been given out by it.")
        case .foreignKeyUnknown:
            Facts(
                httpStatus: 404, retryable: false, title: "No such key on the endpoint",
                whatToDo: "See 'hsmcluster masterkey discover' for labels, CKA_IDs and endpoints.")
        default: nil
        }
    }
}
