// OpenAPI notes for the types in SiteStatus.swift.

extension SiteStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A site as seen by the responding node.",
        .member("declaredDown", "New keys need no replica there."),
        .member("inService", "Those of its endpoints that are in service."),
    ]
}
