import ClusterModel
import Foundation
import TestSelection
import Testing

// Repeats the committed inputs of the fuzzer in an ordinary test, without libFuzzer, and changes of them that a seeded
// generator makes: what was found once is not lost when nobody fuzzes. After a change of the seeds, this test, run with
// HSMCLUSTER_REWRITE=1, writes corpus and dictionaries anew, as `run --seeds` does.

/// A broken promise is a failure of the test, and not the end of it.
func hold(_ condition: Bool, _ promise: @autoclosure () -> String) {
    if !condition { Issue.record("broken promise: \(promise())") }
}

/// A target by its name.
struct NamedTarget: Sendable, CustomTestStringConvertible {
    let name: String
    let target: any FuzzTarget.Type

    var testDescription: String { name }

    static let all: [NamedTarget] = [
        .init(name: "ApplicationFrames", target: ApplicationFramesTarget.self),
        .init(name: "CBORItems", target: CBORItemsTarget.self),
        .init(name: "CardListFiles", target: CardListFilesTarget.self),
        .init(name: "CatalogCommands", target: CatalogCommandsTarget.self),
        .init(name: "CatalogRows", target: CatalogRowsTarget.self),
        .init(name: "ChannelHellos", target: ChannelHellosTarget.self),
        .init(name: "Configurations", target: ConfigurationsTarget.self),
        .init(name: "Hellos", target: HellosTarget.self),
        .init(name: "Identifiers", target: IdentifiersTarget.self),
        .init(name: "LinkFrames", target: LinkFramesTarget.self),
        .init(name: "ManagementRequests", target: ManagementRequestsTarget.self),
        .init(name: "NodeEvents", target: NodeEventsTarget.self),
        .init(name: "OperationMessages", target: OperationMessagesTarget.self),
        .init(name: "PeerMessages", target: PeerMessagesTarget.self),
        .init(name: "StoredValues", target: StoredValuesTarget.self),
        .init(name: "SubjectPublicKeys", target: SubjectPublicKeysTarget.self),
        .init(name: "TokenHostMessages", target: TokenHostMessagesTarget.self),
    ]
}

@Suite struct ReplayTests {
    static let folder = URL(filePath: #filePath).resolvingSymlinksInPath().deletingLastPathComponent()
        .deletingLastPathComponent()
    static let mayRewrite = ProcessInfo.processInfo.environment["HSMCLUSTER_REWRITE"] == "1"
    /// Changed inputs of each target; a bounded part of a test run.
    static let changes = TestSelection.longSimulations ? 400 : 50

    private func corpus(_ name: String) throws -> [(name: String, bytes: [UInt8])] {
        let folder = Self.folder.appending(path: "corpus/\(name)")
        return try FileManager.default.contentsOfDirectory(atPath: folder.path).sorted().map { file in
            (file, Array(try Data(contentsOf: folder.appending(path: file))))
        }
    }

    @Test func everyTargetIsRepeated() throws {
        let files = try FileManager.default.contentsOfDirectory(atPath: Self.folder.path)
        let targets = files.filter { $0.hasSuffix(".swift") }.map { String($0.dropLast(6)) }.sorted()
        #expect(NamedTarget.all.map(\.name) == targets)
    }

    @Test(arguments: NamedTarget.all)
    func theCommittedSeedsAreTheTargets(_ named: NamedTarget) throws {
        let folder = Self.folder.appending(path: "corpus/\(named.name)")
        let dictionary = Self.folder.appending(path: "dictionaries/\(named.name).dict")
        let seeds = try named.target.seeds()
        let words = dictionaryText(of: seeds)
        if Self.mayRewrite {
            try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
            for seed in seeds {
                try Data(seed.bytes).write(to: folder.appending(path: "\(seed.name).seed"))
            }
            if !words.isEmpty { try Data(words.utf8).write(to: dictionary) }
        }
        for seed in seeds {
            #expect(seed.bytes.count <= named.target.longestInput, "\(seed.name)")
            let committed = try? Data(contentsOf: folder.appending(path: "\(seed.name).seed"))
            #expect(committed.map(Array.init) == seed.bytes, "\(seed.name)")
        }
        #expect((try? String(contentsOf: dictionary, encoding: .utf8)) ?? "" == words)
    }

    @Test(arguments: NamedTarget.all)
    func theCorpusAndChangesOfItBreakNoPromise(_ named: NamedTarget) throws {
        let corpus = try corpus(named.name)
        try #require(!corpus.isEmpty)
        for (_, bytes) in corpus { named.target.check(bytes) }
        var generator = SeededGenerator(seed: 5)
        for number in 0..<Self.changes {
            var input = corpus[number % corpus.count].bytes
            for _ in 0..<Int.random(in: 1...3, using: &generator) {
                let place = Int.random(in: 0...input.count, using: &generator)
                switch Int.random(in: 0..<4, using: &generator) {
                case 0 where place < input.count:
                    input[place] ^= 1 << UInt8.random(in: 0..<8, using: &generator)
                case 1: input.insert(UInt8.random(in: 0...255, using: &generator), at: place)
                case 2: input.removeSubrange(place...)
                default:
                    if let other = corpus.randomElement(using: &generator)?.bytes {
                        input.insert(contentsOf: other.prefix(64), at: place)
                    }
                }
            }
            named.target.check(Array(input.prefix(named.target.longestInput)))
        }
    }

    @Test func theRowsOfEachTableAreACatalog() throws {
        for (name, bytes) in try corpus("CatalogRows") {
            let isRefused = ["farthest.seed", "two-active.seed", "key-twice.seed"].contains(name)
            #expect((CatalogRowsTarget.catalog(bytes) == nil) == isRefused, "\(name)")
        }
    }
}
