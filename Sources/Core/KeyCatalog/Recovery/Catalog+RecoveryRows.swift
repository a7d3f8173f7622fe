import ClusterModel

// Keeps `RecoveryRegistry` and its rows up to date when settings or keys change.

extension Catalog {
    mutating func updateSettings(_ changes: inout [RowChange], _ change: (inout RecoverySettings) -> Void) {
        guard var settings = recovery.settings else { return }
        change(&settings)
        recovery.settings = settings
        changes.append(Table.recovery.row(settings))
    }

    mutating func indexDeletedKeys() {
        recovery.deleted = Set(keys.values.lazy.filter(\.isDeleted).map(\.operation))
    }

    /// Updates everything that follows from a change of a key's record, just before the record is stored.
    mutating func track(_ key: inout ManagedKey, _ changes: inout [RowChange]) {
        guard recovery.settings != nil else { return }
        let old = keys[key.operation]
        if key.isDeleted {
            recovery.deleted.insert(key.operation)
        } else {
            recovery.deleted.remove(key.operation)
        }
        if let old { noteStandbySources(of: &key, was: old) }
        updateSealing(of: &key, was: old)
        recordHistory(of: key, was: old, &changes)
        let isGone = key.state != .usable && key.state != .pending && !key.isQuarantined
        if recovery.escrow[key.operation] != nil, isGone || key.generated?.proof != old?.generated?.proof {
            store(escrow: nil, of: key.operation, &changes)
        }
    }
}
