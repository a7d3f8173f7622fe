import ClusterModel
import Gossip
import KeyCatalog
import Raft

// Direct access to Raft for the simulator and for tests, which prepare and inspect its state.

extension Node {
    package init(
        settings: NodeSettings, raft: Consensus, catalog: Catalog, appliedIndex: LogIndex,
        incarnation: Incarnation, seed: UInt64, at moment: Moment
    ) {
        self.init(
            settings: settings, log: BuiltinLog(raft, settings: settings, incarnation: incarnation.rawValue),
            catalog: catalog, appliedIndex: appliedIndex, incarnation: incarnation, seed: seed, at: moment)
    }

    /// Product code uses `log` instead.
    package var raft: Consensus {
        // Only tests call this, on nodes that they created with Raft.
        guard let builtin = log as? BuiltinLog else { preconditionFailure("the node uses another engine") }
        return builtin.raft
    }
}
