// OpenAPI notes for the types in OperationStatus.swift.

extension OperationStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A long-running operation.",
        .member("id", "The request's Idempotency-Key."),
        .member(
            "state", "The progress. Newer nodes may return other values.",
            .examples(["running", "done", "failed", "unknown"])),
    ]
}

extension OperationStatus.Progress: DocumentedType {
    package static let schema: [SchemaNote] = [.member("done", .minimum(0)), .member("total", .minimum(0))]
}
