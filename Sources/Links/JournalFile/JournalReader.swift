import Glibc
import OperationWire

// Applications use this reader too, so it keeps no descriptor open between calls. A file of an older node is a journal
// without records.

/// What a reader has found.
package enum JournalOutcome: Hashable, Sendable {
    case unchanged, changed
    /// With the value of errno.
    case unreadable(Int32)
    /// The file is damaged, or of a newer version.
    case malformed

    /// The reader's value is that of the file.
    package var isCurrent: Bool { self == .unchanged || self == .changed }
}

/// Follows a journal file, and reads only what was appended to it.
package struct JournalReader<Value: Versioned>: Sendable {
    /// The last version that could be read.
    package private(set) var value: Value?
    private var position: JournalPosition?
    /// The file from which `value` was read.
    private var fingerprint: [Int] = []

    /// A snapshot of the largest size, and the records that a writer appends to it.
    private static var byteLimit: Int { 2 * DirectoryLimits.fileBytes }

    package init() {}

    /// Nil if the file cannot be read.
    package static func read(_ path: String) -> Value? {
        var reader: JournalReader = JournalReader()
        reader.update(from: path)
        return reader.value
    }

    @discardableResult package mutating func update(from path: String) -> JournalOutcome {
        guard Self.fingerprint(of: path) != fingerprint else { return .unchanged }
        let descriptor: Int32 = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { return .unreadable(errno) }
        defer { close(descriptor) }
        var status: stat = stat()
        guard fstat(descriptor, &status) == 0 else { return .unreadable(errno) }
        let size: Int = Int(status.st_size)
        guard size <= Self.byteLimit else { return .unreadable(EFBIG) }
        var isRead: Bool = false
        if let offset = position?.offset, offset < size, let tail = Self.read(descriptor, offset..<size) {
            isRead = tail.withUnsafeBytes {
                var reader: ByteReader = ByteReader($0)
                return takeRecords(from: &reader)
            }
        }
        if !isRead {
            guard let whole = Self.read(descriptor, 0..<size) else { return .unreadable(errno) }
            guard whole.withUnsafeBytes({ take(whole: $0) }) else { return .malformed }
        }
        fingerprint = Self.fingerprint(status)
        return .changed
    }

    /// Changes whenever `update` would read the file again. Nil if there is no such file.
    private static func fingerprint(of path: String) -> [Int]? {
        var status: stat = stat()
        return stat(path, &status) == 0 ? fingerprint(status) : nil
    }

    private mutating func take(whole bytes: UnsafeRawBufferPointer) -> Bool {
        var reader: ByteReader = ByteReader(bytes)
        guard let snapshot = try? Value(from: &reader) else { return false }
        let old: Value? = value
        value = snapshot
        position = JournalPosition(
            afterSnapshot: UnsafeRawBufferPointer(rebasing: bytes.dropLast(reader.remaining)))
        takeRecords(from: &reader)
        // Versions that share their memory are compared quickly, and those that are still in use take up little of it.
        if var shared = old, let changes = value?.changes(since: shared),
            (try? shared.apply(changes: changes)) != nil
        {
            value = shared
        }
        return true
    }

    /// Returns whether there were any.
    @discardableResult private mutating func takeRecords(from reader: inout ByteReader) -> Bool {
        var hasRecords: Bool = false
        while var next = position, let changes = next.read(from: &reader),
            (try? value?.apply(changes: changes)) != nil
        {
            (position, hasRecords) = (next, true)
        }
        return hasRecords
    }

    private static func fingerprint(_ status: stat) -> [Int] {
        [
            Int(truncatingIfNeeded: status.st_ino), Int(status.st_size), status.st_mtim.tv_sec,
            status.st_mtim.tv_nsec,
        ]
    }

    private static func read(_ descriptor: Int32, _ range: Range<Int>) -> [UInt8]? {
        var hasFailed: Bool = false
        let bytes: [UInt8] = [UInt8](unsafeUninitializedCapacity: range.count) { buffer, count in
            while count < range.count {
                let received: Int = pread(
                    descriptor, buffer.baseAddress?.advanced(by: count), range.count - count,
                    off_t(range.lowerBound + count))
                if received < 0, errno == EINTR { continue }
                hasFailed = received < 0
                guard received > 0 else { return }
                count += received
            }
        }
        return hasFailed ? nil : bytes
    }
}

extension JournalReader<Directory> {
    /// Reads a node's directory. An older node publishes no journal.
    @discardableResult package mutating func update(runDirectory: String) -> JournalOutcome {
        let outcome: JournalOutcome = update(from: runDirectory + "/" + PulsePage.journalFileName)
        guard outcome == .unreadable(ENOENT) else { return outcome }
        return update(from: runDirectory + "/" + PulsePage.directoryFileName)
    }

    /// Changes whenever `update(runDirectory:)` would read a file again.
    package static func fingerprint(runDirectory: String) -> [Int]? {
        fingerprint(of: runDirectory + "/" + PulsePage.journalFileName)
            ?? fingerprint(of: runDirectory + "/" + PulsePage.directoryFileName)
    }
}
