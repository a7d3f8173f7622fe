// OpenAPI notes for the types in Condition.swift.

extension Condition: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A problem with its cause, its consequences and its remedy.",
        .member("code", "Newer nodes may return other values.", .examples(Code.allCases.map(\.rawValue))),
        .member(
            "severity", "The highest of it and its consequences.",
            .examples(["critical", "warning", "notice", "info"])),
        .member("reportedBy", "The peer that has observed it, if the responding node cannot."),
    ]
}

extension Consequence: DocumentedType {
    package static let schema: [SchemaNote] = ["A condition that follows from another."]
}

extension AffectedItem: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Something that a condition affects.",
        .member(
            "kind", "Newer nodes may return other values.",
            .examples(["node", "endpoint", "site", "credential", "key"])),
    ]
}

extension AvailabilityAnswer: DocumentedType {
    package static let schema: [SchemaNote] = ["A short answer, and a sentence that explains it."]
}

extension ClusterAvailability: DocumentedType {
    package static let schema: [SchemaNote] = [
        "What applications can do now.",
        .member("useKeys", "Whether keys can be used: yes, partly, no or unknown."),
        .member("createKeys", "Whether keys can be created: yes, partly, no or unknown."),
        .member(
            "nextFailure", "What one more failure would stop: nothing, key creation, key use or unknown."),
    ]
}
