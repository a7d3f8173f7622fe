import ClusterModel
import WireFormat

// A copy of the catalog from which a cluster can be restored. It holds secrets as every node's disk does: bearer tokens
// as hashes, software keys sealed under their passphrase, and HSM keys only if they are wrapped for a recovery key.

/// The catalog at one log entry.
package struct CatalogBackup: Hashable, Sendable, Codable {
    package var cluster: String
    /// Who made it.
    package var node: NodeID
    /// Seconds since 1970.
    package var madeAt: Int64
    /// The last log entry in it.
    package var index: LogIndex
    package var term: Term
    package var rows: [RowChange]
    /// Whether a quorum confirmed that no acknowledged change is missing. Absent in backups from earlier versions.
    package var isConfirmed: Bool?

    package init(
        cluster: String, node: NodeID, madeAt: Int64, index: LogIndex, term: Term, rows: [RowChange]
    ) {
        self.cluster = cluster
        self.node = node
        self.madeAt = madeAt
        self.index = index
        self.term = term
        self.rows = rows
    }

    /// As a file.
    package func encoded(manifest: [UInt8] = []) throws -> [UInt8] {
        BackupEnvelope.seal(try CBOREncoder.encode(self), manifest: manifest)
    }

    /// Reads a file.
    package init(file: [UInt8]) throws(BackupProblem) {
        let content = try BackupEnvelope.open(file).content
        guard let backup = try? CBORDecoder.decode(CatalogBackup.self, from: content) else { throw .damaged }
        self = backup
    }
}

extension Catalog {
    /// Lets another line of the cluster's history begin at `index`: `founder` votes alone, and the others are treated
    /// as voters that have lost their disks, so that they are filled and vote again by themselves.
    package mutating func beginLineage(
        _ lineage: UInt64, founder: NodeID, records: [NodeRecord], at index: LogIndex
    ) {
        nodes = Dictionary(records.map { ($0.id, $0) }) { first, _ in first }
        let others = nodes.keys.filter { $0 != founder }.sorted()
        var membership = Membership(voters: [founder], learners: others, index: index, lineage: lineage)
        membership.demoted = others.isEmpty ? nil : others
        self.membership = membership
    }
}
