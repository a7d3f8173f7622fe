import ClusterModel
import WireFormat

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
        do {
            switch row.table {
            case Table.keyStores:
                let store = try CBORDecoder.decode(KeyStore.self, from: value)
                try expect(row, store.name)
                keyStores[store.name] = store
            case Table.keys:
                var key = try CBORDecoder.decode(ManagedKey.self, from: value)
                key.internAttributes()
                try expect(row, key.operation.description)
                // A repeated request must find one key, whatever order the rows came in.
                guard keys.updateValue(key, forKey: key.operation) == nil,
                    keyRequests.updateValue(key.operation, forKey: key.requestID) == nil
                else {
                    throw CatalogRowError(table: row.table, key: row.key, detail: "duplicate key")
                }
                keyIndex.replace(nil, with: key, row: value)
            case Table.endpoints:
                let endpoint = try CBORDecoder.decode(EndpointRecord.self, from: value)
                try expect(row, endpoint.name.rawValue)
                endpoints[endpoint.name] = endpoint
            case Table.orphans:
                let orphan = try CBORDecoder.decode(Orphan.self, from: value)
                try expect(row, Orphan.rowKey(orphan.endpoint, orphan.identity))
                orphans[row.key] = orphan
            case Table.duplicates:
                let duplicate = try CBORDecoder.decode(Duplicate.self, from: value)
                try expect(row, Orphan.rowKey(duplicate.endpoint, duplicate.identity))
                duplicates[row.key] = duplicate
            case Table.nodes:
                let node = try CBORDecoder.decode(NodeRecord.self, from: value)
                try expect(row, node.id.description)
                nodes[node.id] = node
            case Table.membership:
                try expect(row, Table.membership)
                membership = try CBORDecoder.decode(Membership.self, from: value)
            case Table.topology:
                try expect(row, Table.topology)
                topology = try CBORDecoder.decode(Topology.self, from: value)
            case Table.mechanisms:
                let mechanism = try CBORDecoder.decode(VendorMechanism.self, from: value)
                try expect(row, VendorMechanism.text(of: mechanism.type))
                insert(mechanism)
            case Table.transfers:
                try expect(row, Table.transfers)
                transfers = try CBORDecoder.decode(TransferNotes.self, from: value)
            case Table.requests:
                try expect(
                    row,
                    requests.put(try CBORDecoder.decode(RequestNotes.Note.self, from: value), at: row.key))
            case Table.objects:
                let object = try CBORDecoder.decode(ApplicationObject.self, from: value)
                try expect(row, "\(object.number)")
                objects[object.number] = object
            case Table.credentialTypes, Table.keyBindings, Table.credentials, Table.updateTickets,
                Table.campaigns:
                try takeCredentials(row, value)
            case Table.accounts, Table.approvals, Table.access, Table.audit:
                try takeAccess(row, value)
            case Table.recovery, Table.escrow, Table.keyHistories, Table.cardSearches:
                try takeRecovery(row, value)
            case Table.partitions, Table.keyUse:
                try takePartitions(row, value)
            case Table.counters:
                try expect(row, Table.counters)
                counters = try CBORDecoder.decode(Counters.self, from: value)
            default:
                throw CatalogRowError(table: row.table, key: row.key, detail: "unknown table")
            }
        } catch let error as CatalogRowError {
            throw error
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
            throw CatalogRowError(table: Table.counters, key: "counters", detail: "a counter is out of range")
        }
        let active = keyStores.values.filter(\.isActive).map(\.name).sorted()
        guard active.count <= 1 else {
            throw CatalogRowError(table: Table.keyStores, key: active[1], detail: "two stores are active")
        }
    }

    /// A row under another key than its record's would stay behind when the record changes.
    func expect(_ row: RowChange, _ key: String) throws(CatalogRowError) {
        guard row.key == key else {
            throw CatalogRowError(table: row.table, key: row.key, detail: "it holds the record of \(key)")
        }
    }
}
