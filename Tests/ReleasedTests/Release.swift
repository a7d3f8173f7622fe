import Foundation
import ManagementFixture

// What `record` has kept of a release.

struct Release: CustomStringConvertible {
    let commit: String
    let commands: Int
    let routes: Int
    /// Of the master keys; those of generated keys differ between recordings.
    let checkValues: [String]
    let auditRecords: Int
    let logEntries: Int
    let snapshotIndex: UInt64
    let entriesAfterSnapshot: Int

    static let first = Release(
        commit: "0fe2e40", commands: 89, routes: 70,
        checkValues: ["8BAF47", "F4E810", "FDE4FB", "081D0B", "916251", "FDE4FB", "530D26"],
        auditRecords: 61, logEntries: 151, snapshotIndex: 1_227, entriesAfterSnapshot: 69)
    static let second = Release(
        commit: "2e65126", commands: 112, routes: 79,
        checkValues: ["8BAF47", "4D6FDF", "FDE4FB", "AD01F4", "916251", "EDA330", "B88825"],
        auditRecords: 59, logEntries: 151, snapshotIndex: 1_221, entriesAfterSnapshot: 69)
    static let all = [first, second]
    static let root = URL(filePath: #filePath).resolvingSymlinksInPath().deletingLastPathComponent()

    var description: String { commit }
    var folder: URL { Self.root.appending(path: commit) }

    func text(_ name: String) throws -> String {
        try String(contentsOf: folder.appending(path: name), encoding: .utf8)
    }

    /// Lets `body` look at, and change, a copy of a node's folder.
    func withNode<Result>(_ archive: String, _ body: (URL) throws -> Result) async throws -> Result {
        let copy = FileManager.default.temporaryDirectory.appending(path: "released-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: copy, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: copy) }
        let file = folder.appending(path: "\(archive).tar.gz").path
        let unpacked = try await Command.run("/usr/bin/tar", ["-xzf", file, "-C", copy.path])
        guard unpacked.status == 0 else { throw CommandError(text: unpacked.standardError) }
        return try body(copy.appending(path: "node-1"))
    }
}
