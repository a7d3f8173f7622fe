// OpenAPI notes for the types in GenerateApplicationKey.swift.

import ClusterModel

extension GenerateApplicationKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A secret key or key pair.",
        .member("label", .count(1, ApplicationObjectLimits.nameBytes)),
        .member("partition", .applicationName),
        .member("uses", .minimumCount(1)),
        .member("ckaID", "CKA_ID; defaults to the request ID.", .hexadecimal(bytes: 1, 256)),
        .member("exportable", "Sets CKA_EXTRACTABLE."),
    ]
}
