// OpenAPI notes for the types in MigrationRequests.swift.

extension ObjectDifference: DocumentedType {
    package static let schema: [SchemaNote] = [
        "One way in which a token and a partition differ.",
        .member(
            "kind", "The name of an attribute, or another kind of difference.",
            .examples(["CKA_SUBJECT", tokenOnly, partitionOnly, value, proof, state, unexportable, replicas])),
        .member("token", "The attribute's value on the token."),
        .member("partition", "The value that applications of the partition see."),
        .member("accepted", "True if the difference is inherent in the cluster, or was to be ignored."),
    ]
}

extension TokenSurvey: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The objects that a migration concerns.",
        .member("stage", "Whether the endpoint takes part in the cluster, or how far its hand-over is."),
        .member(
            "progress", "Present while the survey is incomplete. Repeat the request with the same `listing`."),
        .member("unread", "The number of token objects that are still to be read."),
        .member("leftOut", "The keys that a hand-over does not include."),
        .member("problems", "What prevents the migration."),
    ]
}

extension BeginAdoption: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The terms of a token's adoption.",
        .member("allowSingleReplica", "Accept keys that cannot be replicated."),
    ]
}

extension BeginHandOver: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The terms of a hand-over.",
        .member("ignore", "The kinds of difference to accept."),
        .member(
            "endpoint", "Defines a token that is not an endpoint yet. Its name must be the one in the path."),
    ]
}

extension HandOverObject: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The object to write.",
        .member("label", .maximumCount(512)),
        .member("id", "CKA_ID in hexadecimal.", .maximumCount(1024), .hexadecimal),
    ]
}

extension FinishHandOver: DocumentedType {
    package static let schema: [SchemaNote] = [
        "One step of the end of a hand-over.",
        .member("listing", "A UUID that is the same in all steps."),
        .member("after", "The member `next` of the previous response."),
    ]
}

extension HandOverProgress: DocumentedType {
    package static let schema: [SchemaNote] = [
        "How far the end of a hand-over is.",
        .member("finished", "Repeat the request until this is true."),
        .member("remaining", "The number of objects that are still to be read or destroyed."),
        .member(
            "kept", "The labels of the cluster's objects that the HSM has refused to destroy in this step."),
    ]
}
