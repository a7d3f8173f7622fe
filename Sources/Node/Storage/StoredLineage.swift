import ClusterModel
import KeyCatalog
import LogModel

// What operators do to the state of a node that does not run, when a cluster cannot go on by itself. Each step can be
// cut
// off anywhere: until the last file is durable, a marker makes the next start ask the other nodes instead of voting.

/// The state of a node as a whole, between two lives of it.
package enum StoredLineage {
    private static let overtakenName = "raft.overtaken"

    /// Whether the cluster goes on without this state.
    package static func isOvertaken(in directory: String) -> Bool {
        FileSystem.size(of: "\(directory)/\(overtakenName)") != nil
    }

    /// Notes that the cluster goes on without this state, so that it votes for nothing and acknowledges nothing again.
    package static func markOvertaken(in directory: String) throws(StorageError) {
        _ = try FileSystem.ensureFile("\(directory)/\(overtakenName)")
    }

    /// Has the node give up what it has stored at its next start, and get everything from the others.
    package static func startOver(in directory: String) throws(StorageError) {
        _ = try FileSystem.ensureFile("\(directory)/\(StartingOver.markerName)")
        try FileSystem.remove("\(directory)/\(overtakenName)")
    }

    /// Makes the state of a node that has these rows and nothing in its log.
    /// - Throws: `StorageError`; `notEmpty` when the node has a state.
    package static func begin(
        in directory: String, cluster: String, node: NodeID, rows: [RowChange], snapshot: SnapshotMetadata
    ) throws {
        let marker = "\(directory)/\(StartingOver.markerName)"
        let isUnfinished = StartingOver.isUnderWay(in: directory)
        for name in [LogStore.fileName, CatalogStore.fileName] where !isUnfinished {
            let path = "\(directory)/\(name)"
            guard FileSystem.size(of: path) == nil else { throw StorageError.notEmpty(path: path) }
        }
        if isUnfinished { try StartingOver.carryOut(directory: directory, cluster: cluster, node: node) }
        _ = try FileSystem.ensureFile(marker)
        for suffix in ["", "-wal", "-shm"] {
            try FileSystem.remove("\(directory)/\(LogStore.fileName)\(suffix)")
        }
        try FileSystem.remove("\(directory)/raft.acknowledged")
        let catalog = try CatalogStore(directory: directory, cluster: cluster, node: node)
        try catalog.replace(with: rows, snapshot: snapshot)
        try catalog.close()
        let log = try LogStore(
            directory: directory, cluster: cluster, node: node, fresh: HardState(term: snapshot.lastTerm))
        try log.install(snapshot)
        try log.close()
        try FileSystem.remove(marker)
        try FileSystem.syncDirectory(directory)
    }
}
