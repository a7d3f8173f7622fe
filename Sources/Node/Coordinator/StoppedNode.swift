import ClusterConfiguration
import ClusterModel
import KeyCatalog
import LogModel
import ManagementModel
import Storage
import TokenHostLink

// What an operator can do on a node that does not run, when the cluster cannot help itself: go on without the majority
// that was lost, begin anew from a backup, come back to a cluster that went on alone. Going on and beginning anew open
// another line of the cluster's history. Nodes of different lines have no link (`Hello`), so that a state that was left
// behind neither elects nor acknowledges anything against the new one.

/// A node between two lives.
package struct StoppedNode {
    let configuration: NodeConfiguration
    private var directory: String { configuration.stateDirectory }

    package init(_ configuration: NodeConfiguration) { self.configuration = configuration }

    /// To be called after the others where root carries them out: the node's service runs as somebody else.
    package func giveFilesToService() { StateDirectory.giveToOwner(directory) }

    /// What the node goes on with.
    package struct Outcome: Sendable {
        /// The last log entry in it.
        package var index: LogIndex
        package var masterKeys: Int
        /// Who is to follow this node: each needs an empty disk, or `rejoin`.
        package var others: [NodeID]
        /// What a restore has rolled back.
        package var rollback: (to: String, findings: [String])?
    }

    static let overtakenText =
        "the cluster was recovered or restored from a backup without this node, so its state is "
        + "obsolete. Stop it, run 'hsmclusterd rejoin --config FILE' and start it to resynchronize"

    static func requireInForce(_ directory: String) throws(CoordinatorError) {
        if StoredLineage.isOvertaken(in: directory) { throw CoordinatorError(overtakenText + ".") }
    }

    /// Lets this node vote alone, with all that is in its log, and the others follow it.
    /// - Throws: `CoordinatorError` when the node lacks what it had acknowledged; `StorageError`, also while it runs.
    package func recover() throws -> Outcome {
        try Self.requireInForce(directory)
        let founders = configuration.isJoining ? [] : configuration.nodes.map(\.id)
        let stores = try NodeStores(
            directory: directory, cluster: configuration.cluster, node: configuration.node,
            initialConfiguration: VoterConfiguration(voters: founders))
        let recovered = stores.recovered
        guard recovered.hardState.rejoin == nil, recovered.end.index > .zero else {
            throw CoordinatorError(
                "this node has no state to recover from: recover another surviving node, or restore "
                    + "a backup with 'hsmclusterd restore'.")
        }
        if let controlPlane = recovered.hardState.controlPlane, controlPlane.engine == .etcd {
            return try recover(stores, from: controlPlane)
        }
        let term = recovered.hardState.term.next(atSecond: Clock.wallClockSeconds)
        let others = recovered.configuration.members.filter { $0 != configuration.node }
        let next = VoterConfiguration(
            voters: [configuration.node], learners: others,
            lineage: Self.nextLineage(after: recovered.configuration.lineage))
        // The members of before come first: whoever voted then votes again once it follows, and nobody may have noted
        // it yet.
        let first = recovered.end.index.next
        let entries = [
            LogEntry(term: term, index: first, payload: .configuration(recovered.configuration)),
            LogEntry(term: term, index: first.next, payload: .configuration(next)),
        ]
        var hardState = HardState(
            term: term, votedFor: configuration.node, commitIndex: recovered.hardState.commitIndex)
        hardState.controlPlane = recovered.hardState.controlPlane
        try stores.log.write(hardState: hardState, truncateFrom: nil, entries: entries)
        try stores.log.close()
        try stores.catalogStore.close()
        return Outcome(
            index: recovered.end.index, masterKeys: stores.catalog.masterKeysInOrder.count,
            others: others)
    }

    /// Makes the state of this node from a backup. The other nodes of the configuration follow it.
    /// - Throws: `CoordinatorError` for a file that is no whole backup; `StorageError`, among them `notEmpty`.
    package func restore(_ file: String, skippedLabels: UInt16?) throws -> Outcome {
        guard !configuration.isJoining else {
            throw CoordinatorError(
                "a restored node starts a new cluster: remove 'join: true' from the configuration."
            )
        }
        let backup = try Self.read(file)
        var catalog = try Catalog(rows: backup.rows)
        let (index, lineage) = (backup.index.next, Self.nextLineage(after: catalog.membership?.lineage))
        catalog.beginLineage(lineage, founder: configuration.node, records: records, at: index)
        catalog.beginIncarnation(
            cluster: configuration.cluster, from: backup, on: configuration.node, at: Clock.wallClockSeconds,
            skippedLabels: skippedLabels)
        if let skippedLabels, skippedLabels > 0, catalog.activeKeyStore?.isSoftware == true,
            catalog.reservedLabels.nextCopied >= KeyLabel.firstBeyondCopied
        {
            throw CoordinatorError(
                "skipping \(skippedLabels) labels would leave none for the software key store.")
        }
        let term = backup.term.next(atSecond: Clock.wallClockSeconds)
        selectEngine(in: &catalog, index: index, term: term)
        let others = records.map(\.id).filter { $0 != configuration.node }
        let voters = VoterConfiguration(voters: [configuration.node], learners: others, lineage: lineage)
        try StateDirectory.make(directory)
        try StoredLineage.begin(
            in: directory, cluster: configuration.cluster, node: configuration.node, rows: catalog.allRows,
            snapshot: SnapshotMetadata(lastIndex: index, lastTerm: term, configuration: voters))
        return Outcome(
            index: backup.index, masterKeys: catalog.masterKeysInOrder.count, others: others,
            rollback: catalog.recovery.settings?.rollback.map {
                (Timestamp.text(secondsSince1970: backup.madeAt), $0.findings)
            })
    }

    /// Gives up what the node has stored, which stays beside the new state, and lets it get everything from the others.
    package func rejoin() throws(StorageError) { try StoredLineage.startOver(in: directory) }

    /// Twice as many bytes as a snapshot between nodes may have.
    private static let longestBackup = 512 << 20

    private static func read(_ file: String) throws(CoordinatorError) -> CatalogBackup {
        let bytes: [UInt8]
        do throws(SystemCallError) {
            bytes = try SystemFile.read(file, bound: longestBackup)
        } catch {
            throw CoordinatorError("the backup \(file) cannot be read: \(error).")
        }
        do throws(BackupProblem) {
            return try CatalogBackup(file: bytes)
        } catch {
            throw CoordinatorError("\(file): \(error).")
        }
    }

    var records: [NodeRecord] { Coordinator.records(of: configuration) }

    /// Later lines have greater numbers, wherever they begin: the one that began last goes on.
    static func nextLineage(after lineage: UInt64?) -> UInt64 {
        max(Clock.wallClockMilliseconds, (lineage ?? 0) + 1)
    }
}
