// OpenAPI notes for the types in KeyOperations.swift.

extension SignData: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A signature request.",
        .member("key", "The key's label.", .count(1, ManagementLimits.keyLabelBytes)),
        .member("mechanism", "The PKCS#11 mechanism name."),
        .member("data", "The data in hexadecimal; for RSA_PKCS and ECDSA, the hash."),
        .member("context", "For ML_DSA, the context string in hexadecimal."),
    ]
}

extension MadeSignature: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A signature.",
        .member("signature", "Hexadecimal.", .hexadecimal),
    ]
}

extension VerifySignature: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A signature verification request.",
        .member("key", "The key's label.", .count(1, ManagementLimits.keyLabelBytes)),
        .member("mechanism", "The PKCS#11 mechanism name."),
        .member("data", "The data in hexadecimal; for RSA_PKCS and ECDSA, the hash."),
        .member("context", "For ML_DSA, the context string in hexadecimal."),
        .member("signature", "Hexadecimal."),
    ]
}

extension CheckedSignature: DocumentedType {
    package static let schema: [SchemaNote] = ["The result of a signature verification."]
}

extension RandomBytes: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The number of bytes to generate.",
        .member("bytes", .range(1, most)),
    ]
}

extension MadeRandom: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Random bytes from an HSM.",
        .member("random", "Hexadecimal.", .hexadecimal),
    ]
}
