// OpenAPI notes for the types in KeyRequests.swift.

import ClusterModel

extension ImportMasterKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A key to import as the XOR of key ceremony components.",
        .member("use", .keyUse),
        .member("supplier", .supplier),
        .member("components", .count(1, CeremonyLimits.components)),
        .member("checkValue", "The expected check value of the combined key.", .hexadecimal(bytes: 3, 8)),
        .member("comment", .comment),
    ]
}

extension ImportMasterKey.Components.Component: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("value", "The component, with the key length of the algorithm.", .hexadecimal(bytes: 16, 32)),
        .member("checkValue", "Its check value.", .hexadecimal(bytes: 3, 8)),
    ]
}

extension DiversifyKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A request to derive a card key.",
        .member("master", .masterKeyLabel),
        .member("input", "The card data, in the format that the method requires."),
        .member("bits", "The key size. Defaults to that of the method.", .minimum(1)),
        .member("parity", .values(["odd"])),
        .member("keyVersion", "Mutually exclusive with parity.", .range(0, 255)),
        .member("reveal", "Return the key value. Requires permission."),
    ]
}

extension DiversifiedKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A card's key.",
        .member("bits", .minimum(0)),
        .member("key", "The key value, if requested."),
    ]
}
