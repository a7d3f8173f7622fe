import ClusterModel

// Partitions and application users are few and change rarely, so they share one row.

package struct PartitionRegistry: Hashable, Sendable, Codable {
    /// In the order of their slots, starting with the default partition.
    package internal(set) var all = [Partition(slot: Partition.defaultSlot, name: Partition.defaultName)]
    package internal(set) var lastSlot = Partition.defaultSlot
    package internal(set) var users: [String: ApplicationUser] = [:]
    /// Remembered so that an entry in some node's node.yaml does not bring a user back.
    package internal(set) var removedUsers: [String] = []
    /// Whether the shared directory lists the default partition's private objects; nil to decide automatically.
    package internal(set) var publicDirectory: Bool?
    /// A provider that can only read the shared directory has logged in.
    package internal(set) var hasOlderProvider = false
    /// Counts changes. It is zero until the log has an entry that only nodes with partitions can apply.
    package internal(set) var revision: UInt64 = 0
    /// The latest requests, oldest first, so that a repeated one is not applied twice.
    var requests: [AppliedRequest] = []

    struct AppliedRequest: Hashable, Sendable, Codable {
        var id: RequestID
        var digest: UInt64
    }

    package subscript(slot: SlotNumber) -> Partition? { all.first { $0.slot == slot } }

    package func named(_ name: String) -> Partition? { all.first { $0.name == name } }

    package func name(of slot: SlotNumber) -> String { self[slot]?.name ?? "(unassigned)" }

    /// Never becomes false again: removing the last user must not admit everybody.
    package var requiresLogin: Bool {
        !users.isEmpty || !removedUsers.isEmpty || lastSlot > Partition.defaultSlot
    }

    package var hidesDefaultPartition: Bool { !(publicDirectory ?? (all.count == 1 || hasOlderProvider)) }
}

/// How often one user has used one key. Counts that a process had not reported when it stopped are lost.
package struct KeyUseCount: Hashable, Sendable, Codable {
    package var key: OperationID
    package var user: String
    package var count: UInt64
    /// Seconds since 1970.
    package var lastUsedAt: Int64

    package init(key: OperationID, user: String, count: UInt64, lastUsedAt: Int64) {
        self.key = key
        self.user = user
        self.count = count
        self.lastUsedAt = lastUsedAt
    }
}

extension ManagedKey {
    package var partition: SlotNumber { owner?.partition ?? Partition.defaultSlot }
    package var isSingleReplica: Bool { application?.isSingleReplica == true }

    /// Whether applications may wrap it now.
    package func isExportable(in registry: PartitionRegistry) -> Bool {
        application?.isExportable == true && keyState == .active && registry[partition]?.allowsExport == true
    }
}
