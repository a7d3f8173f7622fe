import Glibc
import OperationWire

// A snapshot replaces the file once its records have grown to half the size of the previous snapshot. On average, a
// version therefore costs three times the size of its changes, and a new reader reads at most half as much again.

/// Writes the versions of a value to a journal file. Nothing is synced.
package struct JournalWriter<Value: Versioned>: Sendable {
    /// The version that readers get; nil if that is unknown.
    package private(set) var value: Value?
    package let path: String
    private let replace: @Sendable (String, [UInt8]) throws -> Void
    private var position: JournalPosition?
    private var sizeLimit: Int = 0

    /// Small files are allowed this many bytes of records.
    private static var minimumRecordBytes: Int { 16 << 10 }

    /// - Parameter replace: Replaces the file at a path with a snapshot, in one step.
    package init(path: String, replace: @escaping @Sendable (String, [UInt8]) throws -> Void) {
        self.path = path
        self.replace = replace
    }

    package mutating func write(_ new: Value) throws {
        if let old = value.take(), var next = position, let changes = new.changes(since: old) {
            let offset: Int = next.offset
            let record: [UInt8] = next.write(changes)
            if next.offset <= sizeLimit, append(record, at: offset) {
                (value, position) = (new, next)
                return
            }
        }
        let snapshot: [UInt8] = try new.encode()
        try replace(path, snapshot)
        (value, position) = (new, JournalPosition(afterSnapshot: snapshot))
        sizeLimit = snapshot.count + max(snapshot.count / 2, Self.minimumRecordBytes)
    }

    /// False if the file is not as this writer has left it, or if it does not take the whole record.
    private func append(_ record: [UInt8], at offset: Int) -> Bool {
        let descriptor: Int32 = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        return lseek(descriptor, 0, SEEK_END) == offset
            && Glibc.write(descriptor, record, record.count) == record.count
    }
}
