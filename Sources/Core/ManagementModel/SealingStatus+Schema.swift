// OpenAPI notes for the types in SealingStatus.swift.

extension ChangeSealing: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("enabled", "Keys that are sealed stay sealed if it is false.")
    ]
}

extension SealingStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("state", "`off`, `waiting` (until every HSM is ready) or `active`."),
        .member("destinations", "The keys that every HSM's security officer must mark as trusted."),
        .member("keys", "The master keys of all partitions."),
    ]
}

extension EndpointSealingInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("enforces", "Whether the HSM enforces the attributes. Absent until it has been tested."),
        .member("fingerprint", "Identifies its sealed transport key."),
        .member("missingTrust", "The names of the destinations that it does not trust."),
        .member("unexpectedTrust", "The other keys that it trusts."),
    ]
}

extension SealingDestination: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("name", "The name of an endpoint or of a recovery key."),
        .member("modulus", "The RSA modulus in hexadecimal. The exponent is 65537."),
    ]
}

extension KeySealingInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("sealedAtCreation", "False for a key that was converted or restored."),
        .member("problem", "Why a key that should be sealed is not."),
    ]
}
