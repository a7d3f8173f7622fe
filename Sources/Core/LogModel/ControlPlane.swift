import ClusterModel

// Which engine stores the log. The catalog records the last migration, and each node's hard state records the engine
// that the node has switched to.

package struct ControlPlane: Hashable, Sendable, Codable {
    package enum Engine: String, Hashable, Sendable, Codable {
        case builtin, etcd
    }

    package var engine: Engine
    /// Increases with every migration. 0 is the engine with which the cluster was created.
    package var epoch: UInt64
    /// The migration entry, which is the last entry of the previous engine that counts.
    package var index: LogIndex
    package var term: Term

    package init(_ engine: Engine, epoch: UInt64 = 0, index: LogIndex = .zero, term: Term = .zero) {
        self.engine = engine
        self.epoch = epoch
        self.index = index
        self.term = term
    }

    package static let standard = ControlPlane(.builtin)
}

extension Term {
    /// A term after this one and after any that a restore has forgotten, provided that the clock is right and that
    /// there was on average less than one election per second.
    package func next(atSecond unixTime: Int64) -> Term { max(next, Term(UInt64(clamping: unixTime))) }
}

extension RecoveredState {
    /// The entries that a node on an external engine may apply. Until it has loaded a snapshot from that engine, its
    /// log may end with Raft entries that are uncommitted or follow the migration entry.
    package func committedEntries(on controlPlane: ControlPlane) -> [LogEntry] {
        guard snapshot?.lastIndex ?? .zero <= controlPlane.index else { return entries }
        let hasMigration = entries.contains { $0.index == controlPlane.index && $0.term == controlPlane.term }
        let last = hasMigration ? controlPlane.index : min(hardState.commitIndex, controlPlane.index)
        return entries.filter { $0.index <= last }
    }
}
