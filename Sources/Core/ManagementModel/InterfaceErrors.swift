// What load balancers are told, and failures of operations with keys.

extension ManagementError.Code {
    /// The node cannot sign or derive now.
    package static let notReady = Self(rawValue: "not-ready")
    /// Another node leads, or none.
    package static let notLeader = Self(rawValue: "not-leader")

    /// A page of another site wants to change something.
    package static let originRefused = Self(rawValue: "origin-refused")

    /// No key that can do it has this label.
    package static let keyUnknown = Self(rawValue: "key-unknown")
    /// Several keys have this label.
    package static let keyAmbiguous = Self(rawValue: "key-ambiguous")
    /// No endpoint that the node reaches has carried the operation out.
    package static let operationFailed = Self(rawValue: "operation-failed")

    /// All of them.
    static let interfaceCodes: [Self] = [
        .notReady, .notLeader, .originRefused, .keyUnknown, .keyAmbiguous, .operationFailed,
    ]

    var interfaceFacts: Facts? {
        switch self {
        case .notReady:
            Facts(
                httpStatus: 503, retryable: true, title: "The node is not ready",
                whatToDo: "Try another node.")
        case .notLeader:
            Facts(
                httpStatus: 503, retryable: true, title: "The node is not the leader",
                whatToDo: "Try another node if you need the leader. Every node accepts all requests.")
        case .originRefused:
            Facts(
                httpStatus: 403, retryable: false, title: "Cross-origin request rejected",
                whatToDo: "Open the console at the API address of one of the cluster's nodes.")
        case .keyUnknown:
            Facts(
                httpStatus: 404, retryable: false, title: "No such key",
                whatToDo: "Check the label and the key's permitted uses.")
        case .keyAmbiguous:
            Facts(
                httpStatus: 409, retryable: false, title: "Several keys have this label",
                whatToDo: "Give each key a unique label.")
        case .operationFailed:
            Facts(
                httpStatus: 503, retryable: true, title: "No endpoint completed the operation",
                whatToDo: "Try another node, and see 'hsmcluster endpoints list'.")
        default: nil
        }
    }
}
