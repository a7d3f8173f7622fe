internal import ClusterModel
internal import OperationWire

// An application may see two directories: the one that its machine's node has published, and that of the node in use.
// Either may be behind, or its node be gone, so the one that knows more of the log counts, and nobody goes back: a key
// that the application has just made would be gone. After a forced recovery or a restore, the higher lineage counts,
// however short its log is.

/// The directory that an application works with.
struct NewestDirectory {
    private(set) var directory: Directory?
    /// Another number for each directory; 0 for none.
    private(set) var version: UInt64 = 0
    /// The first directory that was older than the one in use, since that one came.
    private var older: (applied: UInt64, since: Instant)?

    /// How long a node may take to catch up.
    private static let patience = Duration.seconds(60)

    /// - Parameter directory: What to begin with.
    init(_ directory: Directory? = nil) {
        guard let directory else { return }
        take(directory)
    }

    /// Looks at what there is now. Of two that know the same, this machine's is used.
    mutating func consider(local: Directory?, remote: Directory?, at now: Instant) {
        guard var candidate = Self.newer(local, remote) else { return }
        let isOlder = directory.map(candidate.precedes) ?? false
        let lineage = candidate.lineage
        // During an upgrade only some nodes publish a topology. Route names must not change back and forth, and an
        // older local node does not say which of the routes are its own.
        if let local {
            candidate.topology = local.topology == nil ? nil : candidate.topology ?? local.topology
        } else if candidate.topology == nil,
            candidate.endpoints.map({ $0.name }) == directory?.endpoints.map({ $0.name })
        {
            candidate.topology = directory?.topology
        }
        candidate.topology?.lineage = lineage
        guard isOlder else { return take(candidate) }
        // A node that is cut off learns nothing, and one that lags has soon caught up. Who does neither belongs to a
        // cluster that was set up anew from a backup.
        guard let older else { return self.older = (candidate.applied, now) }
        if candidate.applied > older.applied, now > older.since + Self.patience { take(candidate) }
    }

    private mutating func take(_ new: Directory) {
        older = nil
        guard new != directory else { return }
        directory = new
        version += 1
    }

    private static func newer(_ local: Directory?, _ remote: Directory?) -> Directory? {
        guard let local, let remote else { return local ?? remote }
        return local.precedes(remote) ? remote : local
    }
}

extension Directory {
    fileprivate var applied: UInt64 { Self.applied(in: epoch) }
}
