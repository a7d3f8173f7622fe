import ClusterModel
import Failover
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire
import RingLink
import Synchronization

// What the node itself needs to work with the cluster's keys thousands of times a second: the directory that
// applications have, with its routes, made once for each version of it. Nobody has to ask the node's queue for it.

/// The endpoints and the default partition's keys as of one directory.
final class KeyView: Sendable {
    let directory: Directory
    /// Positions in this view are those of its routes.
    let table: RouteTable
    private let masters: [String: PublishedMaster]

    init(_ published: PublishedKeys, after former: KeyView?) {
        directory = published.directory
        let node = directory.topology?.publisher
        table = RouteTable(
            directory, localNode: node, seed: node ?? 0, processors: Processors.count, after: former?.table)
        masters = published.masters
    }

    /// The usable master key with this label, if it has replicas.
    func master(_ label: String) -> (key: Directory.Key, algorithm: KeyAlgorithm)? {
        guard let master = masters[label], let key = directory.keys[number: master.number] else { return nil }
        return (key, master.algorithm)
    }

    /// The keys with this label that may do something.
    func keys(_ label: String, that may: Directory.Key.Flags) -> [Directory.Key] {
        directory.keys.keys(label: label).filter { $0.flags.contains(may) }
    }
}

/// A master key's number in the directory, and what it is.
struct PublishedMaster: Hashable, Sendable {
    var number: UInt64
    var algorithm: KeyAlgorithm
}

/// A directory with the master keys in it.
struct PublishedKeys: Sendable {
    var directory: Directory
    var masters: [String: PublishedMaster] = [:]
}

/// Holds the latest view. Safe to use from any thread.
final class KeyBoard: Sendable {
    private struct State {
        /// The directory without its keys, while `view` is out of date.
        var header: Directory?
        /// Those of the default partition.
        var entries: KeyTable = []
        var masters: [OperationID: (label: String, master: PublishedMaster)] = [:]
        var view: KeyView?
        /// The keys that are not active, by their number in the directory.
        var inactive: [UInt64: ManagedKey] = [:]
    }
    private let state = Mutex(State())

    /// Takes a new directory over; its routes are computed when somebody asks.
    func publish(_ header: Directory, _ changes: DirectoryChanges) {
        state.withLock { state in
            if changes.isComplete { state = State(view: state.view) }
            state.header = header
            for (number, entry) in changes.entries {
                state.entries.set(entry?.partition == Partition.defaultSlot ? entry : nil, at: number)
            }
            for key in changes.keys {
                state.masters[key.operation] = nil
                if state.inactive[key.handle]?.operation == key.operation { state.inactive[key.handle] = nil }
                guard key.state == .usable else { continue }
                if key.keyState != .active {
                    state.inactive[key.handle] = key
                } else if let master = key.master {
                    state.masters[key.operation] = (
                        key.label, PublishedMaster(number: key.number, algorithm: master.algorithm)
                    )
                }
            }
        }
    }

    /// The record of a key that is not active.
    func inactiveRecord(of key: Directory.Key) -> ManagedKey? { state.withLock { $0.inactive[key.number] } }

    /// The latest view; nil before the node has looked at its catalog.
    var view: KeyView? {
        state.withLock { state in
            if var directory = state.header.take() {
                directory.keys = state.entries
                let masters = Dictionary(state.masters.values.map { ($0.label, $0.master) }) { first, _ in
                    first
                }
                state.view = KeyView(PublishedKeys(directory: directory, masters: masters), after: state.view)
            }
            return state.view
        }
    }
}
