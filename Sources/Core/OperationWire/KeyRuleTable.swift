import ClusterModel

// Requests in progress keep the key policy with which they began, so a change to one dictionary of all keys would copy
// it. The rules are therefore divided among many dictionaries, which the versions of the policy share.

/// The rules of keys, by CKA_ID on the HSMs.
package struct KeyRuleTable: Hashable, Sendable {
    private static let shardCount: Int = 128

    private var shards: [[[UInt8]: [ObjectAttribute]]] = Array(repeating: [:], count: shardCount)

    package init() {}

    package subscript(identifier: [UInt8]) -> [ObjectAttribute]? {
        get { shards[Self.shard(of: identifier)][identifier] }
        set { shards[Self.shard(of: identifier)][identifier] = newValue }
    }

    package var all: [(identifier: [UInt8], rules: [ObjectAttribute])] {
        shards.flatMap { shard in shard.map { ($0.key, $0.value) } }
    }

    /// The keys whose rules were added, changed or removed.
    func identifiers(changedSince old: KeyRuleTable) -> [[UInt8]] {
        var changed: [[UInt8]] = []
        // Dictionaries that share their storage are equal at once.
        for (new, former) in zip(shards, old.shards) where new != former {
            for (identifier, rules) in new where former[identifier] != rules { changed.append(identifier) }
            for identifier in former.keys where new[identifier] == nil { changed.append(identifier) }
        }
        return changed
    }

    /// Every CKA_ID includes a random operation ID, so the sum of its bytes is evenly distributed.
    private static func shard(of identifier: [UInt8]) -> Int {
        Int(identifier.reduce(0, &+)) % shardCount
    }
}
