// Operations for partitions, application users and the key inventory.

import ClusterModel

extension API {
    static let partitions = OperationGroup(
        "Partitions",
        [
            listPartitions, createPartition, getPartition, changePartition, removePartition, listUsers,
            addUser, hashPassword, importUsers, setUserPassword, changeUser, disableUser, enableUser,
            removeUser, listKeys,
            generateKey, moveKeys, findKey, getKey, destroyKey,
        ])

    package static let listPartitions = ManagementOperation<Void, NoBody, [PartitionInfo]>(
        "listPartitions", .get, "/v1/partitions", .none, for: .inventory, "List the partitions")

    package static let createPartition = ManagementOperation<Void, CreatePartition, PartitionInfo>(
        "createPartition", .post, "/v1/partitions", .none, for: .administrator, "Create a partition",
        status: 201, errors: [.partitionExists, .upgradePending], examples: [#"{"name": "web", "quota": 50}"#]
    )

    package static let getPartition = ManagementOperation<String, NoBody, PartitionInfo>(
        "getPartition", .get, "/v1/partitions/{name}", .partition, for: .inventory, "Show a partition",
        errors: [.partitionUnknown])

    package static let changePartition = ManagementOperation<String, ChangePartition, PartitionInfo>(
        "changePartition", .post, "/v1/partitions/{name}/change", .partition, for: .administrator,
        "Change a partition's settings", errors: [.partitionUnknown], examples: [#"{"quota": 100}"#])

    package static let removePartition = ManagementOperation<String, NoBody, RemovedName>(
        "removePartition", .post, "/v1/partitions/{name}/remove", .partition, for: .administrator,
        "Delete an empty partition", errors: [.partitionUnknown, .partitionNotEmpty])

    package static let listUsers = ManagementOperation<Void, NoBody, [ApplicationUserInfo]>(
        "listUsers", .get, "/v1/users", .none, for: .reading(.administrator), "List the application users")

    package static let addUser = ManagementOperation<Void, AddApplicationUser, ApplicationUserInfo>(
        "addUser", .post, "/v1/users", .none, for: .administrator, "Add an application user", status: 201,
        errors: [.partitionUnknown, .userExists],
        examples: [
            """
            {"name": "nginx", "partition": "web", "role": "use-only", "passwordHash": \
            "$6$example$B35Di9lUfHr/1LEPlFaB5da.Ijoby47bD3HUM6y7NFngOH8XSkGQEfyqw.9HJDA14FPA0uQuizT8JjS/EQxfg/"}
            """
        ])

    package static let hashPassword = ManagementOperation<Void, ApplicationPassword, HashedPassword>(
        "hashPassword", .post, "/v1/password-hashes", .none, for: .administrator,
        "Compute the hash of an application user's password",
        examples: [#"{"password": "an example, not a secret"}"#])

    package static let importUsers = ManagementOperation<Void, NoBody, [ApplicationUserInfo]>(
        "importUsers", .post, "/v1/users/import", .none, for: .administrator,
        "Import the users in the responding node's node.yaml")

    package static let setUserPassword = ManagementOperation<String, SetUserPassword, ApplicationUserInfo>(
        "setUserPassword", .post, "/v1/users/{name}/password", .user, for: .administrator,
        "Change a user's password", errors: [.userUnknown],
        examples: [
            """
            {"passwordHash": \
            "$6$example$B35Di9lUfHr/1LEPlFaB5da.Ijoby47bD3HUM6y7NFngOH8XSkGQEfyqw.9HJDA14FPA0uQuizT8JjS/EQxfg/", \
            "overlapSeconds": 86400}
            """
        ])

    package static let changeUser = ManagementOperation<String, ChangeApplicationUser, ApplicationUserInfo>(
        "changeUser", .post, "/v1/users/{name}/change", .user, for: .administrator,
        "Change a user's role, partition or certificate", errors: [.userUnknown, .partitionUnknown],
        examples: [#"{"certificate": "web-1"}"#])

    package static let disableUser = ManagementOperation<String, NoBody, ApplicationUserInfo>(
        "disableUser", .post, "/v1/users/{name}/disable", .user, for: .administrator,
        "End a user's sessions and reject its logins", errors: [.userUnknown])

    package static let enableUser = ManagementOperation<String, NoBody, ApplicationUserInfo>(
        "enableUser", .post, "/v1/users/{name}/enable", .user, for: .administrator,
        "Let a disabled user log in again", errors: [.userUnknown])

    package static let removeUser = ManagementOperation<String, NoBody, RemovedName>(
        "removeUser", .post, "/v1/users/{name}/remove", .user, for: .administrator,
        "Remove a user and end its sessions", errors: [.userUnknown])

    package static let listKeys = ManagementOperation<KeyListQuery, NoBody, KeyListPage>(
        "listKeys", .get, "/v1/keys", .keyQuery, for: .inventory, "List the keys in all partitions",
        errors: [.partitionUnknown])

    package static let generateKey = ManagementOperation<Void, GenerateApplicationKey, InventoryItem>(
        "generateKey", .post, "/v1/keys", .none, for: .custodian, "Generate a key for applications",
        status: 201, errors: [.partitionUnknown, .quotaExceeded, .labelTaken, .keyState],
        examples: [#"{"label": "tls", "type": "p256", "partition": "web", "uses": ["sign"]}"#])

    package static let moveKeys = ManagementOperation<Void, MoveKeys, [InventoryItem]>(
        "moveKeys", .post, "/v1/keys/move", .none, for: .administrator, "Move objects to another partition",
        errors: [.partitionUnknown, .keyUnknown, .quotaExceeded, .labelTaken],
        examples: [#"{"ids": [4294967298], "to": "web"}"#])

    package static let findKey = ManagementOperation<KeySelector, NoBody, InventoryItem>(
        "findKey", .get, "/v1/key-lookup", .keyName, for: .inventory,
        "Find a key or other object by its label or number",
        errors: [.keyUnknown, .keyAmbiguous, .partitionUnknown])

    package static let getKey = ManagementOperation<UInt64, NoBody, InventoryItem>(
        "getKey", .get, "/v1/keys/{id}", .keyID, for: .inventory, "Show a key or other object",
        errors: [.keyUnknown])

    package static let destroyKey = ManagementOperation<UInt64, NoBody, DestroyedObject>(
        "destroyKey", .post, "/v1/keys/{id}/destroy", .keyID, for: .custodian,
        "Destroy an application key or other object", errors: [.keyUnknown])
}
