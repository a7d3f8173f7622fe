import ClusterModel

// Credentials stand in leaves, packed, in order, about a page of the database each. A leaf's bytes are the value of its
// row: the same buffer serves memory, disk and snapshots, so that a snapshot of a million credentials costs a list of
// references. In front of each leaf stands what its credentials have in common, so that a search for those on an old
// master key passes over leaves that have none (a zone map).

/// A run of credentials in order.
struct CredentialLeaf: Hashable, Sendable {
    /// The layout: the first byte.
    static let version: UInt8 = 1
    /// The largest leaf in bytes, but for a single record that is larger.
    static let longest = 4_000

    /// Its row's key. Never changes; leaves are not removed.
    var number: UInt32
    /// Version, then records.
    private(set) var bytes: [UInt8]
    private(set) var zone: Zone

    /// What the credentials of a leaf have in common.
    struct Zone: Hashable, Sendable {
        var count = 0
        /// Every status that one of them has.
        var someStatus: UInt8 = 0
        /// The lowest and highest binding of those in use, counted from 1; 0 is the factory key.
        var lowest = UInt32.max, highest: UInt32 = 0
        /// Whether one in use is being given a new key.
        var hasNext = false

        mutating func add(_ summary: CredentialSummary) {
            count += 1
            someStatus |= summary.status.rawValue
            guard summary.status.isDisjoint(with: [.retired, .removed]) else { return }
            lowest = min(lowest, summary.binding)
            highest = max(highest, summary.binding)
            hasNext = hasNext || summary.next != 0
        }
    }

    /// A leaf of packed records; they must be in order.
    init(number: UInt32, records: some Sequence<ArraySlice<UInt8>>) {
        self.number = number
        bytes = [Self.version]
        zone = Zone()
        for record in records {
            bytes += record
            // Packed here: its own summary can be read.
            if let summary = try? CredentialSummary(record) { zone.add(summary) }
        }
    }

    /// Reads a row. Verifies every record and their order.
    init(number: UInt32, row bytes: [UInt8]) throws(PackedCredentialError) {
        guard bytes.first == Self.version else { throw PackedCredentialError(detail: "unknown layout") }
        self.number = number
        self.bytes = bytes
        zone = Zone()
        var offset = 1
        var last: ArraySlice<UInt8> = []
        while offset < bytes.count {
            let start = offset
            _ = try CredentialRecord(packed: bytes, at: &offset)
            let record = bytes[start..<offset]
            let key = Self.key(of: record)
            guard last.lexicographicallyPrecedes(key) else {
                throw PackedCredentialError(detail: "credentials are out of order")
            }
            last = key
            zone.add(try CredentialSummary(record))
        }
        guard zone.count > 0 else { throw PackedCredentialError(detail: "a leaf is empty") }
    }

    /// The key of a packed record.
    static func key(of record: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        let start = record.startIndex + 1
        return record[start..<start + Int(record[record.startIndex])]
    }

    /// The first credential's key.
    var firstKey: ArraySlice<UInt8> { bytes.count > 1 ? Self.key(of: bytes[1...]) : [] }

    /// The packed records, in order.
    var records: Records { Records(bytes: bytes) }

    struct Records: Sequence, IteratorProtocol {
        let bytes: [UInt8]
        var offset = 1

        mutating func next() -> ArraySlice<UInt8>? {
            guard offset < bytes.count else { return nil }
            let end = CredentialRecord.body(bytes, lengthAt: offset + 1 + Int(bytes[offset])).upperBound
            defer { offset = end }
            return bytes[offset..<end]
        }
    }

    /// The packed record with this key.
    func record(_ key: [UInt8]) -> ArraySlice<UInt8>? {
        let place = place(of: key[...])
        return place.isEmpty ? nil : bytes[place]
    }

    /// Where the record with this key stands; empty, where it would, when there is none.
    private func place(of key: ArraySlice<UInt8>) -> Range<Int> {
        key.withUnsafeBufferPointer { key in
            bytes.withUnsafeBufferPointer { bytes in
                var offset = 1
                while offset < bytes.count {
                    let length = Int(bytes[offset])
                    let bodyAt = offset + 1 + length
                    let common = min(length, key.count)
                    var index = 0
                    while index < common, bytes[offset + 1 + index] == key[index] { index += 1 }
                    let isBehind =
                        index < common ? bytes[offset + 1 + index] > key[index] : length > key.count
                    if isBehind { break }
                    let end = CredentialRecord.body(bytes, lengthAt: bodyAt).upperBound
                    if index == common, length == key.count { return offset..<end }
                    offset = end
                }
                return offset..<offset
            }
        }
    }

    /// The leaf with one more packed record; nil when its key is there already, or the leaf would get too long. What it
    /// gives is what making the leaf anew from all records would.
    func inserting(_ record: [UInt8]) -> CredentialLeaf? {
        guard bytes.count - 1 + record.count <= Self.longest else { return nil }
        let place = place(of: Self.key(of: record[...]))
        guard place.isEmpty, let summary = try? CredentialSummary(record[...]) else { return nil }
        var leaf = self
        leaf.bytes = []
        leaf.bytes.reserveCapacity(bytes.count + record.count)
        leaf.bytes += bytes[..<place.lowerBound]
        leaf.bytes += record
        leaf.bytes += bytes[place.lowerBound...]
        leaf.zone.add(summary)
        return leaf
    }
}

/// The parts of a record that searches look at.
struct CredentialSummary {
    var status: CredentialStatus
    /// Counted from 1; 0 is the factory key.
    var binding: UInt32
    /// Counted from 1; 0 is none.
    var next: UInt32

    /// Reads them from a packed record.
    init(_ record: ArraySlice<UInt8>) throws(PackedCredentialError) {
        let bodyAt = record.startIndex + 1 + Int(record[record.startIndex])
        // The three numbers are nearly always one or two bytes long; no array is copied for them.
        var offset = CredentialRecord.body(record, lengthAt: bodyAt).lowerBound
        func number() throws(PackedCredentialError) -> UInt64 {
            var value: UInt64 = 0
            var shift: UInt64 = 0
            while offset < record.endIndex, shift < 63 {
                let byte = record[offset]
                offset += 1
                value |= UInt64(byte & 0x7F) << shift
                if byte < 0x80 { return value }
                shift += 7
            }
            throw PackedCredentialError(detail: "the data is truncated")
        }
        status = CredentialStatus(rawValue: UInt8(truncatingIfNeeded: try number()))
        binding = UInt32(truncatingIfNeeded: try number())
        next = UInt32(truncatingIfNeeded: try number())
    }
}
