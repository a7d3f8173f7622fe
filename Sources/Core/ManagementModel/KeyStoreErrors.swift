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
                httpStatus: 409, retryable: false, title: "The key store is incomplete",
                whatToDo:
                    "The active key store is unchanged. Fix the reported problem, then run the "
                    + "command again to resume.")
        case .keyStoreActive:
            Facts(
                httpStatus: 409, retryable: false, title: "The key store is active",
                whatToDo: "Activate another key store first.")
        case .keyStoreNeeded:
            Facts(
                httpStatus: 409, retryable: false, title: "Some keys exist only in this key store",
                whatToDo: "Wait until 'hsmcluster masterkey list' shows enough verified replicas of them.")
        case .hsmPolicy:
            Facts(
                httpStatus: 409, retryable: false, title: "An HSM's policy does not allow this",
                whatToDo: "Run 'hsmcluster endpoints qualify' to see what each HSM allows.")
        case .keyStoreUnfit:
            Facts(
                httpStatus: 409, retryable: false, title: "The key cannot be created in this key store",
                whatToDo: "See 'hsmcluster keystore list', and specify the kind of an existing key store.")
        case .softwareStoreLocked:
            Facts(
                httpStatus: 503, retryable: true, title: "The software key store cannot be opened",
                whatToDo:
                    "Configure the passphrase on the node (softwareStore in node.yaml), or try another node."
            )
        case .rollbackRefused:
            Facts(
                httpStatus: 409, retryable: false, title: "An older master key cannot be reactivated",
                whatToDo:
                    "Cards that use older keys keep working and can be updated to the active key. To "
                    + "change the active key, generate or import a new master key.")
        case .importNotAllowed:
            Facts(
                httpStatus: 403, retryable: false, title: "Master key import is not permitted",
                whatToDo:
                    "Use an authorized client, or add this client to 'importMasterKeys' in node.yaml."
            )
        case .labelTaken:
            Facts(
                httpStatus: 409, retryable: false,
                title: "The label number is already in use",
                whatToDo: "See 'hsmcluster masterkey list' and 'hsmcluster masterkey discover'.")
        case .numberingDecided:
            Facts(
                httpStatus: 409, retryable: false, title: "The numbering is already set",
                whatToDo: "It cannot be changed after label numbers have been assigned.")
        case .foreignKeyUnknown:
            Facts(
                httpStatus: 404, retryable: false, title: "No such key on the endpoint",
                whatToDo: "See 'hsmcluster masterkey discover' for labels, CKA_IDs and endpoints.")
        default: nil
        }
    }
}
