// OpenAPI notes for the types in CardIdentification.swift.

extension CardAlgorithm: DocumentedType {
    package static let schema: [SchemaNote] = [
        "What a PIV card reports. Send it before starting an update.",
        .member("key", "The algorithm of the current key."),
        .member("supportsAES", "If false, the card receives triple DES keys."),
    ]
}

extension SetReaderSerials: DocumentedType {
    package static let schema: [SchemaNote] = [
        "How records hold the number that a PIV card reports. Derived keys do not change.",
        .member("serials", .values(["hex", "decimal"])),
    ]
}

extension TicketCard: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The card that a ticket was issued for.",
        .member("numberFormat", "`hex` or `decimal`, if declared.", .extensible),
    ]
}
