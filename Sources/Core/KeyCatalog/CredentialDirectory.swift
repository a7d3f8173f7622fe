import ClusterModel

// All credentials in order of type and serial number: one sorted list of leaves (a B+ tree of two levels: with a
// million credentials there are some 12,000 leaves). A lookup is a binary search and a walk through one leaf; a page of
// a list walks on from where the last one ended. How many credentials are on which key is counted as they change.

/// The credentials of a catalog.
package struct CredentialDirectory: Hashable, Sendable {
    private(set) var leaves: [CredentialLeaf] = []
    /// How many credentials there are, retired ones included.
    package private(set) var count = 0
    /// How many places were left behind by cards that were registered by mistake.
    private(set) var removed = 0
    /// How many in use have each binding, counted from 1; at 0, the factory key.
    private var inUse: [Int] = [0]
    package private(set) var retired = 0
    /// How many in use are being given a new key.
    package private(set) var underWay = 0

    /// No credentials.
    package init() {}

    /// How many credentials in use have the key of this binding; nil: their factory key.
    package func inUse(on binding: UInt32?) -> Int {
        let position = binding.map { Int($0) + 1 } ?? 0
        return position < inUse.count ? inUse[position] : 0
    }

    /// How many credentials are in use.
    package var inUseCount: Int { count - retired }

    // MARK: Finding

    /// The last leaf whose first key is not after `key`; 0 when there is none.
    private func position(of key: [UInt8]) -> Int {
        var low = 0
        var high = leaves.count
        while low < high {
            let middle = (low + high) / 2
            if key.lexicographicallyPrecedes(leaves[middle].firstKey) {
                high = middle
            } else {
                low = middle + 1
            }
        }
        return max(low - 1, 0)
    }

    /// The credential of a card.
    package func record(type: UInt16, serial: String) -> CredentialRecord? {
        guard !leaves.isEmpty else { return nil }
        let key = CredentialRecord.key(type: type, serial: serial)
        let record = leaves[position(of: key)].record(key).flatMap(Self.unpacked)
        return record?.status.contains(.removed) == true ? nil : record
    }

    private static func unpacked(_ record: ArraySlice<UInt8>) -> CredentialRecord? {
        var offset = 0
        return try? CredentialRecord(packed: Array(record), at: &offset)
    }

    /// The serial numbers of a type, including those of removed cards.
    func serials(ofType type: UInt16) -> [String] {
        guard !leaves.isEmpty else { return [] }
        let prefix = CredentialRecord.key(type: type, serial: "")
        return leaves[position(of: prefix)...position(of: prefix + [0xFF])].flatMap { leaf in
            leaf.records.compactMap { record -> String? in
                let key = CredentialLeaf.key(of: record)
                return key.starts(with: prefix) ? String(decoding: key.dropFirst(2), as: UTF8.self) : nil
            }
        }
    }

    /// Which credentials a list shows.
    package struct Filter: Hashable, Sendable {
        /// Only those of this type.
        package var type: UInt16?
        /// Only those with all of these.
        package var status: CredentialStatus = []
        /// Whether retired ones are shown, too.
        package var includesRetired = false
        /// Only those with one of these keys, counted from 1, 0 being the factory key; nil for any.
        package var bindings: Set<UInt32>?
        /// Only those that are being given a new key.
        package var isUnderWay = false
        /// Everything that is in use.
        package init() {}

        func takes(_ summary: CredentialSummary) -> Bool {
            guard !summary.status.contains(.removed) else { return false }
            guard includesRetired || !summary.status.contains(.retired) else { return false }
            guard summary.status.isSuperset(of: status) else { return false }
            guard !isUnderWay || summary.next != 0 else { return false }
            return bindings?.contains(summary.binding) ?? true
        }

        func mayTake(_ zone: CredentialLeaf.Zone, sorted bindings: [UInt32]?) -> Bool {
            guard zone.someStatus & status.rawValue == status.rawValue else { return false }
            guard !isUnderWay || zone.hasNext || includesRetired else { return false }
            guard let bindings, !includesRetired else { return true }
            return bindings.contains { $0 >= zone.lowest && $0 <= zone.highest }
        }
    }

    /// At most `limit` credentials behind the key `after`, in order, and whether there are more.
    package func page(
        after: [UInt8]?, limit: Int, _ filter: Filter
    ) -> (records: [CredentialRecord], hasMore: Bool) {
        var found: [CredentialRecord] = []
        guard !leaves.isEmpty, limit > 0 else { return (found, false) }
        let bindings = filter.bindings.map { $0.sorted() }
        let first = filter.type.map { [UInt8($0 >> 8), UInt8(truncatingIfNeeded: $0)] }
        let lower = [after, first].compactMap { $0 }.max { $0.lexicographicallyPrecedes($1) }
        for leaf in leaves[(lower.map(position(of:)) ?? 0)...] {
            if let first, leaf.firstKey.prefix(2).elementsEqual(first) == false,
                first.lexicographicallyPrecedes(leaf.firstKey)
            {
                break
            }
            guard filter.mayTake(leaf.zone, sorted: bindings) else { continue }
            for record in leaf.records {
                let key = CredentialLeaf.key(of: record)
                if let after, !after.lexicographicallyPrecedes(key) { continue }
                if let first, !key.prefix(2).elementsEqual(first) { continue }
                guard let summary = try? CredentialSummary(record), filter.takes(summary) else { continue }
                guard found.count < limit else { return (found, true) }
                if let record = Self.unpacked(record) { found.append(record) }
            }
        }
        return (found, false)
    }

    /// At most `limit` matches after the key `after`, and the key to continue from. It stops after about `budget`
    /// records, so that a search does not delay the node's other work.
    func search(
        after: [UInt8]?, limit: Int, budget: Int, _ filter: Filter, _ matcher: CredentialMatcher
    ) -> (records: [CredentialRecord], next: [UInt8]?) {
        var found: [CredentialRecord] = []
        var remaining = budget
        let type = filter.type.map { CredentialRecord.key(type: $0, serial: "") } ?? []
        for leaf in leaves[position(of: after ?? type)...] {
            for packed in matcher.records(in: leaf) {
                let key = CredentialLeaf.key(of: packed)
                guard key.starts(with: type), after?.lexicographicallyPrecedes(key) ?? true,
                    let summary = try? CredentialSummary(packed), filter.takes(summary)
                else { continue }
                guard found.count < limit else { return (found, found.last?.key) }
                if let record = Self.unpacked(packed) { found.append(record) }
            }
            remaining -= leaf.zone.count
            if remaining <= 0 {
                return (found, Array(leaf.records).last.map { Array(CredentialLeaf.key(of: $0)) })
            }
        }
        return (found, nil)
    }

    // MARK: Changing

    /// Puts records in, each in place of the one with its key, if there is one.
    /// - Returns: the leaves that changed.
    mutating func store(_ records: [CredentialRecord]) -> [CredentialLeaf] {
        var changed: [CredentialLeaf] = []
        var incoming: [(key: [UInt8], packed: [UInt8])] = records.map { record in
            var packed: [UInt8] = []
            packed.reserveCapacity(96)
            record.pack(into: &packed)
            return (record.key, packed)
        }
        incoming.sort { $0.key.lexicographicallyPrecedes($1.key) }
        var start = 0
        while start < incoming.count {
            let leaf = leaves.isEmpty ? 0 : position(of: incoming[start].key)
            var end = start + 1
            if leaf + 1 < leaves.count {
                let bound = leaves[leaf + 1].firstKey
                while end < incoming.count, incoming[end].key.lexicographicallyPrecedes(bound) { end += 1 }
            } else {
                end = incoming.count
            }
            changed += merge(incoming[start..<end].map(\.packed), into: leaf)
            start = end
        }
        return changed
    }

    /// Merges packed records, in order, into one leaf, and splits it where it gets too long.
    private mutating func merge(_ incoming: [[UInt8]], into position: Int) -> [CredentialLeaf] {
        let old = position < leaves.count ? leaves[position] : nil
        if incoming.count == 1, let leaf = old?.inserting(incoming[0]) {
            note(incoming[0][...], 1)
            leaves[position] = leaf
            return [leaf]
        }
        var merged: [ArraySlice<UInt8>] = []
        var bytes = 0
        var next = 0
        func take(_ record: ArraySlice<UInt8>) {
            merged.append(record)
            bytes += record.count
        }
        for record in old?.records ?? CredentialLeaf.Records(bytes: []) {
            let key = CredentialLeaf.key(of: record)
            while next < incoming.count,
                CredentialLeaf.key(of: incoming[next][...]).lexicographicallyPrecedes(key)
            {
                take(incoming[next][...])
                note(incoming[next][...], 1)
                next += 1
            }
            if next < incoming.count, CredentialLeaf.key(of: incoming[next][...]).elementsEqual(key) {
                note(record, -1)
                note(incoming[next][...], 1)
                take(incoming[next][...])
                next += 1
            } else {
                take(record)
            }
        }
        let isAppended = next == 0
        for record in incoming[next...] {
            take(record[...])
            note(record[...], 1)
        }
        // What grows at its end is filled up; what grows in the middle is cut into equal parts.
        let parts = (bytes + CredentialLeaf.longest - 1) / CredentialLeaf.longest
        let target = isAppended ? CredentialLeaf.longest : bytes / max(parts, 1) + 128
        let pieces = Self.cut(merged, at: min(target, CredentialLeaf.longest))
        var result: [CredentialLeaf] = []
        for (offset, piece) in pieces.enumerated() {
            let number = offset == 0 && old != nil ? leaves[position].number : UInt32(leaves.count)
            let leaf = CredentialLeaf(number: number, records: piece)
            if offset == 0, old != nil {
                leaves[position] = leaf
            } else {
                leaves.insert(leaf, at: position + offset)
            }
            result.append(leaf)
        }
        return result
    }

    private static func cut(_ records: [ArraySlice<UInt8>], at longest: Int) -> [ArraySlice<
        ArraySlice<UInt8>
    >] {
        var pieces: [ArraySlice<ArraySlice<UInt8>>] = []
        var start = 0
        var bytes = 0
        for (position, record) in records.enumerated() {
            if bytes > 0, bytes + record.count > longest {
                pieces.append(records[start..<position])
                start = position
                bytes = 0
            }
            bytes += record.count
        }
        pieces.append(records[start...])
        return pieces
    }

    private mutating func note(_ record: ArraySlice<UInt8>, _ difference: Int) {
        guard let summary = try? CredentialSummary(record) else { return }
        guard !summary.status.contains(.removed) else {
            removed += difference
            return
        }
        count += difference
        guard !summary.status.contains(.retired) else {
            retired += difference
            return
        }
        if summary.next != 0 { underWay += difference }
        let binding = Int(summary.binding)
        while inUse.count <= binding { inUse.append(0) }
        inUse[binding] += difference
        // Equal catalogs count alike, whatever was there before.
        while inUse.count > 1, inUse.last == 0 { inUse.removeLast() }
    }

    // MARK: Loading

    /// Takes a leaf that was read, in any order. `finishLoading` must follow.
    mutating func load(_ leaf: CredentialLeaf) {
        leaves.append(leaf)
        for record in leaf.records { note(record, 1) }
    }

    /// True when every credential is of a type, and has and gets keys of bindings, below these numbers.
    func refersOnly(toTypesBelow types: Int, bindingsBelow bindings: Int) -> Bool {
        leaves.allSatisfy { leaf in
            leaf.records.allSatisfy { record in
                let key = CredentialLeaf.key(of: record)
                guard let summary = try? CredentialSummary(record) else { return false }
                let type = Int(key[key.startIndex]) << 8 | Int(key[key.startIndex + 1])
                return type < types && summary.binding <= bindings && summary.next <= bindings
            }
        }
    }

    /// Brings loaded leaves into order.
    /// - Throws: when they overlap or one is missing.
    mutating func finishLoading() throws(PackedCredentialError) {
        leaves.sort { $0.firstKey.lexicographicallyPrecedes($1.firstKey) }
        for (leaf, following) in zip(leaves, leaves.dropFirst()) {
            var last: ArraySlice<UInt8> = []
            for record in leaf.records { last = CredentialLeaf.key(of: record) }
            guard last.lexicographicallyPrecedes(following.firstKey) else {
                throw PackedCredentialError(detail: "two leaves overlap")
            }
        }
        guard Set(leaves.map(\.number)) == Set((0..<leaves.count).map { UInt32($0) }) else {
            throw PackedCredentialError(detail: "a leaf of credentials is missing")
        }
    }
}
