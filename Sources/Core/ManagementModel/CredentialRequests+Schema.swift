// OpenAPI notes for the types in CredentialRequests.swift.

import ClusterModel

extension DefineCredentialType: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A card type.",
        .member("name", "The type's name.", .count(1, CredentialLimits.typeNameBytes)),
        .member(
            "factoryKey", "zero, counting, or the name of a supplier's factory key.", .count(1, 64),
            .examples(["zero", "counting"])),
        .member("replace", "Replace an existing type that has no cards."),
    ]
}

extension SetDiversification: DocumentedType {
    package static let schema: [SchemaNote] = [
        "How keys are derived from a master key.",
        .member("masterKey", "Defaults to future master keys."),
    ]
}

extension ChangeCardKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The algorithm that cards receive at their next update. PIV types can move from triple DES to AES."
    ]
}

extension RegisterCredentials: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Cards of one type.",
        .member("algorithm", "The algorithm of the cards' current keys. Defaults to that of the type."),
        .member(
            "importID",
            "Identifies the import. A removal with an ID affects only cards that this import added.",
            .pattern("^[0-9A-Fa-f]{1,16}$")),
        .member("check", "Validate the request without applying it. All counts are zero."),
        .member("credentials", .count(1, CredentialLimits.batch)),
        .member("status", .items(.values(["Assigned", "Cert enrolled", "Issued", "Initiated", "Retired"]))),
        .member("key", "`active`, `factory`, or the label of a master key."),
        .member(
            "revise",
            """
            Correct registered cards instead: `key` changes the recorded key, and `removal` removes \
            them. Cards with a confirmed key are not changed.
            """),
    ]
}

extension RegisterCredentials.Item: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("serial", .count(1, CredentialLimits.serialBytes)),
        .member("holder", .maximumCount(CredentialLimits.holderCharacters)),
        .member("note", .maximumCount(CredentialLimits.noteCharacters)),
    ]
}

extension ChangeCredential: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Changes to a card's record.",
        .member("add", .items(.values(["Assigned", "Cert enrolled", "Issued", "Retired"]))),
        .member("remove", .items(.values(["Assigned", "Cert enrolled", "Issued"]))),
        .member("holder", .maximumCount(CredentialLimits.holderCharacters)),
        .member("note", "A free-text note.", .maximumCount(CredentialLimits.noteCharacters)),
    ]
}
