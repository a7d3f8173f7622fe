// OpenAPI notes for the types in SecurityRequests.swift.

extension RevokeCertificate: DocumentedType {
    package static let schema: [SchemaNote] = [
        .name("CertificateID"),
        .member("holder", "`client NAME` or `node NUMBER`.", .sample("node 1")),
        .member("serial", "Hexadecimal."),
    ]
}

extension RevocationInfo: DocumentedType {
    package static let schema: [SchemaNote] = [.name("Revocation"), .member("revokedAt", .dateTime)]
}

extension AuditMark: DocumentedType {
    package static let schema: [SchemaNote] = [.member("hash", .pattern("^[0-9a-fA-F]{64}$"))]
}

extension SecurityReview: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("settings", "Settings that should be equal on all nodes."),
        .member("bootstrap", "The client names that have every role on this node without an account."),
        .member("administrators", "When each administrator's last known credential expires."),
    ]
}
