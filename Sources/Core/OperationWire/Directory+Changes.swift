import ClusterModel

// The changes from one directory to a later one: both epochs, the digests of the object lists that have changed, the
// header if anything else in it has changed, and the objects that were added, changed or removed.

extension Directory: Versioned {
    private static let changesMagic: [UInt8] = Array("HSMCDCH1".utf8)

    /// Whether the bytes are changes, and not a whole directory.
    package static func areChanges(_ bytes: [UInt8]) -> Bool { bytes.starts(with: changesMagic) }

    /// Everything but the epoch, the objects and the digests of the object lists.
    package var header: Directory {
        var header: Directory = self
        (header.epoch, header.keys, header.partitionObjects) = (0, [], [])
        for position in slots.indices { header.slots[position].digest = 0 }
        return header
    }

    /// Nil if the endpoints differ, because replicas refer to their positions.
    package func changes(since old: Directory) -> [UInt8]? {
        guard hasEndpoints(of: old) else { return nil }
        var writer: ByteWriter = ByteWriter(capacity: 512)
        writer.append(Self.changesMagic)
        writer.write(old.epoch)
        writer.write(epoch)
        let header: Directory = header
        let hasNewHeader: Bool = header != old.header
        guard let encodedHeader = hasNewHeader ? try? header.encode() : [] else { return nil }
        writer.write(encodedHeader)
        let changed: [Int] = slots.indices.filter { hasNewHeader || slots[$0] != old.slots[$0] }
        writer.write(UInt32(changed.count))
        for position in changed {
            writer.write(UInt32(position))
            writer.write(slots[position].digest)
        }
        for (table, former) in [(keys, old.keys), (partitionObjects, old.partitionObjects)] {
            let numbers: [UInt64] = table.numbers(changedSince: former)
            writer.write(UInt32(numbers.count))
            for number in numbers {
                let key: Key? = table[number: number]
                guard let entry = key == nil ? [] : try? key?.encoded(endpointCount: endpoints.count) else {
                    return nil
                }
                writer.write(number)
                writer.write(key?.partition ?? Partition.defaultSlot)
                writer.write(entry)
            }
        }
        return writer.bytes
    }

    package mutating func apply(changes: [UInt8]) throws(WireError) {
        let old: Directory = self
        self = try decodeBytes(changes) { raw throws(WireError) in
            var reader: ByteReader = ByteReader(raw)
            return try old.applying(&reader)
        }
    }

    private func applying(_ reader: inout ByteReader) throws(WireError) -> Directory {
        try reader.expect(Self.changesMagic)
        guard try reader.uint64() == epoch else { throw .wrongFormat }
        let newEpoch: UInt64 = try reader.uint64()
        let header: [UInt8] = try reader.bytes(limit: DirectoryLimits.fileBytes)
        var new: Directory = header.isEmpty ? self : try Directory(decoding: header)
        guard new.hasEndpoints(of: self) else { throw .wrongFormat }
        new.epoch = newEpoch
        for _ in 0..<(try reader.count(limit: new.slots.count, elementBytes: 12)) {
            let position: Int = Int(try reader.uint32())
            guard position < new.slots.count else { throw .tooLarge }
            new.slots[position].digest = try reader.uint64()
        }
        new.keys = try applying(&reader, to: keys, hasPartitions: false)
        new.partitionObjects = try applying(&reader, to: partitionObjects, hasPartitions: true)
        try reader.end()
        guard new.keys.count + new.partitionObjects.count <= DirectoryLimits.keys else { throw .tooLarge }
        return new
    }

    /// - Parameter hasPartitions: Whether a snapshot has the partitions of these objects.
    private func applying(_ reader: inout ByteReader, to old: KeyTable, hasPartitions: Bool) throws(WireError)
        -> KeyTable
    {
        var table: KeyTable = old
        for _ in 0..<(try reader.count(limit: 2 * DirectoryLimits.keys, elementBytes: 16)) {
            let number: UInt64 = try reader.uint64()
            let partition: SlotNumber = try reader.uint32()
            let entry: [UInt8] = try reader.bytes(limit: DirectoryLimits.fileBytes)
            var key: Key? = entry.isEmpty ? nil : try Key(decoding: entry, endpointCount: endpoints.count)
            guard key?.number ?? number == number else { throw .wrongFormat }
            if hasPartitions { key?.partition = partition }
            table.set(key, at: number)
        }
        return table
    }

    private func hasEndpoints(of other: Directory) -> Bool {
        endpoints.elementsEqual(other.endpoints) { $0.name == $1.name }
    }
}

/// A partition's objects, as the node publishes them for its token hosts.
package struct PublishedObjectList: Hashable, Sendable {
    package var header: ObjectListHeader
    /// Has only the names of endpoints, and the objects.
    package var content: Directory

    package init(header: ObjectListHeader, content: Directory) {
        self.header = header
        self.content = content
    }
}

extension PublishedObjectList: Versioned {
    package init(from reader: inout ByteReader) throws(WireError) {
        header = ObjectListHeader(digest: try reader.uint64(), applied: try reader.uint64())
        content = try Directory(from: &reader)
    }

    package func encode() throws(WireError) -> [UInt8] { try header.encoded + content.encode() }

    package func changes(since old: PublishedObjectList) -> [UInt8]? {
        content.changes(since: old.content).map { header.encoded + $0 }
    }

    package mutating func apply(changes: [UInt8]) throws(WireError) {
        let new: ObjectListHeader = try ObjectListHeader(of: changes)
        try content.apply(changes: Array(changes.dropFirst(ObjectListHeader.bytes)))
        header = new
    }
}
