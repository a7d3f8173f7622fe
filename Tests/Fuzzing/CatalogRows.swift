import ClusterModel
import WireFormat

@testable import KeyCatalog

// The catalog as it is read from a damaged database: refused, or good for every further command.

enum CatalogRowsTarget: FuzzTarget {
    static let longestInput = 4096
    private static let tables = [
        "keyStores", "keys", "endpoints", "orphans", "counters", "unknown", "nodes", "membership",
        "duplicates", "transfers",
    ]

    /// The catalog that an input stands for; nil when it is refused.
    static func catalog(_ input: [UInt8]) -> Catalog? {
        var reader = InputReader(input)
        var rows: [RowChange] = []
        while !reader.isAtEnd {
            let (table, value) = (reader.choice(tables), reader.string())
            // Rows under another key than their record's are refused; a test of its own shows that.
            rows.append(RowChange(table: table, key: key(of: value, in: table) ?? "", value: value))
        }
        return try? Catalog(rows: rows)
    }

    /// The key under which the record stands.
    private static func key(of value: [UInt8], in table: String) -> String? {
        func record<Record: Decodable>(_ type: Record.Type) -> Record? {
            try? CBORDecoder.decode(type, from: value)
        }
        return switch table {
        case "keyStores": record(KeyStore.self)?.name
        case "keys": record(ManagedKey.self)?.operation.description
        case "endpoints": record(EndpointRecord.self)?.name.rawValue
        case "orphans": record(Orphan.self).map { Orphan.rowKey($0.endpoint, $0.identity) }
        case "duplicates": record(Duplicate.self).map { Orphan.rowKey($0.endpoint, $0.identity) }
        case "nodes": record(NodeRecord.self)?.id.description
        default: table
        }
    }

    static func check(_ input: [UInt8]) {
        guard var catalog = catalog(input) else { return }
        let all = catalog.allRows
        hold(all.allSatisfy { $0.value != nil }, "a row cannot be written")
        guard var again = try? Catalog(rows: all) else {
            return hold(false, "the catalog is refused when it is read again")
        }
        hold(again.allRows == all, "the catalog reads as another one")
        var (changes, changesAgain): ([RowChange], [RowChange]) = ([], [])
        for (position, command) in CatalogScenario.commands.enumerated() {
            let index = LogIndex(UInt64(position + 1))
            let outcome = catalog.apply(command, term: Term(9), index: index, changes: &changes)
            hold(
                outcome == again.apply(command, term: Term(9), index: index, changes: &changesAgain),
                "two nodes with the same rows apply a command differently")
        }
        hold(changes == changesAgain, "two nodes with the same rows change different ones")
        _ = (catalog.pendingKeys, catalog.endpointsInService, catalog.openOrphans, catalog.keysInOrder)
        _ = CatalogScenario.endpoints.map(catalog.keysLacking(on:))
    }

    static func seeds() throws -> [Seed] {
        let rows = CatalogScenario.catalog.allRows
        let parts = try rows.map { row in
            let value = row.value ?? []
            let table = UInt8(tables.firstIndex(of: row.table) ?? 0)
            return Seed(
                name: row.table, bytes: [table] + counted(value), words: try words(in: value)
            )
        }
        var seeds = [Seed(name: "all", bytes: parts.flatMap(\.bytes), words: parts.flatMap(\.words))]
        for table in tables {
            if let part = parts.first(where: { $0.name == table }) { seeds.append(part) }
        }
        // What a damaged counter may say, and two active stores.
        var farthest = Catalog.Counters()
        farthest.viewEpoch = .max
        farthest.lastLabelNumber = .max
        let counters = UInt8(tables.firstIndex(of: "counters") ?? 0)
        seeds.append(Seed(name: "farthest", bytes: [counters] + counted(try CBOREncoder.encode(farthest))))
        if var store = CatalogScenario.catalog.activeKeyStore {
            store.name = "Other"
            let first = seeds.first { $0.name == "keyStores" }?.bytes ?? []
            seeds.append(
                Seed(name: "two-active", bytes: first + [0] + counted(try CBOREncoder.encode(store))))
        }
        return seeds
    }
}
