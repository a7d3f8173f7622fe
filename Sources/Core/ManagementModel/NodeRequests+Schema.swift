// OpenAPI notes for the types in NodeRequests.swift.

extension TransferLeadership: DocumentedType {
    package static let schema: [SchemaNote] = ["The target of a leadership transfer."]
}

extension AddNode: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A node to add.",
        .member(
            "address", "host:port for other nodes.", .count(1, ManagementLimits.addressBytes),
            .examples(["10.0.0.4:7100"])),
        .member(
            "api", "The URL of its API.", .count(1, ManagementLimits.addressBytes),
            .examples(["https://10.0.0.4:7200"])),
    ]
}
