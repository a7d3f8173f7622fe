// Error codes for partitions and application users.

extension ManagementError.Code {
    package static let partitionExists = Self(
        "partition-exists", status: 409, topic: .partitions, title: "The name or token label is in use",
        meaning: "Another partition has this name or token label.",
        whatToDo: "Choose another name or token label.")

    package static let partitionNotEmpty = Self(
        "partition-not-empty", status: 409, topic: .partitions, title: "The partition is not empty",
        meaning: "The partition still has users or objects.",
        whatToDo: "Remove its users, and move or destroy the objects in 'hsmcluster keys list --all'.")

    package static let partitionUnknown = Self(
        "partition-unknown", status: 404, topic: .partitions, title: "The partition does not exist",
        meaning: "The partition does not exist.",
        whatToDo: "See 'hsmcluster partitions list'.")

    package static let quotaExceeded = Self(
        "quota-exceeded", status: 409, topic: .partitions, title: "The partition is full",
        meaning: "The partition has reached its quota.",
        whatToDo: "Destroy unused objects, or run 'hsmcluster partitions change NAME --quota N'.")

    package static let userExists = Self(
        "user-exists", status: 409, topic: .partitions, title: "The application user exists",
        meaning: "An application user has this name.",
        whatToDo: "Choose another name. Names are unique across partitions.")

    package static let userUnknown = Self(
        "user-unknown", status: 404, topic: .partitions, title: "The application user does not exist",
        meaning: "The catalog has no such application user.",
        whatToDo:
            "See 'hsmcluster users list'. To change a user in node.yaml, run 'hsmcluster users import'.")
}
