import ClusterModel
import Foundation
import KeyCatalog
import ManagementModel

// The catalog to be kept elsewhere. Every node has all of it, so any one can give it, also without a leader.

extension ClusterNodes {
    /// How long a backup waits for a quorum. It must end before the client tries the next node.
    private static let quorumPatience = Duration.seconds(4)

    /// The last committed entry, as confirmed by a quorum; nil if this node cannot reach one.
    private func confirmedIndex() async -> LogIndex? {
        await withTaskGroup(of: LogIndex?.self) { group in
            group.addTask { try? await readBarrier() }
            group.addTask {
                try? await Task.sleep(for: Self.quorumPatience)
                return nil
            }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
    }

    func completeBackup() async throws(ManagementError) -> MachineStatus {
        guard await Self.onOwnThread({ StateDirectory.noteBackup(configuration.stateDirectory) }) else {
            throw ManagementError(.notReady, detail: "This node cannot write to its state directory.")
        }
        return await report().machine
    }

    /// This node's catalog as a backup file. A node that knows that it is behind fails, so that another is asked.
    package func backup(isProvisional: Bool) async throws(ManagementError) -> Backup {
        let committed = await confirmedIndex()
        let current =
            if let committed { try await self.node(reaching: committed) } else {
                await onLoop { $0.snapshot }
            }
        // The second copy of a key follows its activation.
        let node = await poll(from: current, for: .seconds(2)) { committed == nil || !$0.expectsEscrow }
        guard node.appliedIndex > .zero else {
            throw ManagementError(
                .notReady, detail: "This node has no catalog yet.", whatToDo: "Try another node, or wait.")
        }
        let file = await Self.onOwnThread { () -> [UInt8]? in
            var backup = CatalogBackup(
                cluster: configuration.cluster, node: node.settings.id, madeAt: Clock.wallClockSeconds,
                index: node.appliedIndex, term: node.log.term(at: node.appliedIndex) ?? node.log.term,
                rows: node.catalog.allRows)
            backup.isConfirmed = committed != nil
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            guard
                let manifest = try? encoder.encode(
                    RecoveryReport(node).manifest(of: backup)),
                let file = try? backup.encoded(manifest: Array(manifest))
            else { return nil }
            if committed != nil, !isProvisional {
                _ = StateDirectory.noteBackup(configuration.stateDirectory)
            }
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
