import ClusterModel
import KeyCatalog
import LogModel

// Replaces the catalog with a snapshot that the engine has received.

/// A snapshot that the shell puts in place of everything the node has stored.
package struct SnapshotInstallation: Hashable, Sendable {
    /// What the snapshot covers.
    package var metadata: SnapshotMetadata
    /// All rows of the catalog.
    package var rows: [RowChange]

    package init(metadata: SnapshotMetadata, rows: [RowChange]) {
        self.metadata = metadata
        self.rows = rows
    }
}

extension Node {
    mutating func restore(_ arrived: Catalog, _ metadata: SnapshotMetadata) {
        let before = catalog
        known.catalog = arrived
        known.catalog.planted = settings.planted
        appliedIndex = metadata.lastIndex
        followEndpoints()
        noticeClearedRejections(since: before)
        if before.membership != catalog.membership || before.nodes != catalog.nodes { membersChanged() }
        notice(
            .info, "installed a snapshot up to entry \(metadata.lastIndex)",
            ["index": "\(metadata.lastIndex)"])
    }

    /// The command with which an operator allowed another try may be among the entries that were skipped.
    private mutating func noticeClearedRejections(since before: Catalog) {
        for name in endpointNames where localEndpoints[name]?.pin == .rejected {
            guard before.endpoints[name]?.rejectedBy != nil, catalog.endpoints[name]?.rejectedBy == nil
            else { continue }
            known.localEndpoints[name]?.mustForgetRejection = true
        }
    }
}
