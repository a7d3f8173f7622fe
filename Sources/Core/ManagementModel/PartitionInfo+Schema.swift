// OpenAPI notes for the types in PartitionInfo.swift.

extension PartitionInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .name("Partition"),
        "A PKCS#11 slot with its own users and objects.",
        .member("quota", .quota),
        .member("objects", "Certificates, public keys and data objects."),
        .member("allowExport", "Keys that are created with CKA_EXTRACTABLE may be wrapped."),
        .member("singleReplica", "Keys that cannot be replicated are kept on one HSM."),
        .member("publicObjects", "Applications can read objects that are not private without a login."),
        .member("publicDirectory", "Applications can read the default partition's key list without a login."),
    ]
}

extension ApplicationUserInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .name("ApplicationUser"),
        "A user that PKCS#11 applications log in as.",
        .member("state", "enabled, disabled, or removed for a removed user that node.yaml still defines."),
        .member("source", "catalog or node.yaml."),
        .member("certificate", "The name of the required client certificate."),
        .member("localAccount", "The name or user ID of the required account on the nodes' machines."),
        .member("oldPasswordExpiresAt", .dateTime),
    ]
}

extension InventoryItem: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A key, key pair, certificate or data object.",
        .member("id", .format("int64")),
        .member("kind", "master-key, secret-key, private-key, public-key, certificate or data."),
        .member("createdAt", .dateTime),
        .member("type", "Such as aes256, rsa2048 or p256."),
        .member("ckaID", "CKA_ID in hexadecimal."),
        .member("state", "The lifecycle state of a key."),
        .member("exportable", "Applications may wrap it."),
        .member("singleReplica", "It exists on one HSM only."),
        .member("publicKey", "SubjectPublicKeyInfo in PEM."),
        .member("lastUsedAt", .dateTime),
    ]
}

extension UserUseCount: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The approximate number of operations of one user.",
        .member("count", .format("int64")),
        .member("lastUsedAt", .dateTime),
    ]
}

extension KeyListPage: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Items in the order of their IDs.",
        .member("next", .format("int64")),
    ]
}

extension RemovedName: DocumentedType {
    package static let schema: [SchemaNote] = ["The partition or user that was removed."]
}

extension DestroyedObject: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The object that was destroyed.",
        .member("destroyed", .format("int64")),
    ]
}
