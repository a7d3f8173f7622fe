// OpenAPI notes for the types in CallerInfo.swift.

extension CallerInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The authenticated caller.",
        .member("kind", .values(["certificate", "token", "node"])),
        .member("roles", .items(.extensible)),
        .member("mayReveal", "Whether the caller may reveal derived keys."),
        .member("expiresAt", "The expiry time of the token.", .dateTime),
    ]
}
