// OpenAPI notes for the types in CredentialExpiry.swift.

extension CredentialExpiry: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The expiry of a certificate, token or password.",
        .member(
            "kind", "What expires. Newer nodes may return other values.",
            .examples(["node", "authority", "client", "etcd", "token", "password"])),
        .member(
            "name", "The node number, client, account or user; for etcd, the member's URL or the setting."),
        .member("id", "The serial number of a client certificate, or the ID of a token."),
        .member("expiresAt", "In seconds since 1970."),
        .member("usedFrom", "Up to eight addresses that have presented a client certificate."),
    ]
}
