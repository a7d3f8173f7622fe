// OpenAPI notes for the types in Requests.swift.

extension CreateKeyStore: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A key store.",
        .member("use", "The default permitted uses of its keys; `derive` if omitted.", .maximumCount(3)),
        .member(
            "name", .pattern("^[A-Za-z0-9._-]([A-Za-z0-9 ._-]{0,62}[A-Za-z0-9._-])?$"),
            .examples(["HSM Keystore"])),
        .member("minimumReplicas", "For HSM key stores only.", .range(1, ManagementLimits.replicas)),
    ]
}

extension GenerateMasterKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A master key to generate. It becomes the active key, which cannot be undone.",
        .member("use", .keyUse),
        .member("comment", .comment),
    ]
}
