import ClusterModel

// The recent changes to a partition's object list, which spare a provider from reading the whole list again. Changes
// are selected by log index, so they apply to a list from any node. A checksum shows whether the result is right.

/// The latest change to each object that has changed after `baseIndex`.
package struct ObjectListChanges: Hashable, Sendable {
    private struct Change: Hashable, Sendable {
        /// The log index of the first list on this node that had it; `.max` until that list is written.
        var index: UInt64
        var number: UInt64
        var isPrivate: Bool
        /// Empty if the object has left the list.
        var entry: [UInt8]

        var byteCount: Int { Self.fixedBytes + entry.count }

        static let fixedBytes: Int = 21
    }

    /// Older changes are dropped, so that the rest fits one page.
    private static let byteLimit: Int = ObjectListHeader.pageBytes / 2
    private static let magic: [UInt8] = Array("HSMCCHG1".utf8)
    private static let pageFlag: UInt32 = 1 << 31

    /// The header of the list with all changes.
    package private(set) var header: ObjectListHeader = ObjectListHeader(digest: 0, applied: 0)
    /// Lists from before this log index need changes that are not here. `.max` until the first list is written.
    private var baseIndex: UInt64 = .max
    /// The sums of the hashes of all entries and of the public ones, which cost only the size of a change to update.
    private var checksum: UInt64 = 0
    private var publicChecksum: UInt64 = 0
    /// The names to which the entries' replica positions refer.
    private var endpoints: [String] = []
    private var changes: [Change] = []

    package init() {}

    package static func fileName(_ slot: SlotNumber) -> String { "object-changes-\(slot)" }

    /// The page number that requests the changes after a log index. It is beyond every list, so an older token host
    /// responds with no bytes, as a current one does if it lacks the changes.
    package static func page(after index: UInt64) -> UInt32? {
        index > 0 && index < pageFlag ? pageFlag | UInt32(index) : nil
    }

    /// Nil for a page of the list itself.
    package static func index(requestedBy page: UInt32) -> UInt64? {
        page & pageFlag == 0 ? nil : UInt64(page & ~pageFlag)
    }

    // MARK: On a node

    /// An encoded object.
    package struct Entry: Sendable {
        package var bytes: [UInt8]
        var isPrivate: Bool

        package init(_ bytes: [UInt8], isPrivate: Bool) {
            self.bytes = bytes
            self.isPrivate = isPrivate
        }
    }

    package mutating func record(_ number: UInt64, from old: Entry?, to new: Entry?) {
        for (entry, sign) in [(old, UInt64.max), (new, 1)] {
            guard let entry else { continue }
            let hash: UInt64 = FNV1a.hash(entry.bytes) &* sign
            checksum &+= hash
            if !entry.isPrivate { publicChecksum &+= hash }
        }
        guard baseIndex != .max else { return }
        changes.removeAll { $0.number == number }
        changes.append(
            Change(
                index: .max, number: number, isPrivate: (new ?? old)?.isPrivate != false,
                entry: new?.bytes ?? []))
        var excess: Int = changes.reduce(-Self.byteLimit) { $0 + $1.byteCount }
        while excess > 0 {
            let oldest: Change = changes.removeFirst()
            (baseIndex, excess) = (oldest.index, excess - oldest.byteCount)
        }
        if baseIndex == .max { changes = [] }
    }

    /// Assigns the changes since the last call to the list with this header.
    package mutating func complete(_ header: ObjectListHeader, endpoints: [String]) {
        (self.header, self.endpoints) = (header, endpoints)
        baseIndex = min(baseIndex, header.applied)
        for position in changes.indices {
            changes[position].index = min(changes[position].index, header.applied)
        }
    }

    // MARK: On a token host

    /// What a list of that log index lacks; nil if some of it has been dropped.
    package func changes(after index: UInt64, isPublic: Bool) -> ObjectListChanges? {
        guard index >= baseIndex else { return nil }
        var selected: ObjectListChanges = self
        selected.changes.removeAll { $0.index <= index || isPublic && $0.isPrivate }
        if isPublic { selected.checksum = publicChecksum }
        return selected
    }

    // MARK: In a provider

    /// The checksum of a list that was read whole.
    package static func checksum(of list: Directory) -> UInt64 {
        list.keys.reduce(0) { $0 &+ hash(of: $1, in: list) }
    }

    private static func hash(of key: Directory.Key, in list: Directory) -> UInt64 {
        FNV1a.hash((try? key.encoded(endpointCount: list.endpoints.count)) ?? [])
    }

    /// The changed list and its checksum; nil if the result is not the node's list.
    package func applied(to list: Directory, checksum listChecksum: UInt64) -> (
        list: Directory, checksum: UInt64
    )? {
        guard list.endpoints.map({ $0.name }) == endpoints else { return nil }
        var (result, sum): (Directory, UInt64) = (list, listChecksum)
        for change in changes {
            if let old = result.keys[number: change.number] { sum &-= Self.hash(of: old, in: list) }
            result.keys.remove(change.number)
            guard !change.entry.isEmpty else { continue }
            guard let key = try? Directory.Key(decoding: change.entry, endpointCount: endpoints.count),
                key.number == change.number
            else { return nil }
            result.keys.insert(key)
            sum &+= FNV1a.hash(change.entry)
        }
        guard sum == checksum else { return nil }
        return (result, sum)
    }

    // MARK: Encoding

    package var encoded: [UInt8] {
        var writer: ByteWriter = ByteWriter()
        writer.append(Self.magic)
        for number in [header.digest, header.applied, baseIndex, checksum, publicChecksum] {
            writer.write(number)
        }
        writer.write(UInt32(endpoints.count))
        for name in endpoints { writer.write(name) }
        writer.write(UInt32(changes.count))
        for change in changes {
            writer.write(change.index)
            writer.write(change.number)
            writer.write(change.isPrivate)
            writer.write(change.entry)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(WireError) {
        self = try decodeBytes(bytes) { raw throws(WireError) in
            var reader: ByteReader = ByteReader(raw)
            let changes: ObjectListChanges = try ObjectListChanges(from: &reader)
            try reader.end()
            return changes
        }
    }

    package init(from reader: inout ByteReader) throws(WireError) {
        try reader.expect(Self.magic)
        header = ObjectListHeader(digest: try reader.uint64(), applied: try reader.uint64())
        baseIndex = try reader.uint64()
        checksum = try reader.uint64()
        publicChecksum = try reader.uint64()
        for _ in 0..<(try reader.count(limit: DirectoryLimits.endpoints)) {
            endpoints.append(try reader.text(limit: DirectoryLimits.textBytes))
        }
        for _ in 0..<(try reader.count(limit: DirectoryLimits.keys, elementBytes: Change.fixedBytes)) {
            changes.append(
                Change(
                    index: try reader.uint64(), number: try reader.uint64(), isPrivate: try reader.bool(),
                    entry: try reader.bytes(limit: Self.byteLimit)))
        }
    }
}

// The changes to this value are the number of its entries, and the value itself without the older ones.
extension ObjectListChanges: Versioned {
    package func encode() -> [UInt8] { encoded }

    package func changes(since old: ObjectListChanges) -> [UInt8]? {
        var (newer, result): (ObjectListChanges, ObjectListChanges) = (self, old)
        newer.changes.removeAll { $0.index <= old.header.applied }
        result.append(newer, keeping: changes.count)
        guard result == self else { return nil }
        var writer: ByteWriter = ByteWriter()
        writer.write(UInt32(changes.count))
        writer.append(newer.encoded)
        return writer.bytes
    }

    package mutating func apply(changes bytes: [UInt8]) throws(WireError) {
        let (count, newer): (UInt32, ObjectListChanges) = try decodeBytes(bytes) { raw throws(WireError) in
            var reader: ByteReader = ByteReader(raw)
            let parts: (UInt32, ObjectListChanges) = (
                try reader.uint32(), try ObjectListChanges(from: &reader)
            )
            try reader.end()
            return parts
        }
        append(newer, keeping: Int(count))
    }

    private mutating func append(_ newer: ObjectListChanges, keeping count: Int) {
        let replaced: Set<UInt64> = Set(newer.changes.map { $0.number })
        let all: [Change] = changes.filter { !replaced.contains($0.number) } + newer.changes
        self = newer
        changes = Array(all.suffix(count))
    }
}
