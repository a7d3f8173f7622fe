import ClusterModel
import OperationWire
import Testing

// A table, a directory or a policy that is changed step by step equals one that is built or decoded at once.

private func key(_ number: UInt64, _ label: String, partition: SlotNumber = 1) -> Directory.Key {
    var key = Directory.Key(
        number: number, objectClass: CKO.SECRET_KEY, keyType: 0x1F, label: label,
        identifier: Array(label.utf8),
        length: 32, flags: [], replicas: [.init(endpoint: 0, identifier: [7])])
    key.partition = partition
    return key
}

private func directory(endpoints: [String] = ["hsm-a"], keys: [Directory.Key] = []) -> Directory {
    var directory = Directory(
        epoch: 1, clusterName: "c", tokenLabel: "c", tokenSerialNumber: "1",
        endpoints: endpoints.map { .init(name: $0, service: .inService, socketPath: "") }, mechanisms: [],
        keys: keys)
    directory.slots = [.init(number: 2, tokenLabel: "shop", serialNumber: "2", digest: 0)]
    return directory
}

@Suite struct DirectoryChangesTests {
    @Test func aTableAgreesWithADictionary() throws {
        var generator = SeededGenerator(seed: 7)
        var (table, model): (KeyTable, [UInt64: Directory.Key]) = ([], [:])
        var (earlier, earlierModel) = (table, model)
        for step in 0..<1_000 {
            let number = UInt64.random(in: 1...60, using: &generator) * 17 + generator.next() % 2 << 32
            let label = String(repeating: "k", count: Int.random(in: 0...3, using: &generator))
            model[number] = label.isEmpty ? nil : key(number, label)
            table.set(model[number], at: number)
            let sorted = model.values.sorted { $0.number < $1.number }
            try #require(Array(table) == sorted && table.count == sorted.count)
            try #require(table == KeyTable(sorted.reversed()))
            try #require(table[number: number] == model[number] && table[number: number + 1] == nil)
            try #require(table.isMasterKey(number) == (model[number]?.isMasterKey == true))
            try #require(table.keys(label: "kk") == sorted.filter { $0.label == "kk" })
            try #require(table.keys(identifier: [107]) == sorted.filter { $0.label == "k" })
            let changed = Set(model.keys).union(earlierModel.keys).filter { model[$0] != earlierModel[$0] }
            try #require(table.numbers(changedSince: earlier) == changed.sorted())
            if step % 20 == 0 { (earlier, earlierModel) = (table, model) }
        }
    }

    @Test func changesAndTheEncoderLeadToTheSameDirectoryAsASnapshot() throws {
        var generator = SeededGenerator(seed: 8)
        var (node, follower, encoder) = (directory(), directory(), DirectoryEncoder())
        // More epochs than a byte has values, so that cached checksums are used, also after a block has changed.
        for epoch in 2...UInt64(600) {
            let number = UInt64.random(in: 1...100, using: &generator) * 17
            node.epoch = epoch * 4_099
            node.keys.remove(number)
            node.partitionObjects.remove(number)
            switch generator.next() % 6 {
            case 0, 1: node.keys.insert(key(number, "key \(epoch)"))
            case 2: node.partitionObjects.insert(key(number, "object \(epoch)", partition: 2))
            case 3: node.slots[0].digest = epoch
            case 4: node.endpoints[0].weight = UInt32(epoch)
            default: break
            }
            try #require(try Directory(decoding: Array(encoder.encode(node).joined())) == node)
            guard generator.next() % 3 == 0 else { continue }
            try follower.apply(changes: #require(node.changes(since: follower)))
            try #require(follower == node)
        }
    }

    @Test func changesAreAsLongForManyObjectsAsForFew() throws {
        let lengths = try [10, 5_000].map { count in
            let old = directory(keys: (1...count).map { key(UInt64($0), "key") })
            var new = old
            new.keys.insert(key(7, "renamed"))
            new.keys.remove(3)
            new.slots[0].digest = 5
            return try #require(new.changes(since: old)).count
        }
        #expect(lengths == [159, 159])
    }

    @Test func changesApplyOnlyToTheirOwnDirectory() throws {
        var (new, other) = (directory(keys: [key(1, "a")]), directory())
        (new.epoch, other.epoch) = (2, 9)
        let before = other
        #expect(throws: WireError.wrongFormat) {
            try other.apply(changes: new.changes(since: directory()) ?? [])
        }
        #expect(other == before)
        #expect(new.changes(since: directory(endpoints: ["hsm-b"])) == nil)
        // The replicas of the objects that stay would refer to an endpoint that is gone.
        var two = directory(endpoints: ["hsm-a", "hsm-b"])
        new.loginRequired = false
        #expect(throws: WireError.wrongFormat) {
            try two.apply(changes: new.changes(since: directory()) ?? [])
        }
    }

    @Test func changesLeadToTheSamePolicyAsASnapshot() throws {
        var generator = SeededGenerator(seed: 11)
        func draw(_ limit: UInt64) -> UInt64 { generator.next() % limit }
        var (node, host) = (KeyPolicy(), KeyPolicy())
        var snapshots = 0
        for index in 1...UInt64(300) {
            let rules = [ObjectAttribute(CKA.SIGN, draw(2) == 0), ObjectAttribute(CKA.DERIVE, draw(2) == 0)]
            node.keys[[UInt8](repeating: UInt8(draw(200)), count: 26)] = draw(3) == 0 ? nil : rules
            node.appliedIndex = index
            if index % 100 == 0 { node.access = node.access.isEmpty ? [1, 2, 3] : [] }
            if let changes = node.changes(since: host) {
                try host.apply(changes: changes)
            } else {
                host = try KeyPolicy(decoding: node.encode())
                snapshots += 1
            }
            try #require(host == node)
        }
        #expect(snapshots == 3)
    }
}
