// OpenAPI notes for the types in CardUpdates.swift.

import ClusterModel

extension CardChallenge: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A card's challenge.",
        .member(
            "manual",
            """
            People relay the challenge and the response, so a rejection can be retried while the \
            card has tries to spare.
            """),
        .member("challenge", "Hexadecimal."),
        .member("triesLeft", .range(CredentialLimits.triesRange)),
    ]
}

extension CardAnswer: DocumentedType {
    package static let schema: [SchemaNote] = ["The response to a card's challenge."]
}

extension CardOutcome: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Whether the card accepted a response.",
        .member("proof", "The card's response to the cluster's challenge."),
        .member("keyTaken", "Whether the card stored the new key, if it was removed before verification."),
    ]
}

extension NewKeyRequest: DocumentedType {
    package static let schema: [SchemaNote] = ["The attempt that the card accepted."]
}

extension NewCardKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A card's new key. In a PIV APDU, set P2 to FE to keep a touch requirement.",
        .member("kcv", "The key's check value."),
    ]
}

extension TryAgain: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The card's retry counter.",
        .member("triesLeft", .range(CredentialLimits.triesRange)),
    ]
}

extension IssueTicket: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The validity period.",
        .member("seconds", .range(1, 2_592_000)),
    ]
}

extension IssuedTicket: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A ticket for one self-service update.",
        .member("ticket", "Shown only once."),
        .member("expiresAt", "A timestamp.", .dateTime),
    ]
}

extension StartCampaign: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The scope of a campaign.",
        .member("type", "Only cards of this type."),
    ]
}

extension CampaignInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .name("Campaign"),
        "A campaign that derives new keys in advance.",
        .member("id", "The request's Idempotency-Key."),
        .member(
            "state", "The progress. Newer nodes may return other values.",
            .examples(["running", "finished", "cancelled"])),
        .member("total", .minimum(0)),
        .member("done", .minimum(0)),
        .member("failed", .minimum(0)),
        .member("startedAt", "A timestamp.", .dateTime),
        .member("changedAt", "A timestamp.", .dateTime),
    ]
}
