internal import Synchronization

// Workers are shared among groups first and among a group's connections second, so a group gains nothing by opening
// more connections or sending slower requests. A token host has one group for each partition.

/// The connections of one group.
struct ClientGroup {
    /// Shared by all workers.
    final class Load: Sendable {
        /// The workers that serve the group now.
        let serving = Atomic<Int>(0)
        /// The position of the connection whose turn is next.
        let turn = Atomic<Int>(0)
    }

    let number: Int
    let load = Load()
    var connections: [HostConnection] = []

    func hasWork(limit: Int) -> Bool { connections.contains { $0.hasWork(limit: limit) } }

    /// Takes a request from the next connection that has one. The caller decrements `load.serving` after serving it.
    func claim(limit: Int) -> ClaimedLane? {
        let first = load.turn.load(ordering: .relaxed)
        for step in 0..<connections.count {
            let index = (first + step) % connections.count
            guard let lane = connections[index].claim(limit: limit) else { continue }
            load.turn.store(index + 1, ordering: .relaxed)
            load.serving.add(1, ordering: .relaxed)
            return ClaimedLane(connection: connections[index], lane: lane, load: load)
        }
        return nil
    }
}

extension [ClientGroup] {
    mutating func add(_ connection: HostConnection, to number: Int) {
        let index = firstIndex { $0.number == number } ?? count
        if index == count { append(ClientGroup(number: number)) }
        self[index].connections.append(connection)
    }

    mutating func remove(_ connection: HostConnection) {
        for index in indices { self[index].connections.removeAll { $0 === connection } }
        removeAll { $0.connections.isEmpty }
    }
}

extension HostShared {
    func move(_ client: UInt64, to group: Int) {
        table.withLock { table in
            guard let connection = table.connections.first(where: { $0.number == client }) else { return }
            table.groups.remove(connection)
            table.groups.add(connection, to: group)
        }
        generation.add(1, ordering: .sequentiallyConsistent)
        wakeOne()
    }
}
