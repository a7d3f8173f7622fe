import ClusterConfiguration
import ClusterModel
import KeyCatalog
import LogModel
import Storage
import WireFormat

// A restored cluster, and one that is recovered from etcd, continue on the engine that node.yaml names.

extension NodeConfiguration {
    var engine: ControlPlane.Engine { etcd == nil ? .builtin : .etcd }
}

extension StoppedNode {
    /// The node switches engines at its first step, as it does after a migration.
    func selectEngine(
        in catalog: inout Catalog, after previous: ControlPlane? = nil, index: LogIndex, term: Term
    ) {
        let epochs = [previous, catalog.counters.controlPlane].compactMap { $0?.epoch }
        guard configuration.engine == .etcd || !epochs.isEmpty else { return }
        catalog.restore(
            on: ControlPlane(configuration.engine, epoch: (epochs.max() ?? 0) + 1, index: index, term: term))
    }

    /// Replaces the local log with a snapshot of a new lineage in which this node is the only voter.
    func recover(_ stores: NodeStores, from controlPlane: ControlPlane) throws -> Outcome {
        let state = stores.recovered
        var (catalog, applied, changes) = (stores.catalog, stores.appliedIndex, [RowChange]())
        for entry in state.committedEntries(on: controlPlane) where entry.index > applied {
            applied = entry.index
            guard case .command(let bytes) = entry.payload else { continue }
            let command = try CBORDecoder.decode(CatalogCommand.self, from: bytes)
            _ = catalog.apply(command, term: entry.term, index: entry.index, changes: &changes)
        }
        let index = max(state.end.index, controlPlane.index).next
        let term = max(state.end.term, state.hardState.term).next(atSecond: Clock.wallClockSeconds)
        let lineage = Self.nextLineage(after: state.configuration.lineage)
        let members = state.configuration.addingVoter(configuration.node).members
        let known = members.compactMap { member in catalog.nodes[member] ?? records.first { $0.id == member }
        }
        catalog.beginLineage(lineage, founder: configuration.node, records: known, at: index)
        selectEngine(in: &catalog, after: controlPlane, index: index, term: term)
        let voters = VoterConfiguration(
            voters: [configuration.node], learners: known.map(\.id), lineage: lineage)
        let snapshot = SnapshotMetadata(lastIndex: index, lastTerm: term, configuration: voters)
        var hardState = HardState(term: term, commitIndex: state.hardState.commitIndex)
        hardState.controlPlane = controlPlane
        try stores.log.write(hardState: hardState, truncateFrom: nil, entries: [])
        try stores.catalogStore.replace(with: catalog.allRows, snapshot: snapshot)
        try stores.log.install(snapshot)
        try stores.log.close()
        try stores.catalogStore.close()
        return Outcome(index: applied, masterKeys: catalog.masterKeysInOrder.count, others: voters.learners)
    }
}
