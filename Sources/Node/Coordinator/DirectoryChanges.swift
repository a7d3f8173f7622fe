import ClusterModel
import KeyCatalog
import OperationWire

// Finds the directory entries that have changed, so that the cost of publishing a key does not include building the
// entries of all others. No reference to the catalog's tables is kept, because the next change would copy them.

/// A change of the directory's entries.
struct DirectoryChanges: Sendable {
    /// Whether `entries` replaces all earlier ones.
    var isComplete = false
    /// By number; nil removes an entry.
    var entries: [UInt64: Directory.Key?] = [:]
    /// The records behind the changed entries. A complete change omits the active application keys.
    var keys: [ManagedKey] = []
}

struct DirectoryTracker {
    private var cursors: (keys: FNV1a, objects: FNV1a)?
    private var endpoints: [String] = []
    private var positions: [EndpointName: UInt32] = [:]
    private var partitions: PartitionRegistry?
    /// The HSMs with the cluster's key wrap padding. Empty unless another HSM pads differently.
    private var usualPadding: [EndpointName: EndpointProfile] = [:]
    /// The key that each entry belongs to. A failed key can have the number of another.
    private var owners: [UInt64: OperationID] = [:]

    /// The changes since the last call.
    /// - Parameter names: The directory's endpoints, to whose positions the entries refer.
    mutating func changes(in catalog: Catalog, endpoints names: [String], padding: KeyWrapPaddingSplit)
        -> DirectoryChanges
    {
        // Replicas on a new endpoint are left out until it serves, so that filling it does not rewrite the files.
        let all = Dictionary(uniqueKeysWithValues: names.enumerated().map { (EndpointName($1), UInt32($0)) })
        let positions = all.filter { catalog.endpoints[$0.key]?.wasInService != false }
        let usual: [EndpointName] = padding.others.isEmpty ? [] : padding.serving
        let profiles: [EndpointName: EndpointProfile] = Dictionary(
            uniqueKeysWithValues: usual.map { ($0, catalog.profile(of: $0)) })
        let changedObjects: Set<UInt64>? = catalog.objectIndex.journal.changes(since: cursors?.objects)
        let changed =
            names == endpoints && positions == self.positions && partitions == catalog.partitions
                && profiles == usualPadding && changedObjects != nil
            ? catalog.keyIndex.journal.changes(since: cursors?.keys) : nil
        if changed == nil { self = DirectoryTracker() }
        var changes = DirectoryChanges(isComplete: changed == nil)
        for key in changed.map(catalog.keysInOrder(among:)) ?? catalog.keysInOrder {
            if changed != nil || key.application == nil || key.keyState != .active {
                changes.keys.append(key)
            }
            for number in [key.handle, key.publicNumber] where owners[number] == key.operation {
                owners[number] = nil
                changes.entries[number] = .some(nil)
            }
            // Providers hide a key that has no replica at all.
            let isServed = key.verifiedEndpoints.contains { positions[$0] != nil }
            for var entry in DirectoryPublisher.entries(
                of: key, catalog.partitions, isServed ? positions : all)
            {
                if key.isDamaged, entry.objectClass != CKO.PUBLIC_KEY { entry.flags.insert(.damaged) }
                if !usual.isEmpty, entry.objectClass == CKO.SECRET_KEY, catalog.isOutOfReach(key, of: usual) {
                    entry.flags.insert(.otherPadding)
                }
                owners[entry.number] = key.operation
                changes.entries[entry.number] = entry
            }
        }
        for number in (changes.isComplete ? nil : changedObjects) ?? Set(catalog.objects.keys) {
            changes.entries[number] = .some(catalog.objects[number].map(DirectoryPublisher.object))
        }
        cursors = (catalog.keyIndex.journal.cursor, catalog.objectIndex.journal.cursor)
        (self.positions, partitions) = (positions, catalog.partitions)
        (endpoints, usualPadding) = (names, profiles)
        return changes
    }
}
