import ClusterModel
import OperationWire
import Testing

/// A node's list of one partition.
private struct Publisher {
    var keys: [UInt64: Directory.Key] = [:]
    var recent = ObjectListChanges()
    /// The copy that a token host keeps up to date from the journal.
    var followed = ObjectListChanges()
    var snapshots = 0

    mutating func publish(_ catalog: [UInt64: Directory.Key], at index: UInt64) throws {
        func entry(_ key: Directory.Key?) throws -> ObjectListChanges.Entry? {
            try key.map { .init(try $0.encoded(endpointCount: 0), isPrivate: $0.flags.contains(.isPrivate)) }
        }
        for number in Set(keys.keys).union(catalog.keys).sorted() where keys[number] != catalog[number] {
            recent.record(number, from: try entry(keys[number]), to: try entry(catalog[number]))
        }
        keys = catalog
        recent.complete(ObjectListHeader(digest: index, applied: index), endpoints: [])
        if let changes = recent.changes(since: followed) {
            try followed.apply(changes: changes)
        } else {
            (followed, snapshots) = (try ObjectListChanges(decoding: recent.encoded), snapshots + 1)
        }
        #expect(followed == recent)
    }

    func list(isPublic: Bool = false) -> Directory {
        Directory(
            epoch: 0, clusterName: "", tokenLabel: "", tokenSerialNumber: "", endpoints: [], mechanisms: [],
            keys: keys.values.filter { !isPublic || !$0.flags.contains(.isPrivate) }
                .sorted { $0.number < $1.number })
    }

    func reply(after index: UInt64, isPublic: Bool = false) throws -> ObjectListChanges? {
        try ObjectListChanges(decoding: recent.encoded).changes(after: index, isPublic: isPublic)
    }
}

private func object(_ number: UInt64, _ label: String, bytes: Int = 0) -> Directory.Key {
    Directory.Key(
        number: number, objectClass: CKO.DATA, keyType: 0, label: label, identifier: [], length: 0,
        flags: number % 2 == 0 ? .isPrivate : [],
        attributes: [.init(type: CKA.VALUE, value: [UInt8](repeating: 7, count: bytes))], replicas: [])
}

@Suite struct ObjectListChangesTests {
    @Test(arguments: [false, true]) func changesFromAnyNodeLeadToItsList(isPublic: Bool) throws {
        var generator = SeededGenerator(seed: 3)
        var catalog: [UInt64: Directory.Key] = [:]
        var nodes = [Publisher(), Publisher(), Publisher()]
        for node in nodes.indices { try nodes[node].publish(catalog, at: 1) }
        var (list, checksum, index) = (nodes[0].list(), UInt64(0), UInt64(1))
        for applied in 2...UInt64(400) {
            let number = UInt64.random(in: 1...30, using: &generator)
            catalog[number] = generator.next() % 3 == 0 ? nil : object(number, "version \(applied)")
            // Each node publishes several log entries at once, and not the same ones as the others.
            let node = Int.random(in: nodes.indices, using: &generator)
            try nodes[node].publish(catalog, at: applied)
            guard generator.next() % 4 == 0 else { continue }
            let changes = try #require(try nodes[node].reply(after: index, isPublic: isPublic))
            (list, checksum) = try #require(changes.applied(to: list, checksum: checksum))
            index = changes.header.applied
            #expect(list == nodes[node].list(isPublic: isPublic))
            #expect(checksum == ObjectListChanges.checksum(of: list))
        }
        #expect(index > 350)
        #expect(nodes.map(\.snapshots) == [0, 0, 0])
    }

    @Test func changesDoNotApplyToAnotherList() throws {
        var (node, other) = (Publisher(), Publisher())
        try node.publish([1: object(1, "new")], at: 1)
        try other.publish([1: object(1, "old")], at: 1)
        try node.publish([1: object(1, "new"), 2: object(2, "added")], at: 2)
        let changes = try #require(try node.reply(after: 1))
        let checksum = ObjectListChanges.checksum(of: other.list())
        #expect(changes.applied(to: other.list(), checksum: checksum) == nil)
    }

    @Test func publicChangesNameNoPrivateObject() throws {
        var (node, other) = (Publisher(), Publisher())
        try node.publish([2: object(2, "removed")], at: 1)
        try node.publish([1: object(1, "public"), 4: object(4, "private")], at: 2)
        try other.publish([:], at: 1)
        try other.publish([1: object(1, "public")], at: 2)
        #expect(try node.reply(after: 1, isPublic: true) == other.reply(after: 1, isPublic: true))
    }

    @Test(arguments: [1, 50]) func oldChangesAreDroppedAndNeverLeftOut(batch: UInt64) throws {
        var (node, catalog) = (Publisher(), [UInt64: Directory.Key]())
        var lists: [UInt64: Directory] = [:]
        for number in 1...UInt64(101) {
            catalog[number] = object(number, "large", bytes: 4_000)
            guard (number - 1) % batch == 0 else { continue }
            try node.publish(catalog, at: number)
            lists[number] = node.list()
        }
        #expect(node.recent.encoded.count < ObjectListHeader.pageBytes)
        #expect(try node.reply(after: 1) == nil)
        #expect(try node.reply(after: 101) != nil)
        for (index, list) in lists {
            guard let changes = try node.reply(after: index) else { continue }
            let checksum = ObjectListChanges.checksum(of: list)
            #expect(changes.applied(to: list, checksum: checksum)?.list == node.list())
        }
    }
}
