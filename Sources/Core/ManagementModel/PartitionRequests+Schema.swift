// OpenAPI notes for the types in PartitionRequests.swift.

import ClusterModel

extension CreatePartition: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The token label defaults to the name, and the quota to 1000.",
        .member("name", .applicationName, .maximumCount(PartitionLimits.labelBytes)),
        .member("tokenLabel", .count(1, PartitionLimits.labelBytes)),
        .member("quota", .quota),
        .member("allowExport", "Keys that are created with CKA_EXTRACTABLE may be wrapped."),
        .member("singleReplica", "Keys that cannot be replicated are kept on one HSM."),
        .member("publicObjects", "Applications can read objects that are not private without a login."),
        .member(
            "requireLogin",
            "Create it in a cluster without users, although all applications must then log in."),
    ]
}

extension ChangePartition: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Omitted settings stay unchanged.",
        .minimumCount(1),
        .member("quota", .quota),
        .member("allowExport", "Keys that are created with CKA_EXTRACTABLE may be wrapped."),
        .member("singleReplica", "Keys that cannot be replicated are kept on one HSM."),
        .member("publicObjects", "Applications can read objects that are not private without a login."),
        .member("publicDirectory", "Applications can read the default partition's key list without a login."),
    ]
}

extension AddApplicationUser: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The role defaults to user.",
        .member("name", .applicationName),
        .member(
            "passwordHash", "A yescrypt, SHA-crypt or bcrypt hash in the format of crypt(5).", .count(48, 256)
        ),
        .member("partition", .applicationName),
        .member("certificate", .applicationName),
        .member("localAccount", "An account name or user ID on the nodes' machines.", .applicationName),
    ]
}

extension SetUserPassword: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A new password.",
        .member(
            "passwordHash", "A yescrypt, SHA-crypt or bcrypt hash in the format of crypt(5).", .count(48, 256)
        ),
        .member(
            "overlapSeconds", "How long the old password stays valid.",
            .range(0, Int(PartitionLimits.overlapSeconds))),
    ]
}

extension ChangeApplicationUser: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Omitted properties stay unchanged.",
        .minimumCount(1),
        .member("partition", .applicationName),
        .member("certificate", "An empty name removes the binding.", .maximumCount(AccountName.bytes)),
        .member("localAccount", "An empty name removes the binding.", .maximumCount(AccountName.bytes)),
    ]
}

extension MoveKeys: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Objects and their new partition.",
        .member("ids", .count(1, PartitionLimits.movedObjects), .items(.format("int64"))),
        .member("to", .applicationName),
    ]
}
