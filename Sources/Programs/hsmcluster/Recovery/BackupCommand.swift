// `hsmcluster backups save`: the catalog as a file, for the day when all nodes are lost.

import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

/// `hsmcluster backups save`.
struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "save",
        abstract: "Back up the catalog and the wrapped keys. No quorum is required.",
        discussion: """
            The backup contains master key labels and numbers, the names of application keys, cards, \
            accounts and the audit log. If a recovery key is enrolled, it also contains every exportable \
            key, wrapped. Restore the catalog with 'hsmclusterd restore' and keys with 'backups restore'.

            If no node can reach a quorum, the newest available state is written, marked as unconfirmed, and \
            the exit status is 3 unless you give --allow-stale.

            If the target is a directory, each backup gets a unique name, and --keep deletes the oldest \
            ones.

            With --copy-command, the backup counts as complete only if that program succeeds. It receives \
            the path of the file as its only argument.

            Examples:
              hsmcluster backups save cluster.backup
              hsmcluster backups save /var/backups/hsmcluster --keep 14
            """)

    @Argument(help: "The output file or directory.", completion: .file())
    var target: String

    @Option(help: ArgumentHelp("The number of backups to retain in the directory.", valueName: "number"))
    var keep: Int?

    @Flag(help: "Succeed even if no quorum confirms that the backup is up to date.")
    var allowStale = false

    @Option(
        help: ArgumentHelp(
            "A program that copies the backup off-site. Defaults to $HSMCLUSTER_BACKUP_COPY_COMMAND.",
            valueName: "program"), completion: .file())
    var copyCommand: String?

    @Option(help: ArgumentHelp("The time limit of the copy command (default: 60m).", valueName: "time"))
    var copyTimeout: TimeoutArgument?

    @OptionGroup var options: GlobalOptions

    func validate() throws {
        if let keep, !(1...10_000).contains(keep) { throw ValidationError("--keep must be 1 to 10000.") }
    }

    private struct Result: Encodable {
        var file: String
        var bytes: Int
        var appliedIndex: UInt64
        var ageMilliseconds: UInt64?
        var confirmed: Bool
        var keys: Int
        var excluded: [ExcludedKey]?
        var suspectKeys: [String]
    }

    /// One node's response.
    private struct Download {
        var backup: Backup
        var manifest: BackupManifest?

        init(_ backup: Backup) throws(CommandFailure) {
            self.backup = backup
            manifest = try BackupFile.manifest(of: backup.file, named: "The node's response")
        }

        /// Nodes of earlier versions report only when they last heard from a leader.
        var isConfirmed: Bool { manifest?.confirmed ?? (backup.ageMilliseconds ?? .max <= 5_000) }
    }

    /// The first confirmed backup, or else the newest. One node may be cut off from a quorum that the others have.
    private func download(_ access: ManagementClientConfiguration) async throws -> Download {
        var access = access
        let first = try await options.perform(access: access) { client throws(ManagementClientError) in
            try await client.backup()
        }
        var best = try options.reading { () throws(CommandFailure) in try Download(first) }
        for node in access.nodes.count > 1 ? access.nodes : [] where !best.isConfirmed {
            access.nodes = [node]
            let backup = try? await ManagementClient.with(access) { client throws(ManagementClientError) in
                try await client.backup()
            }
            guard let backup, let other = try? Download(backup) else { continue }
            if other.isConfirmed || backup.index > best.backup.index { best = other }
        }
        return best
    }

    func run() async throws {
        var isFolder: ObjCBool = false
        let isThere = FileManager.default.fileExists(atPath: target, isDirectory: &isFolder)
        guard keep == nil || isThere && isFolder.boolValue else {
            return try options.fail(
                .usage("--keep requires a directory, but \(target.printable) is not one."))
        }
        let file = isFolder.boolValue ? "\(target)/\(Self.prefix)\(Self.now)\(Self.suffix)" : target
        try options.reading { () throws(CommandFailure) in try WholeFile.check(file, besides: "") }
        let access = try options.resolved()
        let download = try await download(access)
        let (backup, manifest) = (download.backup, download.manifest)
        try options.reading { () throws(CommandFailure) in
            try WholeFile.write(Data(backup.file), to: file, isSecret: true)
        }
        let succeeds = download.isConfirmed || allowStale
        let suspect = manifest?.suspectKeys.map(\.name) ?? []
        if let keep, succeeds, suspect.isEmpty { try removeOldest(but: keep, including: file) }
        if options.output == .json {
            Output.json(
                Result(
                    file: file, bytes: backup.file.count, appliedIndex: backup.index.rawValue,
                    ageMilliseconds: backup.ageMilliseconds, confirmed: download.isConfirmed,
                    keys: manifest?.keys.count ?? 0, excluded: manifest?.excluded, suspectKeys: suspect))
        } else {
            print("\(file.printable): the catalog up to entry \(backup.index), \(backup.file.count) bytes")
            if let manifest { print(manifest.coverage) }
        }
        if succeeds { try options.reading { () throws(CommandFailure) in try copy(file) } }
        guard suspect.isEmpty else {
            Terminal.note(
                "The backup was written, but it is not complete, and no earlier one was deleted. Repair the "
                    + "faulty HSM, or run 'hsmcluster backups restore' if a key has no intact source. Then repeat the backup."
            )
            throw ExitCode(ExitStatus.failed)
        }
        guard !download.isConfirmed else { return await reportCompletion(access) }
        let age = backup.ageMilliseconds.map { "for \($0 / 1_000) s" } ?? "since it started"
        Terminal.note(
            "The backup was written, but no quorum confirmed it. The node has had no contact with a leader \(age), "
                + "so later changes may be missing."
                + (succeeds ? "" : " No copy command was run. To accept the backup, use --allow-stale.")
        )
        guard succeeds else { throw ExitCode(ExitStatus.unavailable) }
    }

    private func copy(_ file: String) throws(CommandFailure) {
        let variable = ProcessInfo.processInfo.environment["HSMCLUSTER_BACKUP_COPY_COMMAND"]
        guard let program = copyCommand ?? variable, !program.isEmpty else { return }
        let limit = copyTimeout?.duration ?? .seconds(3_600)
        guard let problem = ExternalProgram.run([program, URL(filePath: file).path], within: limit) else {
            return
        }
        throw .incomplete(
            "The backup was written, but not copied: \(problem).",
            whatToDo:
                "Correct the copy command, which must be the path of a program, or raise --copy-timeout. Then repeat the backup."
        )
    }

    /// The backup is safe even if this fails. An older node lacks the operation, and has counted the download.
    private func reportCompletion(_ access: ManagementClientConfiguration) async {
        do throws(ManagementClientError) {
            _ = try await ManagementClient.with(access) { client throws(ManagementClientError) in
                try await client.call(API.completeBackup)
            }
        } catch {
            guard error.clusterError?.httpStatus != 404 else { return }
            Terminal.note(
                "warning: no node has recorded the backup, so its age is not reset: \(error.detail)".printable
            )
        }
    }

    private static let prefix = "hsmcluster-"
    private static let suffix = ".backup"

    /// Sorts by time, and is a file name everywhere.
    private static var now: String {
        Date().ISO8601Format().replacingOccurrences(of: ":", with: "")
    }

    /// The new file is kept whatever its name, because a clock that is behind makes it sort first.
    private func removeOldest(but keep: Int, including file: String) throws {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: target)) ?? []
        let backups = names.filter { $0.hasPrefix(Self.prefix) && $0.hasSuffix(Self.suffix) }.sorted()
        for name in backups.filter({ "\(target)/\($0)" != file }).dropLast(keep - 1) {
            try FileManager.default.removeItem(atPath: "\(target)/\(name)")
        }
    }
}
