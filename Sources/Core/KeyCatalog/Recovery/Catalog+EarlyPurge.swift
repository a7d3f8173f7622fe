import ClusterModel

// Chooses the destroyed keys that are purged before their delay ends, because too many are retained. Destroying a key
// must neither fail nor fill the HSMs, so one has to go: the one that is least likely to be missed.

extension ManagedKey {
    private static let temporarySeconds: UInt64 = 3_600

    /// Seconds from creation to destruction. A clock that is far behind must not make an old key look new.
    fileprivate var lifetime: UInt64 { ((lifecycle?.destroyedAt ?? createdAt) &- createdAt).magnitude }

    /// Keys of a lower rank are purged first. An application can produce only the ranks 0 and 1.
    fileprivate var retentionRank: Int {
        guard lifecycle?.state ?? .active == .active, adopted == nil, !wasRecovered else { return 2 }
        let creator = RequestOrigin(actor: owner?.creator ?? "", roles: [])
        return creator.isApplication && lifetime < Self.temporarySeconds ? 0 : 1
    }
}

extension Catalog {
    func keysToPurgeEarly(among retained: [ManagedKey], and newest: ManagedKey) -> [ManagedKey] {
        // Measured time comes first, because a clock that is behind makes a recent deletion look old.
        func age(_ key: ManagedKey) -> (Int64, Int64, UInt64) {
            (key.lifecycle?.delayStart ?? .max, key.lifecycle?.destroyedAt ?? 0, key.number)
        }
        let byAge = retained.sorted { age($0) < age($1) } + [newest]
        let count = byAge.count - recovery.policy.deletedKeyLimit
        guard hasKeySafeguards else { return Self.takeEvenly(count, from: byAge) }
        let lifetimes = byAge.map(\.lifetime)
        let byLifetime = byAge.indices.sorted { (lifetimes[$0], $0) < (lifetimes[$1], $1) }.map { byAge[$0] }
        let ranks = Dictionary(grouping: byLifetime) { $0.retentionRank }
        var chosen: [ManagedKey] = []
        for rank in ranks.keys.sorted() {
            chosen += Self.takeEvenly(count - chosen.count, from: ranks[rank] ?? [])
        }
        return chosen
    }

    /// Takes the first key of the partition that has the most, so that one application cannot purge another's keys.
    private static func takeEvenly(_ count: Int, from keys: [ManagedKey]) -> [ManagedKey] {
        var queues = Dictionary(grouping: keys.indices) { keys[$0].partition }.values.map { $0[...] }
        var taken: [ManagedKey] = []
        for _ in 0..<max(0, min(count, keys.count)) {
            queues.sort { ($1.count, $0.first ?? 0) < ($0.count, $1.first ?? 0) }
            if let position = queues[0].popFirst() { taken.append(keys[position]) }
        }
        return taken
    }
}
