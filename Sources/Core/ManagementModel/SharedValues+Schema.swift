// OpenAPI notes for values that occur in many types.

import ClusterModel

extension NodeID: DocumentedType {
    package static let schema: [SchemaNote] = ["A node's number.", .range(1, .max)]
}

extension EndpointName: DocumentedType {
    package static let schema: [SchemaNote] = ["An endpoint's name.", .identifier]
}

extension Identifier128: DocumentedType {
    package static let schema: [SchemaNote] = [.uuid]
}

extension ManagementError.Code: DocumentedType {
    package static let schema: [SchemaNote] = [
        .name("ProblemCode"), "A stable error code. Newer nodes may return other values.",
        .examples(all.map(\.rawValue)),
    ]
}

extension SchemaNote {
    /// The name of an endpoint, a site or a shared store.
    static let identifier = pattern("^[a-z0-9-]{1,\(EndpointDefinitionLimits.nameBytes)}$")
    /// The name of a partition, an application user or a client.
    static let applicationName = group([
        .pattern("^[A-Za-z0-9_@][A-Za-z0-9._@-]*$"), .maximumCount(AccountName.bytes),
    ])
    static let comment = group([
        .description("A single-line comment of at most \(ManagementLimits.commentBytes) bytes."),
        .maximumCount(ManagementLimits.commentBytes),
    ])
    static let masterKeyLabel = group([
        "The label of a master key.", .maximumCount(64), .examples(["CMS MK 4099"]),
    ])
    static let environment = group([
        .maximumCount(EndpointDefinitionLimits.variables),
        .items(.maximumCount(EndpointDefinitionLimits.textBytes)),
    ])
    static let keyUse = group([
        "The permitted uses of the key; derive is always included. Defaults to those of its key store.",
        .maximumCount(3),
    ])
    static let supplier = group([
        """
        Import it as this supplier's factory key, which never becomes the active key. By default it can derive, \
        encrypt, decrypt and sign.
        """, .count(1, 64), .examples(["ACME 2026"]),
    ])
    static let quota = group([
        "The maximum number of secret keys and key pairs.", .range(0, ApplicationObjectLimits.objects),
    ])
}
