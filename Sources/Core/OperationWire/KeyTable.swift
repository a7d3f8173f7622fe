// Every change to a token object yields a new directory, while threads and connections still use earlier ones. The
// objects are therefore stored in blocks, which the versions share. Changing a version, or comparing it with another,
// only reads the objects of the blocks that differ.

/// The objects of a directory, in the order of their numbers.
package struct KeyTable: Hashable, Sendable {
    /// What lookups need of a key, so that they do not read the key itself.
    private struct Summary: Hashable, Sendable {
        var number: UInt64
        var labelHash: Int
        var identifierHash: Int
        var isMasterKey: Bool

        init(_ key: Directory.Key) {
            (number, isMasterKey) = (key.number, key.isMasterKey)
            (labelHash, identifierHash) = (key.label.hashValue, key.identifier.hashValue)
        }
    }

    /// Never empty.
    private struct Block: Hashable, Sendable {
        /// The numbers of its keys, divided by `numbersInBlock`.
        var place: UInt64
        var keys: [Directory.Key] = []
        var summaries: [Summary] = []
    }

    private static let numbersInBlock: UInt64 = 128

    private var blocks: [Block] = []
    package private(set) var count: Int = 0

    /// Of several keys with one number, the last is kept.
    package init(_ keys: [Directory.Key] = []) {
        let isSorted: Bool = keys.indices.dropFirst().allSatisfy { keys[$0 - 1].number <= keys[$0].number }
        for key in isSorted ? keys : keys.sorted(by: { $0.number < $1.number }) { insert(key) }
    }

    package subscript(number number: UInt64) -> Directory.Key? {
        position(of: number).map { blocks[$0.block].keys[$0.offset] }
    }

    package func isMasterKey(_ number: UInt64) -> Bool {
        position(of: number).map { blocks[$0.block].summaries[$0.offset].isMasterKey } ?? false
    }

    package func keys(label: String) -> [Directory.Key] {
        let hash: Int = label.hashValue
        return keys { $0.labelHash == hash }.filter { $0.label == label }
    }

    package func keys(identifier: [UInt8]) -> [Directory.Key] {
        let hash: Int = identifier.hashValue
        return keys { $0.identifierHash == hash }.filter { $0.identifier == identifier }
    }

    /// Replaces the key with the same number, if there is one.
    package mutating func insert(_ key: Directory.Key) {
        let place: UInt64 = key.number / Self.numbersInBlock
        let block: Int = blocks.firstPosition { $0.place >= place }
        if block == blocks.count || blocks[block].place != place {
            blocks.insert(Block(place: place), at: block)
        }
        let offset: Int = blocks[block].summaries.firstPosition { $0.number >= key.number }
        if offset < blocks[block].keys.count, blocks[block].summaries[offset].number == key.number {
            (blocks[block].keys[offset], blocks[block].summaries[offset]) = (key, Summary(key))
            return
        }
        blocks[block].keys.insert(key, at: offset)
        blocks[block].summaries.insert(Summary(key), at: offset)
        count += 1
    }

    package mutating func remove(_ number: UInt64) {
        guard let found = position(of: number) else { return }
        blocks[found.block].keys.remove(at: found.offset)
        blocks[found.block].summaries.remove(at: found.offset)
        if blocks[found.block].keys.isEmpty { blocks.remove(at: found.block) }
        count -= 1
    }

    /// Inserts a key that has this number, or removes the number.
    package mutating func set(_ key: Directory.Key?, at number: UInt64) {
        if let key { insert(key) } else { remove(number) }
    }

    /// The numbers of the keys that were added, changed or removed, in ascending order.
    package func numbers(changedSince old: KeyTable) -> [UInt64] {
        var changed: [UInt64] = []
        blocks.align(with: old.blocks, by: { $0.place }) { _, new, old in
            // Arrays that share their storage are equal at once.
            guard new?.keys != old?.keys else { return }
            (new?.keys ?? []).align(with: old?.keys ?? [], by: { $0.number }) { number, new, old in
                if new != old { changed.append(number) }
            }
        }
        return changed
    }

    private func keys(where isWanted: (Summary) -> Bool) -> [Directory.Key] {
        var found: [Directory.Key] = []
        for block in blocks {
            for offset in block.summaries.indices where isWanted(block.summaries[offset]) {
                found.append(block.keys[offset])
            }
        }
        return found
    }

    private func position(of number: UInt64) -> Index? {
        let block: Int = blocks.firstPosition { $0.place >= number / Self.numbersInBlock }
        guard block < blocks.count else { return nil }
        let summaries: [Summary] = blocks[block].summaries
        let offset: Int = summaries.firstPosition { $0.number >= number }
        return offset < summaries.count && summaries[offset].number == number
            ? Index(block: block, offset: offset) : nil
    }
}

extension KeyTable: Collection, ExpressibleByArrayLiteral {
    package struct Index: Comparable, Sendable {
        fileprivate var block: Int
        fileprivate var offset: Int

        package static func < (one: Index, other: Index) -> Bool {
            (one.block, one.offset) < (other.block, other.offset)
        }
    }

    package init(arrayLiteral keys: Directory.Key...) { self.init(keys) }

    package var startIndex: Index { Index(block: 0, offset: 0) }
    package var endIndex: Index { Index(block: blocks.count, offset: 0) }

    package subscript(index: Index) -> Directory.Key { blocks[index.block].keys[index.offset] }

    package func index(after index: Index) -> Index {
        index.offset + 1 < blocks[index.block].keys.count
            ? Index(block: index.block, offset: index.offset + 1) : Index(block: index.block + 1, offset: 0)
    }
}

extension Array {
    /// A binary search. The condition must hold for all elements after the first one for which it holds.
    fileprivate func firstPosition(where condition: (Element) -> Bool) -> Int {
        var (low, high): (Int, Int) = (0, count)
        while low < high {
            let middle: Int = (low + high) / 2
            if condition(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }

    /// Visits each number of two ascending arrays once, with the elements that have it.
    fileprivate func align(
        with other: [Element], by number: (Element) -> UInt64, visit: (UInt64, Element?, Element?) -> Void
    ) {
        var (own, theirs): (Int, Int) = (0, 0)
        while own < count || theirs < other.count {
            let left: UInt64 = own < count ? number(self[own]) : .max
            let right: UInt64 = theirs < other.count ? number(other[theirs]) : .max
            let (isOwn, isTheirs): (Bool, Bool) = (
                own < count && left <= right, theirs < other.count && right <= left
            )
            visit(Swift.min(left, right), isOwn ? self[own] : nil, isTheirs ? other[theirs] : nil)
            if isOwn { own += 1 }
            if isTheirs { theirs += 1 }
        }
    }
}
