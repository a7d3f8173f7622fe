// OpenAPI notes for the types in BackupManifest.swift.

extension ExcludedKey: DocumentedType {
    package static let schema: [SchemaNote] = [.member("number", .format("int64"))]
}

extension WrappedCopy: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("wrap", .extensible),
        .member("oaepHash", .examples(["sha256", "sha1"])),
        .member("wrappedBy", "In a backup, the endpoint that wrapped it."),
        .member("suspect", "In a backup, true if that HSM or its replica has since been found faulty."),
    ]
}
