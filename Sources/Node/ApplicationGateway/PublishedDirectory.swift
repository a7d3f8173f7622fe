import JournalFile
import OperationWire
import RingLink

// The directory that this node publishes for the applications of its machine, as the gateway passes it on. Its journal
// is read when the node announces a change, and otherwise a few times a second.

/// The latest directory. Confined to one thread.
struct PublishedDirectory {
    /// One directory that the gateway has read.
    struct Version {
        /// Counts the directories, from 1.
        var generation: UInt64
        var directory: Directory
    }

    private let runDirectory: String
    private var lookedAt = Int64.min
    private var journal: JournalReader<Directory> = JournalReader()
    private var encoder: DirectoryEncoder = DirectoryEncoder()
    /// What leads to `latest` from each earlier generation, or from 0. It is emptied with each new directory.
    private var messages: [UInt64: [UInt8]] = [:]
    private(set) var latest: Version?
    /// The last generations in which the objects and the header have changed.
    private var changedAt: (objects: UInt64, header: UInt64) = (0, 0)
    /// The sockets of the token hosts, by endpoint.
    private(set) var sockets: [String: String] = [:]
    /// The endpoints with a token host, in the order of their names.
    private(set) var endpoints: [String] = []

    private static let lookNanoseconds: Int64 = 25_000_000
    private static let messageLimit: Int = 4

    init(runDirectory: String) { self.runDirectory = runDirectory }

    /// 0 while there is no directory.
    var generation: UInt64 { latest?.generation ?? 0 }
    /// The token hosts require a login.
    var loginRequired: Bool { latest?.directory.loginRequired ?? true }

    /// The next `look` is not skipped.
    mutating func expire() { lookedAt = .min }

    /// Looks, unless it did a moment ago; true when there is a new one.
    mutating func look(_ now: Int64) -> Bool {
        guard lookedAt == .min || now - lookedAt >= Self.lookNanoseconds else { return false }
        lookedAt = now
        guard journal.update(runDirectory: runDirectory) == .changed, let directory = journal.value else {
            return false
        }
        let (old, next): (Directory?, UInt64) = (latest?.directory, generation + 1)
        (latest, messages) = (Version(generation: next, directory: directory), [:])
        if directory.keys != old?.keys || directory.partitionObjects != old?.partitionObjects {
            changedAt.objects = next
        }
        if directory.header != old?.header { changedAt.header = next }
        sockets = [:]
        for endpoint in directory.endpoints where !endpoint.socketPath.isEmpty {
            sockets[endpoint.name] = endpoint.socketPath
        }
        endpoints = sockets.keys.sorted()
        return true
    }

    /// Whether the changes since a generation are ones that an application can get from another node instead.
    func areChangesOptional(since generation: UInt64) -> Bool {
        changedAt.objects > generation && changedAt.header <= generation
    }

    /// The changes since an earlier version if they can be expressed, and otherwise the whole directory. Nil if that
    /// is more than a link carries.
    mutating func message(since old: Version?) -> [UInt8]? {
        guard let directory = latest?.directory else { return nil }
        let base: UInt64 = old?.generation ?? 0
        if messages[base] == nil {
            var bytes: [UInt8]?
            if let old {
                bytes = directory.changes(since: old.directory)
            } else {
                bytes = try? encoder.encode(directory).reduce(into: [], +=)
            }
            if bytes?.count ?? 0 > ApplicationLinkLimits.directoryBytes { bytes = nil }
            if bytes == nil, old != nil { return message(since: nil) }
            if messages.count >= Self.messageLimit { messages = messages.filter { $0.key == 0 } }
            messages[base] = bytes ?? []
        }
        return messages[base].flatMap { $0.isEmpty ? nil : $0 }
    }
}
