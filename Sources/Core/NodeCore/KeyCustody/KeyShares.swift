import ClusterModel
import KeyCatalog

// A token host serves the leader's calls in order, and each call has a deadline. If the leader began every requested
// key at once, one partition could make the calls for all keys expire. The partitions that create keys therefore get
// equal shares of a fixed number of keys in progress, and their further requests wait before they reach the log.

/// Which partitions may begin another application key. It is valid for one pass over the waiting requests.
struct KeyShares {
    private var inProgress: [SlotNumber: Int] = [:]
    private let share: Int

    /// - Parameters:
    ///   - begun: The partition of each key in progress.
    ///   - waiting: The partitions that have requests.
    init(limit: Int, begun: [SlotNumber], waiting: Set<SlotNumber>) {
        for partition in begun { inProgress[partition, default: 0] += 1 }
        share = max(1, limit / max(1, waiting.union(begun).count))
    }

    func hasRoom(in partition: SlotNumber) -> Bool { inProgress[partition, default: 0] < share }

    mutating func noteKey(in partition: SlotNumber) { inProgress[partition, default: 0] += 1 }
}

extension KeyCustody {
    var keyShares: KeyShares {
        // A key that has its minimum of replicas may only be waiting for an HSM that has stopped responding.
        let pending: [ManagedKey] = catalog.pendingKeys.filter {
            $0.application != nil && works[$0.operation]?.minimumAt == nil
        }
        return KeyShares(
            limit: settings.keysPerEndpoint * catalog.endpointsInService.count,
            begun: pending.map(\.partition) + unappliedObjects.values.map(\.partition),
            waiting: Set(waitingObjects.lazy.map(\.asking.partition)).union(objectQueues.keys))
    }

    /// The pending keys in the order in which they are copied: the oldest of each partition, then the second of each.
    var pendingKeysInTurn: [ManagedKey] {
        var counts: [SlotNumber: Int] = [:]
        var rounds: [[ManagedKey]] = []
        for key in catalog.pendingKeys where key.generated != nil {
            let round: Int = counts[key.partition, default: 0]
            counts[key.partition] = round + 1
            if round == rounds.count { rounds.append([]) }
            rounds[round].append(key)
        }
        return Array(rounds.joined())
    }
}
