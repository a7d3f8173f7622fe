import ClusterModel

// The entries of a directory in their encoded form, as a few large blocks.

/// Encoded entries in the order of their numbers.
struct EncodedEntries: Sendable {
    private struct Block {
        var bytes: [UInt8] = []
        var entries: [(number: UInt64, length: Int)] = []
        var checksums = FNV1a.Cache()

        /// Where an entry is, or would be inserted.
        func place(of number: UInt64) -> (index: Int, range: Range<Int>, exists: Bool) {
            let index = entries.lastIndex { $0.number < number }.map { $0 + 1 } ?? 0
            let start = bytes.count - entries[index...].reduce(0) { $0 + $1.length }
            let exists = index < entries.count && entries[index].number == number
            return (index, start..<start + (exists ? entries[index].length : 0), exists)
        }

        /// Returns the change in the number of entries.
        mutating func set(_ new: [UInt8]?, at number: UInt64) -> Int {
            let (index, range, exists): (Int, Range<Int>, Bool) = place(of: number)
            guard (exists ? Array(bytes[range]) : nil) != new else { return 0 }
            bytes.replaceSubrange(range, with: new ?? [])
            checksums = FNV1a.Cache()
            if exists { entries.remove(at: index) }
            if let new { entries.insert((number, new.count), at: index) }
            return (new == nil ? 0 : 1) - (exists ? 1 : 0)
        }
    }

    private static let numbersInBlock: UInt64 = 512
    private var blocks: [UInt64: Block] = [:]
    private(set) var count = 0

    /// Adds, replaces or removes an entry.
    mutating func set(_ bytes: [UInt8]?, at number: UInt64) {
        let place = number / Self.numbersInBlock
        count += blocks[place, default: Block()].set(bytes, at: number)
        if blocks[place]?.entries.isEmpty == true { blocks[place] = nil }
    }

    var byteCount: Int { blocks.values.reduce(0) { $0 + $1.bytes.count } }

    var pieces: [[UInt8]] { blocks.keys.sorted().compactMap { blocks[$0]?.bytes } }

    mutating func add(to checksum: inout FNV1a) {
        for place in blocks.keys.sorted() {
            let bytes = blocks[place]?.bytes ?? []
            checksum.add(bytes, cache: &blocks[place, default: Block()].checksums)
        }
    }
}
