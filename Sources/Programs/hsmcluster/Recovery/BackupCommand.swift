// `hsmcluster backup`: the catalog as a file, for the day when all nodes are lost.

import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

/// `hsmcluster backup`.
struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create",
        abstract: "Back up the catalog and the wrapped keys. No quorum is required.",
        discussion: """
            The backup contains master key labels and numbers, the names of application keys, cards, \
            accounts and the audit log. If a recovery key is enrolled, it also contains every exportable \
            key, wrapped. Restore the catalog with 'hsmclusterd restore' and keys with 'backup restore'.

            If the target is a directory, each backup gets a unique name, and --keep deletes the oldest \
            ones.

            Examples:
              hsmcluster backup cluster.backup
              hsmcluster backup /var/backups/hsmcluster --keep 14
            """)

    @Argument(help: "The output file or directory.", completion: .file())
    var target: String

    @Option(help: ArgumentHelp("The number of backups to retain in the directory.", valueName: "number"))
    var keep: Int?

    @OptionGroup var options: GlobalOptions

    func validate() throws {
        if let keep, !(1...10_000).contains(keep) { throw ValidationError("--keep must be 1 to 10000.") }
    }

    private struct Result: Encodable {
        var file: String
        var bytes: Int
        var appliedIndex: UInt64
        var ageMilliseconds: UInt64?
        var keys: Int
        var excluded: [ExcludedKey]?
    }

    /// Above this age, the leader's heartbeats do not reach the node.
    private static let longestAge: UInt64 = 5_000

    func run() async throws {
        var isFolder: ObjCBool = false
        let isThere = FileManager.default.fileExists(atPath: target, isDirectory: &isFolder)
        guard keep == nil || isThere && isFolder.boolValue else {
            return try options.fail(
                .usage("--keep requires a directory, but \(target.printable) is not one."))
        }
        let file = isFolder.boolValue ? "\(target)/\(Self.prefix)\(Self.now)\(Self.suffix)" : target
        try options.reading { () throws(CommandFailure) in try WholeFile.check(file, besides: "") }
        var backup: Backup?
        try await options.perform { client throws(ManagementClientError) in backup = try await client.backup()
        }
        guard let backup else { return }
        let manifest = try options.reading { () throws(CommandFailure) in
            let manifest = try BackupFile.manifest(of: backup.file, named: "The node's response")
            try WholeFile.write(Data(backup.file), to: file, isSecret: true)
            return manifest
        }
        if let keep { try removeOldest(but: keep) }
        if options.output == .json {
            return Output.json(
                Result(
                    file: file, bytes: backup.file.count, appliedIndex: backup.index.rawValue,
                    ageMilliseconds: backup.ageMilliseconds, keys: manifest?.keys.count ?? 0,
                    excluded: manifest?.excluded))
        }
        print("\(file.printable): the catalog up to entry \(backup.index), \(backup.file.count) bytes")
        if let manifest { print(manifest.coverage) }
        if backup.ageMilliseconds ?? .max > Self.longestAge {
            let age = backup.ageMilliseconds.map { "for \($0 / 1_000) s" } ?? "since it started"
            Terminal.note("The node has had no contact with a leader \(age): later changes are missing.")
        }
    }

    private static let prefix = "hsmcluster-"
    private static let suffix = ".backup"

    /// Sorts by time, and is a file name everywhere.
    private static var now: String {
        Date().ISO8601Format().replacingOccurrences(of: ":", with: "")
    }

    private func removeOldest(but keep: Int) throws {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: target)) ?? []
        let backups = names.filter { $0.hasPrefix(Self.prefix) && $0.hasSuffix(Self.suffix) }.sorted()
        for name in backups.dropLast(keep) {
            try FileManager.default.removeItem(atPath: "\(target)/\(name)")
        }
    }
}
