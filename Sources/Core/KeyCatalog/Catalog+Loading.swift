import ClusterModel

// A catalog from its rows, one after the other: a start does not hold all of them beside the catalog that they become.

extension Catalog {
    /// Rebuilds the catalog from its rows, in any order.
    /// - Throws: `CatalogRowError` for a row of an unknown table or with an unreadable value, and for rows that no
    ///   sequence of commands can have made and that commands could not go on from.
    package init(rows: some Sequence<RowChange>) throws(CatalogRowError) {
        var loader = CatalogLoader()
        for row in rows { try loader.take(row) }
        self = try loader.finish()
    }
}

/// Takes the rows of a catalog, in any order, and makes it of them.
package struct CatalogLoader: Sendable {
    private var catalog = Catalog()

    /// Begins with no row.
    package init() {}

    /// Takes one row; one without a value counts for nothing.
    /// - Throws: as `Catalog.init(rows:)`.
    package mutating func take(_ row: RowChange) throws(CatalogRowError) {
        try catalog.take(row)
    }

    /// The catalog of the rows that were taken.
    /// - Throws: as `Catalog.init(rows:)`.
    package consuming func finish() throws(CatalogRowError) -> Catalog {
        try catalog.complete()
        return catalog
    }
}

extension Catalog {
    fileprivate mutating func take(_ row: RowChange) throws(CatalogRowError) {
        guard let value = row.value else { return }
        guard let table = Table.byName[row.table] else {
            throw CatalogRowError(table: row.table, key: row.key, detail: "unknown table")
        }
        do {
            try table.load(row.key, value, into: &self)
        } catch let error as InvalidRow {
            throw CatalogRowError(table: row.table, key: row.key, detail: error.detail)
        } catch {
            throw CatalogRowError(table: row.table, key: row.key, detail: "unreadable: \(error)")
        }
    }

    fileprivate mutating func complete() throws(CatalogRowError) {
        findUnfinished()
        indexDeletedKeys()
        try completeCredentials()
        try completeAudit()
        // Counting on would end the process, and which of two active stores a key goes into would be chance.
        guard counters.viewEpoch <= UInt64(Int64.max) else {
            throw CatalogRowError(
                table: Table.counters.name, key: "counters", detail: "a counter is out of range")
        }
        let active = keyStores.values.filter(\.isActive).map(\.name).sorted()
        guard active.count <= 1 else {
            throw CatalogRowError(
                table: Table.keyStores.name, key: active[1], detail: "two stores are active")
        }
    }
}
