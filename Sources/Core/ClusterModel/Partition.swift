// A partition is a PKCS#11 slot with its own users and objects. Partitions exist only in the cluster: their keys share
// the HSMs' tokens, and the token hosts keep them apart.

/// The PKCS#11 slot ID of a partition. Slot IDs are never reused.
package typealias SlotNumber = UInt32

package struct Partition: Hashable, Sendable, Codable {
    package var slot: SlotNumber
    package var name: String
    /// Nil for the default partition, whose label is the cluster name.
    package var tokenLabel: String?
    /// The most secret keys and key pairs; nil for no limit. Master keys do not count.
    package var quota: Int?
    /// Keys that are created with CKA_EXTRACTABLE may be wrapped.
    package var allowsExport = false
    /// A key that cannot be replicated is generated on one HSM instead of being rejected.
    package var allowsSingleReplica = false
    /// Its objects without CKA_PRIVATE can be read without a login. Nil counts as false, except in the default
    /// partition.
    package var hasPublicObjects: Bool?

    package init(slot: SlotNumber, name: String) {
        self.slot = slot
        self.name = name
    }

    package var listsPublicObjects: Bool { slot == Self.defaultSlot || hasPublicObjects == true }

    package static let defaultSlot: SlotNumber = 1
    package static let defaultName = "default"
    /// What an operator gives as the highest master key label of a partition that never had one.
    package static let noMasterKeyLabel = "none"
    /// Holds recovered keys whose partition is unknown. It has no users.
    package static let unassignedSlot: SlotNumber = 0
}

package enum PartitionLimits {
    package static let partitions = 256
    package static let lastSlot: SlotNumber = 65_535
    /// The size of the label in CK_TOKEN_INFO. It also limits names, which are the default labels.
    package static let labelBytes = 32
    package static let defaultQuota = 1_000
    package static let users = 1_024
    package static let overlapSeconds: Int64 = 90 * 86_400
    package static let movedObjects = 1_000
}

/// The partition of a key or object, and who created it.
package struct ObjectOwner: Hashable, Sendable, Codable {
    package var partition: SlotNumber
    /// The actor as the audit log names it.
    package var creator: String?
    /// Where a moved object was created. The encryption of private data stays bound to that partition.
    package var firstPartition: SlotNumber?
    /// The master key labels that a key had before it was renamed or moved.
    package var formerLabels: [PartitionLabel]?

    package init(partition: SlotNumber, creator: String? = nil) {
        self.partition = partition
        self.creator = creator
    }
}

/// A master key label within one partition.
package struct PartitionLabel: Hashable, Sendable, Codable {
    package var partition: SlotNumber
    package var label: String

    package init(partition: SlotNumber, label: String) {
        self.partition = partition
        self.label = label
    }
}

extension ApplicationObject {
    package var partition: SlotNumber { owner?.partition ?? Partition.defaultSlot }
}
