import ClusterModel
import Foundation
import KeyCatalog
import ManagementFixture
import Raft
import Storage
import Testing
import WireFormat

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
    static let third = Release(
        commit: "6117ce2", commands: 177, routes: 130,
        checkValues: ["8BAF47", "90A0B0", "FDE4FB", "EAC339", "916251", "EDA330", "6B0DD0"],
        auditRecords: 107, logEntries: 284, snapshotIndex: 1_366, entriesAfterSnapshot: 75)
    static let fourth = Release(
        commit: "e372065a", commands: 213, routes: 144,
        checkValues: ["8BAF47", "99F112", "FDE4FB", "F42999", "916251", "EDA330", "482E38"],
        auditRecords: 109, logEntries: 289, snapshotIndex: 1_377, entriesAfterSnapshot: 82)
    static let all = [first, second, third, fourth]
    /// The releases whose recording includes partitions, key states, a recovery key and etcd.
    static let sinceThird = Array(all.dropFirst(2))
    /// The releases whose recording includes sealed keys, declared mechanisms and bundles.
    static let sinceFourth = Array(all.dropFirst(3))
    static let root = URL(filePath: #filePath).resolvingSymlinksInPath().deletingLastPathComponent()

    var description: String { commit }
    var folder: URL { Self.root.appending(path: commit) }

    var isSinceThird: Bool { Self.sinceThird.contains { $0.commit == commit } }

    func bytes(_ name: String) throws -> [UInt8] { Array(try Data(contentsOf: folder.appending(path: name))) }

    func text(_ name: String) throws -> String {
        try String(contentsOf: folder.appending(path: name), encoding: .utf8)
    }

    /// Unpacks the archives into one temporary directory, which `body` may change.
    func withCopy<Result>(of archives: [String], body: (URL) async throws -> Result) async throws -> Result {
        let copy = FileManager.default.temporaryDirectory.appending(path: "released-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: copy, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: copy) }
        for archive in archives {
            let file = folder.appending(path: "\(archive).tar.gz").path
            let unpacked = try await Command.run("/usr/bin/tar", ["-xzf", file, "-C", copy.path])
            guard unpacked.status == 0 else { throw CommandError(text: unpacked.standardError) }
        }
        return try await body(copy)
    }

    /// Lets `body` look at, and change, a copy of a node's folder.
    func withNode<Result>(_ archive: String, _ body: (URL) throws -> Result) async throws -> Result {
        try await withCopy(of: [archive]) { try body($0.appending(path: "node-1")) }
    }

    /// Opens a copy of a node's databases, and checks that they needed no repair.
    func withStores<Result>(_ archive: String, _ body: (NodeStores) throws -> Result) async throws -> Result {
        try await withNode(archive) { folder in
            let voters: [UInt64] = archive == "sealed" ? [1] : [1, 2, 3]
            let stores = try NodeStores(
                directory: folder.path, cluster: "local", node: NodeID(1),
                initialConfiguration: VoterConfiguration(voters: voters.map { NodeID($0) }))
            #expect(stores.findings == [] && !stores.completedInstallation)
            return try body(stores)
        }
    }
}

extension Catalog {
    /// Applies log entries as a node does.
    mutating func replay(_ entries: [LogEntry]) throws {
        var changes: [RowChange] = []
        for entry in entries {
            switch entry.payload {
            case .command(let bytes):
                let command = try CBORDecoder.decode(CatalogCommand.self, from: bytes)
                _ = apply(command, term: entry.term, index: entry.index, changes: &changes)
            case .configuration(let members):
                let membership = Membership(
                    voters: members.voters, learners: members.learners, index: entry.index,
                    lineage: members.lineage)
                apply(membership, changes: &changes)
            default: break
            }
        }
    }

    func applicationKey(_ label: String) throws -> ManagedKey {
        try #require(keysInOrder.first { $0.applicationLabel == label })
    }
}

extension ApplicationObject {
    /// CKA_LABEL.
    var labelText: String { String(decoding: attributes.value(3) ?? [], as: UTF8.self) }
}
