import ClusterModel
import OperationWire

// A journal file is a snapshot, followed by one record for each later version. A record is a length, the changes and a
// checksum. The checksum covers the previous one, or the whole snapshot, so a record is valid only at its place in its
// own file. A reader therefore notices a file that was replaced, and ignores a record that is still being written.

/// The end of the part of a journal that has been written or read.
struct JournalPosition: Sendable {
    private(set) var offset: Int
    private var checksum: UInt64

    init(afterSnapshot bytes: some Collection<UInt8>) {
        (offset, checksum) = (bytes.count, FNV1a.hash(bytes))
    }

    /// Returns the record, and moves past it.
    mutating func write(_ changes: [UInt8]) -> [UInt8] {
        checksum = checksum(of: changes)
        var writer: ByteWriter = ByteWriter(capacity: changes.count + 12)
        writer.write(changes)
        writer.write(checksum)
        offset += writer.bytes.count
        return writer.bytes
    }

    /// Returns the changes of the next record, and moves past it; nil if no valid record follows.
    mutating func read(from reader: inout ByteReader) -> [UInt8]? {
        let before: Int = reader.remaining
        guard let changes = try? reader.bytes(limit: DirectoryLimits.fileBytes),
            let stated = try? reader.uint64(), stated == checksum(of: changes)
        else { return nil }
        (offset, checksum) = (offset + before - reader.remaining, stated)
        return changes
    }

    private func checksum(of changes: [UInt8]) -> UInt64 {
        var writer: ByteWriter = ByteWriter(capacity: 8)
        writer.write(checksum)
        var hash: FNV1a = FNV1a()
        hash.add(writer.bytes)
        hash.add(changes)
        return hash.value
    }
}
