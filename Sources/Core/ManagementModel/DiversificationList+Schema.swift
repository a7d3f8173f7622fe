// OpenAPI notes for the types in DiversificationList.swift.

extension DiversifiedItem: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The outcome of one batch item. Exactly one of the two fields is present.",
        .member("result", .optional),
    ]
}
