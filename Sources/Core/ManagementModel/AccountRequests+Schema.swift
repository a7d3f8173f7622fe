// OpenAPI notes for the types in AccountRequests.swift.

extension CreateAccount: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("name", .pattern("^[A-Za-z0-9._@-]{1,64}$")),
        .member("roles", .minimumCount(1)),
        .member("keys", "As for bindAccount. If absent, the account is bound at its first use."),
    ]
}

extension BindAccount: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("keys", "The SHA-256 of each key's SubjectPublicKeyInfo, in lower-case hexadecimal.")
    ]
}

extension ChangeAccount: DocumentedType {
    package static let schema: [SchemaNote] = [.member("roles", .minimumCount(1))]
}

extension IssueToken: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("comment", .maximumCount(256)),
        .member("seconds", "The lifetime. Defaults to 90 days.", .range(60, 31_622_400)),
    ]
}

extension Enrol: DocumentedType {
    package static let schema: [SchemaNote] = [.member("name", .pattern("^[A-Za-z0-9._@-]{1,64}$"))]
}
