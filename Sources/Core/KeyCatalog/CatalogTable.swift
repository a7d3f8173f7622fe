import WireFormat

// How a table of the catalog is converted to and from rows. `Catalog.Table` has the descriptors.

/// The descriptor of one table, for loading, storing and snapshots.
protocol CatalogTable: Sendable {
    var name: String { get }
    /// All rows, in a fixed order.
    func rows(in catalog: Catalog) -> [RowChange]
    /// Adds one row to the catalog in place. Rows arrive in any order.
    func load(_ key: String, _ value: [UInt8], into catalog: inout Catalog) throws
}

extension CatalogTable {
    func row(_ key: String, bytes: [UInt8]?) -> RowChange { RowChange(table: name, key: key, value: bytes) }

    /// The row of a record, or its deletion for nil.
    func row(_ key: String, _ record: (some Encodable)?) -> RowChange {
        // Records are structs of integers, strings and bytes: encoding them cannot fail.
        row(key, bytes: record.flatMap { try? CBOREncoder.encode($0) })
    }

    func deletion(of key: String) -> RowChange { row(key, bytes: nil) }
}

/// A table of CBOR records that contain their own keys.
struct RecordTable<Record: Codable>: CatalogTable {
    let name: String
    let key: @Sendable (Record) -> String
    let records: @Sendable (Catalog) -> [Record]
    let insert: @Sendable (inout Catalog, Record) -> Void

    func row(_ record: Record) -> RowChange { row(key(record), record) }

    func rows(in catalog: Catalog) -> [RowChange] { records(catalog).map { row($0) } }

    func load(_ key: String, _ value: [UInt8], into catalog: inout Catalog) throws {
        let record = try CBORDecoder.decode(Record.self, from: value)
        try InvalidRow.check(key, equals: self.key(record))
        insert(&catalog, record)
    }
}

/// A table with at most one row, whose key is the table's name.
struct SingleRowTable<Record: Codable>: CatalogTable {
    let name: String
    /// Nil if the row is absent.
    let record: @Sendable (Catalog) -> Record?
    let insert: @Sendable (inout Catalog, Record) -> Void

    func row(_ record: Record?) -> RowChange { row(name, record) }

    /// The current row, or its deletion.
    func change(in catalog: Catalog) -> RowChange { row(record(catalog)) }

    func rows(in catalog: Catalog) -> [RowChange] { record(catalog).map { [row($0)] } ?? [] }

    func load(_ key: String, _ value: [UInt8], into catalog: inout Catalog) throws {
        try InvalidRow.check(key, equals: name)
        insert(&catalog, try CBORDecoder.decode(Record.self, from: value))
    }
}

/// A table that needs the key or the bytes of a row to load it.
struct RawTable: CatalogTable {
    let name: String
    let snapshot: @Sendable (RawTable, Catalog) -> [RowChange]
    let insert: @Sendable (inout Catalog, _ key: String, _ value: [UInt8]) throws -> Void

    func rows<Key: Comparable & CustomStringConvertible>(of records: [Key: some Encodable]) -> [RowChange] {
        records.keys.sorted().map { row($0.description, records[$0]) }
    }

    func rows(in catalog: Catalog) -> [RowChange] { snapshot(self, catalog) }

    func load(_ key: String, _ value: [UInt8], into catalog: inout Catalog) throws {
        try insert(&catalog, key, value)
    }
}

/// Why a table rejects a row. The loader adds the table and the key.
struct InvalidRow: Error {
    var detail: String

    /// A row under another key than its record's would stay behind when the record changes.
    static func check(_ key: String, equals expected: String) throws {
        guard key == expected else { throw Self(detail: "it holds the record of \(expected)") }
    }
}
