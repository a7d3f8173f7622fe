// OpenAPI notes for the types in CeremonyRequests.swift.

extension StartCeremony: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("algorithm", .examples(["aes256", "aes192", "aes128", "des-ede3", "des-ede2"])),
        .member("custodians", .count(2, 16)),
        .member("checkValue", .hexadecimal(bytes: 3, 8)),
        .member("use", .keyUse),
        .member("supplier", .supplier),
        .member("comment", .comment),
    ]
}

extension EnterComponent: DocumentedType {
    package static let schema: [SchemaNote] = [.member("value", "Hexadecimal.")]
}

extension CeremonyInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .name("Ceremony"),
        .member("state", .examples(["open", "completed", "cancelled", "expired"])),
        .member("expiresAt", .dateTime),
    ]
}
