// OpenAPI notes for the types in KeyNames.swift.

extension CommentMasterKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A master key's new comment. An empty string removes it.",
        .member("label", .masterKeyLabel),
        .member("comment", .comment),
    ]
}
