// OpenAPI notes for the types in ConnectionRequests.swift.

extension ConnectionTemplate: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A vendor's preset.",
        .member("found", "The module on this machine."),
        .member("source", "The source of the preset, or `tried` if it was tested."),
    ]
}

extension ScanModule: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The module to scan on this node.",
        .member("module", "Its path.", .pattern("^/[ -~]{1,1023}$")),
        .member("environment", .environment),
    ]
}
