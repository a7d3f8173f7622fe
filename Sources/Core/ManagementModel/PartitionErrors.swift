// Error codes for partitions and application users.

extension ManagementError.Code {
    package static let partitionUnknown = Self(rawValue: "partition-unknown")
    package static let partitionExists = Self(rawValue: "partition-exists")
    package static let partitionNotEmpty = Self(rawValue: "partition-not-empty")
    package static let quotaExceeded = Self(rawValue: "quota-exceeded")
    package static let userUnknown = Self(rawValue: "user-unknown")
    package static let userExists = Self(rawValue: "user-exists")

    static let partitionCodes: [Self] = [
        .partitionUnknown, .partitionExists, .partitionNotEmpty, .quotaExceeded, .userUnknown, .userExists,
    ]

    var partitionFacts: Facts? {
        switch self {
        case .partitionUnknown:
            Facts(
                httpStatus: 404, retryable: false, title: "The partition does not exist",
                whatToDo: "See 'hsmcluster partitions list'.")
        case .partitionExists:
            Facts(
                httpStatus: 409, retryable: false, title: "The name or token label is in use",
                whatToDo: "Choose another name or token label.")
        case .partitionNotEmpty:
            Facts(
                httpStatus: 409, retryable: false, title: "The partition is not empty",
                whatToDo: "Remove its users, and move or destroy the objects in 'hsmcluster keys list --all'."
            )
        case .quotaExceeded:
            Facts(
                httpStatus: 409, retryable: false, title: "The partition is full",
                whatToDo: "Destroy unused objects, or run 'hsmcluster partitions change NAME --quota N'.")
        case .userUnknown:
            Facts(
                httpStatus: 404, retryable: false, title: "The application user does not exist",
                whatToDo:
                    "See 'hsmcluster users list'. To change a user in node.yaml, run 'hsmcluster users import'."
            )
        case .userExists:
            Facts(
                httpStatus: 409, retryable: false, title: "The application user exists",
                whatToDo: "Choose another name. Names are unique across partitions.")
        default: nil
        }
    }
}
