import ClusterModel

// The resources under /v1/partitions, /v1/users and /v1/keys. Times are in the format of RFC 3339.

/// A partition with its settings and contents.
package struct PartitionInfo: Hashable, Sendable, Codable {
    package var name: String
    package var slot: SlotNumber
    package var tokenLabel: String
    package var serialNumber: String
    package var quota: Int?
    package var keys: Int = 0
    /// Certificates, public keys and data objects.
    package var objects: Int = 0
    package var masterKeys: Int = 0
    package var users: [String] = []
    package var allowExport: Bool = false
    package var singleReplica: Bool = false
    /// Applications can read the names of its private objects without a login.
    package var publicDirectory: Bool = false
    /// Nil in the response of an older node.
    package var publicObjects: Bool?
    package var warning: String?

    package init(name: String, slot: SlotNumber, tokenLabel: String, serialNumber: String) {
        self.name = name
        self.slot = slot
        self.tokenLabel = tokenLabel
        self.serialNumber = serialNumber
    }
}

/// An application user, without its password hashes.
package struct ApplicationUserInfo: Hashable, Sendable, Codable {
    package var name: String
    package var partition: String
    package var role: ApplicationUser.Role
    /// `enabled`, `disabled`, or `removed` for a removed user that node.yaml still defines.
    package var state: String
    /// `catalog` or `node.yaml`.
    package var source: String
    package var certificate: String?
    package var localAccount: String?
    package var oldPasswordExpiresAt: String?

    package init(name: String, partition: String, role: ApplicationUser.Role, state: String, source: String) {
        self.name = name
        self.partition = partition
        self.role = role
        self.state = state
        self.source = source
    }
}

/// A key, key pair, certificate or data object.
package struct InventoryItem: Hashable, Sendable, Codable {
    package var id: UInt64
    package var partition: String
    package var label: String
    /// `master-key`, `secret-key`, `private-key`, `public-key`, `certificate` or `data`.
    package var kind: String
    package var createdAt: String
    /// Such as `aes256`, `rsa2048` or `p256`.
    package var type: String?
    /// CKA_ID in hexadecimal.
    package var ckaID: String?
    package var uses: [String] = []
    package var creator: String?
    /// The lifecycle state of a key, such as `active` or `suspended`.
    package var state: String?
    package var exportable: Bool = false
    package var singleReplica: Bool = false
    package var replicas: [ReplicaStatus] = []
    /// SubjectPublicKeyInfo in PEM.
    package var publicKey: String?
    package var lastUsedAt: String?
    package var useCounts: [UserUseCount] = []
    /// Only on request.
    package var lifecycle: KeyLifecycleInfo?

    package init(id: UInt64, partition: String, label: String, kind: String, createdAt: String) {
        self.id = id
        self.partition = partition
        self.label = label
        self.kind = kind
        self.createdAt = createdAt
    }
}

/// The approximate number of operations of one user with one key.
package struct UserUseCount: Hashable, Sendable, Codable {
    package var user: String
    package var count: UInt64
    package var lastUsedAt: String

    package init(user: String, count: UInt64, lastUsedAt: String) {
        self.user = user
        self.count = count
        self.lastUsedAt = lastUsedAt
    }
}

/// Items in the order of their IDs.
package struct KeyListPage: Hashable, Sendable, Codable {
    package var keys: [InventoryItem]
    /// The value of `after` for the next page.
    package var next: UInt64?

    package init(keys: [InventoryItem]) {
        self.keys = keys
    }
}

/// Names one key or other object.
package struct KeySelector: Hashable, Sendable {
    /// A label, a number or an operation ID.
    package var key: String
    package var partition: String?

    package init(_ key: String, in partition: String? = nil) {
        self.key = key
        self.partition = partition
    }
}

/// Selects items of the inventory.
package struct KeyListQuery: Hashable, Sendable {
    /// Includes certificates, public keys and data objects.
    package var includesAll: Bool
    /// Includes every key that has a lifecycle state.
    package var includesLifecycle = false
    package var search: String?
    package var partition: String?
    package var label: String?
    package var ids: Set<UInt64>?
    package var after: UInt64?
    package var limit: Int = 1_000

    package init(includesAll: Bool) {
        self.includesAll = includesAll
    }
}

/// The partition or user that was removed.
package struct RemovedName: Hashable, Sendable, Codable {
    package var removed: String

    package init(removed: String) { self.removed = removed }
}

/// The object that was destroyed.
package struct DestroyedObject: Hashable, Sendable, Codable {
    package var destroyed: UInt64

    package init(destroyed: UInt64) { self.destroyed = destroyed }
}
