import ClusterModel
import LogModel

// The entry that ends one engine's log. Every node that applies it switches to the other engine.

package struct Migration: Hashable, Sendable, Codable {
    package var engine: ControlPlane.Engine
    package var epoch: UInt64
    /// The etcd cluster and prefix, which all nodes must have configured. Nil for the built-in engine.
    package var target: String?

    package init(to engine: ControlPlane.Engine, epoch: UInt64, target: String?) {
        self.engine = engine
        self.epoch = epoch
        self.target = target
    }

    package var summary: String { target ?? engine.rawValue }
}

extension Catalog {
    mutating func apply(_ migration: Migration, term: Term, index: LogIndex, _ changes: inout [RowChange])
        -> CatalogOutcome
    {
        guard migration.epoch > counters.controlPlane?.epoch ?? 0 else { return .done }
        counters.controlPlane = ControlPlane(
            migration.engine, epoch: migration.epoch, index: index, term: term)
        changes.append(Table.counters.row(counters))
        return .done
    }

    /// Selects the engine of a restored or recovered cluster.
    package mutating func restore(on controlPlane: ControlPlane) { counters.controlPlane = controlPlane }
}
