import ClusterModel
import WireFormat

// The stored form of `RecoveryRegistry`. Wrapped copies and histories have their own rows, so that they do not travel
// with every key record.

extension Catalog.Table {
    static let recovery = "recovery"
    static let escrow = "escrow"
    static let keyHistories = "keyHistories"
    static let cardSearches = "cardSearches"
}

extension Catalog {
    mutating func updateSettings(_ changes: inout [RowChange], _ change: (inout RecoverySettings) -> Void) {
        guard var settings = recovery.settings else { return }
        change(&settings)
        recovery.settings = settings
        changes.append(row(Table.recovery, Table.recovery, settings))
    }

    var recoveryRows: [RowChange] {
        func rows<Key: Comparable>(_ table: String, _ records: [Key: some Encodable]) -> [RowChange] {
            records.keys.sorted().map { row(table, "\($0)", records[$0]) }
        }
        let settings = recovery.settings.map { [row(Table.recovery, Table.recovery, $0)] } ?? []
        return settings + rows(Table.escrow, recovery.escrow) + rows(Table.keyHistories, recovery.histories)
            + rows(Table.cardSearches, recovery.cardSearches)
    }

    mutating func takeRecovery(_ row: RowChange, _ value: [UInt8]) throws {
        func operation() throws -> OperationID {
            guard let operation = OperationID(row.key), operation.description == row.key else {
                throw CatalogRowError(table: row.table, key: row.key, detail: "not a key identifier")
            }
            return operation
        }
        switch row.table {
        case Table.escrow:
            recovery.escrow[try operation()] = try CBORDecoder.decode(KeyEscrow.self, from: value)
        case Table.keyHistories:
            recovery.histories[try operation()] = try CBORDecoder.decode([KeyEvent].self, from: value)
        case Table.cardSearches:
            recovery.cardSearches[row.key] = try CBORDecoder.decode(CardSearch.self, from: value)
        default:
            try expect(row, Table.recovery)
            recovery.settings = try CBORDecoder.decode(RecoverySettings.self, from: value)
        }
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
