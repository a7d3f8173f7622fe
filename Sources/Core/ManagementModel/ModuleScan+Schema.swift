// OpenAPI notes for the types in ModuleScan.swift.

extension ModuleScan: DocumentedType {
    package static let schema: [SchemaNote] = ["The slots and tokens of a module, read without login."]
}

extension ModuleScan.Slot: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("profile", "The expected profile of the token: derives, encrypts, copies or keeps.")
    ]
}
