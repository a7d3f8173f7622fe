// OpenAPI notes for the types in RecoveryRequests.swift.

extension AddRecoveryKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("modulus", "The RSA modulus in hexadecimal. The exponent is 65537.")
    ]
}

extension RecoverKeys: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("fromCluster", "Also accepts keys from HSMs that the cluster with this name has managed."),
        .member("check", "Only lists the quarantined keys."),
    ]
}

extension ReserveLabels: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member(
            "highestLabel",
            "The highest label that was ever given to a master key. A partition can have `none`."),
        .member("partition", "The partition of the labels, if not the default one."),
    ]
}

extension RestoreKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("record", "The member `record` of the key in the backup."),
        .member("copies", "The key, wrapped for the transport key of each endpoint."),
        .member(
            "restoreUses", "If the key still exists, also return the uses that it has lost since the backup."),
    ]
}

extension ChangeKeyState: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("key", "A label or a key number."),
        .member("partition", "The key's partition. Required for a label that several partitions have used."),
        .member("masterKeyOnly", "Rejects the request unless `key` names a master key or a factory key."),
        .member(
            "force",
            """
            Allows a transition that SP 800-57 does not, to correct a mistake. Also allows \
            destroying a master key that cards may have received before a restore, and undeleting a \
            key whose label and CKA_ID are in use.
            """),
    ]
}
