import ClusterModel

// Answers the questions about certificates, public keys and data objects that come up with every change, without a pass
// over all of them. It is derived from their records and is not stored.

package struct ObjectIndex: Sendable {
    package private(set) var journal: ChangeJournal<UInt64> = ChangeJournal()
    /// The objects that have been moved to another partition.
    package private(set) var moved: Set<UInt64> = []
    private(set) var numbers: [RequestID: UInt64] = [:]
    private(set) var occupancy: [SlotNumber: Int] = [:]

    /// - Parameter row: The encoding of `new`.
    mutating func replace(_ old: ApplicationObject?, with new: ApplicationObject?, row: [UInt8]?) {
        guard let number = (new ?? old)?.number else { return }
        journal.record(number, content: row ?? ByteOrder.bigEndian(number))
        if let old {
            moved.remove(number)
            if numbers[old.requestID] == number { numbers[old.requestID] = nil }
            occupancy[old.partition, default: 0] -= 1
        }
        guard let new else { return }
        if new.owner?.firstPartition != nil { moved.insert(number) }
        numbers[new.requestID] = number
        occupancy[new.partition, default: 0] += 1
    }
}

/// Catalogs with the same objects are equal, whatever the order of their changes.
extension ObjectIndex: Hashable {
    package static func == (left: ObjectIndex, right: ObjectIndex) -> Bool {
        left.moved == right.moved && left.numbers.count == right.numbers.count
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(moved) }
}
