// OpenAPI notes for the types in BackupManifest.swift.

extension ExcludedKey: DocumentedType {
    package static let schema: [SchemaNote] = [.member("number", .format("int64"))]
}

extension WrappedCopy: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("wrap", .extensible),
        .member("oaepHash", .examples(["sha256", "sha1"])),
    ]
}
