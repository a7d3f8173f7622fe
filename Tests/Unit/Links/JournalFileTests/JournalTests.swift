import ClusterModel
import Foundation
import JournalFile
import OperationWire
import Synchronization
import Testing

/// A node that publishes a key policy.
private final class Publisher {
    final class Counter: Sendable {
        let bytes = Mutex(0)
    }

    let url = FileManager.default.temporaryDirectory.appending(path: "journal-\(UUID())")
    let snapshots = Counter()
    var policy = KeyPolicy()
    lazy var writer = JournalWriter<KeyPolicy>(path: url.path) { [snapshots] path, bytes in
        snapshots.bytes.withLock { $0 += bytes.count }
        try Data(bytes).write(to: URL(filePath: path), options: .atomic)
    }

    deinit { try? FileManager.default.removeItem(at: url) }

    static func identifier(_ number: Int) -> [UInt8] { Array("key \(100_000 + number)".utf8) }

    func set(_ number: Int, signs: Bool? = true) throws {
        policy.keys[Self.identifier(number)] = signs.map { [ObjectAttribute(CKA.SIGN, $0)] }
        policy.appliedIndex += 1
        try writer.write(policy)
    }
}

@Suite struct JournalTests {
    @Test func everyReaderGetsTheLatestVersion() throws {
        var generator = SeededGenerator(seed: 5)
        let node = Publisher()
        var readers = [JournalReader<KeyPolicy>](repeating: JournalReader(), count: 3)
        for step in 0..<1_200 {
            if step % 500 == 499 { node.policy.packagesValidSince += 1 }
            try node.set(Int(generator.next() % 20), signs: [true, false, nil][Int(generator.next() % 3)])
            for (position, interval) in [1, 7, 400].enumerated() where step % interval == 0 {
                try #require(readers[position].update(from: node.url.path) == .changed)
                try #require(readers[position].value == node.policy)
                try #require(readers[position].update(from: node.url.path) == .unchanged)
            }
        }
    }

    @Test(arguments: [1_000, 4_000]) func snapshotsCostAtMostTwiceTheChanges(keys: Int) throws {
        let node = Publisher()
        for number in 0..<keys {
            node.policy.keys[Publisher.identifier(number)] = [ObjectAttribute(CKA.SIGN, true)]
        }
        try node.set(0)
        let first = node.snapshots.bytes.withLock { $0 }
        try node.set(0, signs: false)
        let record = try Data(contentsOf: node.url).count - first
        for step in 0..<2_000 { try node.set(step % keys, signs: step / keys % 2 == 1) }
        #expect(record == 72)
        #expect((1...2 * 2_001 * record).contains(node.snapshots.bytes.withLock { $0 } - first))
    }

    @Test func aRecordCountsOnlyOnceItIsComplete() throws {
        let node = Publisher()
        try node.set(1)
        try node.set(2)
        let (before, length) = (node.policy, try Data(contentsOf: node.url).count)
        try node.set(1, signs: nil)
        let whole = try Data(contentsOf: node.url)
        var reader = JournalReader<KeyPolicy>()
        for end in length...whole.count {
            try whole.prefix(end).write(to: node.url)
            #expect(reader.update(from: node.url.path) == .changed)
            #expect(reader.value == (end == whole.count ? node.policy : before))
        }
    }

    @Test func theRecordsOfAnotherFileAreNotApplied() throws {
        let (one, other) = (Publisher(), Publisher())
        try one.set(1)
        var reader = JournalReader<KeyPolicy>()
        reader.update(from: one.url.path)
        // Its snapshot has the same length and log index, so a record begins where the reader continues.
        try other.set(2)
        try other.set(3)
        try Data(contentsOf: other.url).write(to: one.url)
        #expect(reader.update(from: one.url.path) == .changed && reader.value == other.policy)
    }

    @Test func aDamagedFileLeavesTheLastVersionAndIsReplaced() throws {
        let node = Publisher()
        try node.set(1)
        var reader = JournalReader<KeyPolicy>()
        reader.update(from: node.url.path)
        try Data([1, 2, 3]).write(to: node.url)
        #expect(reader.update(from: node.url.path) == .malformed && reader.value == node.policy)
        try node.set(2)
        #expect(JournalReader<KeyPolicy>.read(node.url.path) == node.policy)
        try FileManager.default.removeItem(at: node.url)
        #expect(reader.update(from: node.url.path) == .unreadable(ENOENT))
        try node.set(3)
        #expect(reader.update(from: node.url.path) == .changed && reader.value == node.policy)
    }
}
