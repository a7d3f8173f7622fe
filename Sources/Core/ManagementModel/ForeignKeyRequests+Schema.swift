// OpenAPI notes for the types in ForeignKeyRequests.swift.

extension ImportWrappedKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A wrapped key to import.",
        .member("use", .keyUse),
        .member("supplier", .supplier),
        .member("wrapped", "The wrapped key.", .hexadecimal(bytes: 16, 2048)),
        .member("wrappingKey", "The label of the wrapping key.", .count(1, ManagementLimits.keyLabelBytes)),
        .member("checkValue", "The key's check value.", .hexadecimal(bytes: 3, 8)),
        .member("comment", .comment),
    ]
}

extension Discovery: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Master keys created by other programs.",
        .member("numbering", "The label numbering.", .examples(["decimal", "hexadecimal"])),
    ]
}

extension DiscoveredKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A master key created by another program.",
        .member("id", "CKA_ID, hexadecimal."),
        .member("reading", "The numbering of its label, or `application` for an application key."),
    ]
}

extension AdoptMasterKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        "An existing key to adopt.",
        .member("use", .keyUse, "The permitted uses of the key. Defaults to those of the original."),
        .member("label", .count(1, ManagementLimits.keyLabelBytes)),
        .member(
            "checkValue",
            "From the key owner's records, or the discovered fingerprint if the HSM cannot tell it.",
            .pattern("^[0-9A-Fa-f?][0-9A-Fa-f]{5}$"), .sample("000000")),
        .member("allowSingleReplica", "Accept a key that cannot be replicated."),
        .member("id", "CKA_ID.", .hexadecimal(bytes: 0, 512)),
        .member("comment", .comment),
    ]
}

extension KeyRecovery: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The result of a key recovery.",
        .member("recovered", "The labels of the recovered keys."),
        .member("left", "The skipped keys, with reasons."),
        .member("remaining", "The number of keys not yet processed. Repeat the request to continue."),
    ]
}

extension DecideNumbering: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The numbering of labels. It cannot be changed later.",
        .member("numbering", .values(["decimal", "hexadecimal"])),
    ]
}
