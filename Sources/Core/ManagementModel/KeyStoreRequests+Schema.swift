// OpenAPI notes for the types in KeyStoreRequests.swift.

extension NamedKeyStore: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A key store by name.",
        .member("name", .count(1, ManagementLimits.keyStoreNameBytes)),
    ]
}

extension ChangePassphrase: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("name", .count(1, ManagementLimits.keyStoreNameBytes)),
        .member("force", "Do not wait for nodes that lack the new passphrase."),
        .member("abandon", "Abandon the pending change."),
    ]
}

extension NamedMasterKey: DocumentedType {
    package static let schema: [SchemaNote] = ["A master key by label.", .member("label", .masterKeyLabel)]
}
