import ClusterModel

// A wall clock can be wrong when a key is destroyed, or at any time afterwards. A key is therefore purged only when
// both the announced time has come and leaders have measured the whole delay on their monotonic clocks.

extension ManagedKey {
    /// Whether the key is waiting for its deletion delay to pass.
    package var awaitsPurge: Bool { isDeleted && lifecycle?.purgeAt != nil }

    /// The value of `RecoverySettings.elapsedSeconds` at which the deletion delay ends; nil until it has started.
    package var delayEnd: Int64? {
        guard let start = lifecycle?.delayStart, let from = lifecycle?.destroyedAt,
            let to = lifecycle?.purgeAt
        else { return nil }
        return start &+ (to &- from)
    }
}

extension Catalog {
    /// Advances the measured time, and starts the delay of the keys that were destroyed since the last measurement.
    mutating func recordElapsed(_ seconds: Int64, _ changes: inout [RowChange]) {
        let elapsed = max(seconds, recovery.settings?.elapsedSeconds ?? 0)
        updateSettings(&changes) { $0.elapsedSeconds = elapsed }
        for var key in recovery.deleted.sorted().compactMap({ keys[$0] })
        where key.awaitsPurge && key.delayEnd == nil {
            key.updateLifecycle { $0.delayStart = elapsed }
            store(key, &changes)
        }
    }

    /// Whether a destroyed key may be purged when the wall clock shows `time`.
    package func hasExpired(_ key: ManagedKey, at time: Int64) -> Bool {
        guard key.isDeleted, let purgeAt = key.lifecycle?.purgeAt, purgeAt <= time else { return false }
        // Log entries from before the first measurement must replay with their original result.
        guard let elapsed = recovery.settings?.elapsedSeconds else { return true }
        return key.delayEnd.map { $0 <= elapsed } ?? false
    }
}
