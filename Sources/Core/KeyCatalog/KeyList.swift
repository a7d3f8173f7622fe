import ClusterModel

// A key record takes about 500 bytes, so lists of many keys refer to the catalog's table instead of copying records.

/// Keys by label number. A failed key can have the number of another.
package struct KeyList: RandomAccessCollection, Sendable {
    fileprivate typealias Table = [OperationID: ManagedKey]

    private let table: Table
    private var positions: [Table.Index]

    fileprivate init(_ table: Table, at positions: some Sequence<Table.Index>) {
        self.table = table
        self.positions = positions.map { (table[$0].value.number, table[$0].key, $0) }
            .sorted { ($0.0, $0.1) < ($1.0, $1.1) }.map(\.2)
    }

    package var startIndex: Int { 0 }
    package var endIndex: Int { positions.count }
    package subscript(position: Int) -> ManagedKey { table[positions[position]].value }

    package func filter(_ isIncluded: (ManagedKey) -> Bool) -> KeyList {
        var list = self
        list.positions.removeAll { !isIncluded(table[$0].value) }
        return list
    }
}

extension Catalog {
    package var keysInOrder: KeyList { KeyList(keys, at: keys.indices) }

    package func keysInOrder(among operations: Set<OperationID>) -> KeyList {
        KeyList(keys, at: operations.compactMap(keys.index(forKey:)))
    }
}
