import ClusterModel
import LogModel

// Decides when a node syncs its catalog and discards the local log entries that the catalog covers.

package struct CompactionSchedule: Sendable {
    private let entryLimit: Int
    private let byteLimit: Int
    private var inProgress: SnapshotMetadata?
    private var bytesApplied = 0

    package init(_ settings: NodeSettings) {
        entryLimit = settings.snapshotEntries
        byteLimit = settings.snapshotBytes
    }

    package mutating func applied(_ entry: LogEntry) {
        if case .command(let bytes) = entry.payload { bytesApplied += bytes.count }
    }

    package func isDue(applied: LogIndex, last: LogIndex?) -> Bool {
        guard inProgress == nil else { return false }
        let entries = (last ?? .zero).distance(to: applied)
        return entries >= entryLimit || (entries > 0 && bytesApplied >= byteLimit)
    }

    package mutating func begin(_ metadata: SnapshotMetadata) {
        inProgress = metadata
        bytesApplied = 0
    }

    /// Returns whether this is the compaction in progress.
    package mutating func finish(_ metadata: SnapshotMetadata) -> Bool {
        guard inProgress == metadata else { return false }
        inProgress = nil
        return true
    }

    /// Call when the catalog is about to be replaced.
    package mutating func reset() {
        inProgress = nil
        bytesApplied = 0
    }
}
