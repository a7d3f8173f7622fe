// OpenAPI notes for the types in HSMRequests.swift.

extension ShareEndpoint: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Declares a shared key store.",
        .member("store", "Omit it to withdraw the declaration.", .identifier),
        .member("with", "Further endpoints.", .maximumCount(63)),
    ]
}

extension TokenObject: DocumentedType {
    package static let schema: [SchemaNote] = [
        "An object of another application on an HSM.",
        .member("label", .maximumCount(512)),
        .member("id", "CKA_ID in hexadecimal.", .maximumCount(1024), .hexadecimal),
        .member("adopted", "True if the cluster was shown to have the same key or value."),
        .member("differsFrom", "The ID of the cluster's object with this name and another value."),
        .member("compared", "False if the comparison failed or timed out. Adopting the object repeats it."),
        .member("replicas", "The endpoints that have the key, after its adoption."),
        .member("action", "What an adoption or a hand-over has done, or would do in a dry run."),
        .member(
            "differences", "How the token and the partition differ. An adoption lists those that remain."),
        .member("detail", "A master key's check value, or why an object is left out or not redundant."),
        .member(
            "count", "In a survey, the number of objects with this name if there are several.", .minimum(2)),
    ]
}

extension AdoptObject: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The object to adopt.",
        .member("label", .maximumCount(512)),
        .member("id", "CKA_ID in hexadecimal.", .maximumCount(1024), .hexadecimal),
        .member("allowSingleReplica", "Accept a key that cannot be replicated."),
        .member("allowSameName", "Accept a different object of this name in another partition."),
        .member(
            "partition", "The target partition. Without it, the default one, and master keys are rejected."),
        .member("dryRun", "Only report what the adoption would do."),
        .member("adoption", "The Idempotency-Key of a `beginAdoption` whose approval covers this object."),
    ]
}
