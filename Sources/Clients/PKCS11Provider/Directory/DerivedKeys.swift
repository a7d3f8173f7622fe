internal import OperationWire

// A view's objects are selected from the directory and the object lists. After a change to one of these, only the
// numbers that have changed are looked at again.

/// A table in which each key depends only on the keys with its number in other tables.
struct DerivedKeys {
    private var sources: [KeyTable] = []
    private var result: KeyTable = []

    /// - Parameter key: Must be the same function of the sources at every call.
    mutating func table(from new: [KeyTable], key: (UInt64) -> Directory.Key?) -> KeyTable {
        for position in new.indices {
            let old: KeyTable = position < sources.count ? sources[position] : []
            for number in new[position].numbers(changedSince: old) { result.set(key(number), at: number) }
        }
        sources = new
        return result
    }
}

/// The objects of a list, with replica positions that refer to the endpoints of the directory.
struct RepositionedKeys {
    private var positions: [Int?] = []
    private var derived: DerivedKeys = DerivedKeys()

    mutating func table(of list: Directory, for endpoints: [Directory.Endpoint]) -> KeyTable {
        let current: [Int?] = list.positions(in: endpoints)
        if current != positions { (positions, derived) = (current, DerivedKeys()) }
        guard current.indices.contains(where: { current[$0] != $0 }) else { return list.keys }
        return derived.table(from: [list.keys]) { list.keys[number: $0]?.moving(to: current) }
    }
}
