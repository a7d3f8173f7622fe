// OpenAPI notes for the types in CredentialInfo.swift.

extension CredentialTypeInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .name("CredentialType"),
        "A card type.",
        .member("readerSerials", "The declared format of PIV card numbers: `hex` or `decimal`."),
    ]
}

extension CredentialTypeInfo.RecordedMethod: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("credentials", .minimum(0)),
        .member("key", "The algorithm of these keys, if it differs from the type's."),
    ]
}

extension RegistrationResult: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The result of a registration.",
        .member("added", .minimum(0)),
        .member("present", .minimum(0)),
        .member("differing", .minimum(0)),
        .member("otherKeys", "The number of `differing` cards that have a different key.", .minimum(0)),
        .member("revised", "The number of corrected or removed cards.", .minimum(0)),
        .member(
            "proven", "The number of cards kept because they are retired or their key is confirmed.",
            .minimum(0)),
    ]
}

extension CredentialInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .name("Credential"),
        "A card.",
        .member("importID", "The import that registered the card, unless the record was edited since."),
        .member("keyConfirmed", "Whether an authentication has confirmed the recorded key."),
        .member("openAnswers", .minimum(0)),
        .member("registeredAt", "A timestamp.", .dateTime),
        .member("changedAt", "A timestamp.", .dateTime),
        .member("key", "The algorithm of its administration key."),
    ]
}

extension CredentialListPage: DocumentedType {
    package static let schema: [SchemaNote] = [
        .name("CredentialPage"),
        "A page of cards.",
        .member("inUse", .minimum(0)),
        .member("updateNeeded", .minimum(0)),
        .member("next", "The value of `after` for the next page; absent on the last page."),
    ]
}

extension CardEvent: DocumentedType {
    package static let schema: [SchemaNote] = [
        "An event in a card's history.",
        .member("at", "A timestamp.", .dateTime),
        .member("actor", "The actor: an account, `ticket` or `cluster`."),
    ]
}
