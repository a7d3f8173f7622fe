import ClusterModel
import Foundation
import KeyCatalog
import ManagementModel

// The catalog to be kept elsewhere. Every node has all of it, so any one can give it, also without a leader.

extension ClusterNodes {
    /// This node's catalog as a backup file.
    package func backup() async throws(ManagementError) -> Backup {
        var latest = await onLoop { $0.snapshot }
        // A follower may not have applied a key that has just been acknowledged.
        if !latest.isLeader, latest.log.leader != nil, let current = try? await currentNode() {
            latest = current
        }
        let node = latest
        guard node.appliedIndex > .zero else {
            throw ManagementError(
                .notReady, detail: "This node has no catalog yet.", whatToDo: "Try another node, or wait.")
        }
        let file = await Self.onOwnThread { () -> [UInt8]? in
            let backup = CatalogBackup(
                cluster: configuration.cluster, node: node.settings.id, madeAt: Clock.wallClockSeconds,
                index: node.appliedIndex, term: node.log.term(at: node.appliedIndex) ?? node.log.term,
                rows: node.catalog.allRows)
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            guard
                let manifest = try? encoder.encode(
                    RecoveryReport(node).manifest(cluster: backup.cluster, at: backup.madeAt)),
                let file = try? backup.encoded(manifest: Array(manifest))
            else { return nil }
            StateDirectory.noteBackup(configuration.stateDirectory)
            return file
        }
        guard let file else {
            throw ManagementError(.internalError, detail: "The catalog cannot be written as a backup.")
        }
        return Backup(
            file: file, index: node.appliedIndex,
            ageMilliseconds: node.leaderAge(at: Clock.moment.now).map {
                UInt64(max(0, $0.wholeMilliseconds))
            })
    }
}
