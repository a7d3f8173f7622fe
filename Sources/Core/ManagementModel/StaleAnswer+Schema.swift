// OpenAPI notes for the types in StaleAnswer.swift.

extension StaleAnswer: DocumentedType {
    package static var schema: [SchemaNote] { [.inline, "With `consistency=stale`."] }
}
