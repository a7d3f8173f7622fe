// OpenAPI notes for the types in KeyStatus.swift.

extension KeyStoreStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A key store.",
        .member(
            "use", "The default permitted uses of its keys.",
            .items(.examples(["derive", "encrypt", "sign"]))),
        .member("active", "Whether new master keys are created in it."),
        .member("minimumReplicas", .minimum(0)),
        .member("masterKeys", .minimum(0)),
        .member(
            "state", "The progress. Newer nodes may return other values.",
            .examples(["active", "inactive", "being filled", "incomplete"])),
        .member("replaced", "The store that was active before."),
        .member("missingCount", .minimum(0)),
        .member("requestID", "The Idempotency-Key of the request that created it."),
        .member(
            "passphraseChange",
            "A pending passphrase change. The keys are re-encrypted when all nodes have the new passphrase."),
        .member(
            "passphraseChangedBy", "The Idempotency-Key of the request that last changed the passphrase."),
    ]
}

extension PassphraseChange: DocumentedType {
    package static let schema: [SchemaNote] = [
        .inline,
        .member("confirmedBy", "The nodes that have the new passphrase."),
        .member("waitingFor", "The voters that have not confirmed the new passphrase."),
    ]
}

extension MissingKeyStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        .name("MissingKey"), "A key that is missing from a key store.",
    ]
}

extension MasterKeyStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A master key.",
        .member("notes", "What the HSMs' policies mean for this key."),
        .member("use", "The permitted uses.", .items(.examples(["derive", "encrypt", "sign"]))),
        .member("label", "Its label on the tokens.", .examples(["CMS MK 4099"])),
        .member("algorithm", .examples(["AES256"])),
        .member("active", "Whether it is the active key."),
        .member(
            "state", "The progress. Newer nodes may return other values.",
            .examples(["pending", "active", "suspended", "deactivated", "compromised", "destroyed", "failed"])
        ),
        .member("createdAt", "When its label was allocated.", .dateTime),
        .member("kcv", "The check value: ECB of a zero block, 3 bytes."),
        .member(
            "source", "The origin. Newer nodes may return other values.",
            .examples(["generated", "imported"])),
        .member(
            "origin", "The endpoint on which it was generated, or `software store`.",
            .pattern("^([a-z0-9-]{1,32}|software store)$")),
        .member("sealed", "Whether it is stored in the software key store."),
        .member("credentials", "Cards with a key derived from it.", .minimum(0)),
        .member("factoryKey", "Whether it is a supplier's factory key."),
        .member("requestID", "The request's Idempotency-Key."),
    ]
}

extension ReplicaStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        "One copy of a master key.",
        .member("addedUse", "Uses that the object has on this HSM in addition to those of the key."),
        .member("source", "Further replicas can be copied from this one."),
        .member("verified", "Whether its check value and a test derivation match."),
        .member("verifiedAt", "A timestamp.", .dateTime),
    ]
}
