import ClusterModel

// Lets a reader of a large table find the records that have changed, without keeping a copy of the table.

/// The latest changes to one table. It is not stored.
package struct ChangeJournal<Key: Hashable & Sendable>: Sendable {
    private static var length: Int { 1_024 }

    /// Identifies a history of changes. It covers their content, so a catalog from a snapshot has other cursors.
    package private(set) var cursor: FNV1a = FNV1a()
    /// Each with the cursor before it.
    private var changes: [(before: FNV1a, key: Key)] = []

    /// The records that have changed since `earlier`; nil if that is no longer known.
    package func changes(since earlier: FNV1a?) -> Set<Key>? {
        guard earlier != cursor else { return [] }
        return changes.lastIndex { $0.before == earlier }.map { Set(changes[$0...].map(\.key)) }
    }

    mutating func record(_ key: Key, content: [UInt8]) {
        if changes.count == 2 * Self.length { changes.removeFirst(Self.length) }
        changes.append((cursor, key))
        cursor.add(content)
    }
}
