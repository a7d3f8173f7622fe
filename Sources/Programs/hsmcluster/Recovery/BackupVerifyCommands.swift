import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import RecoveryKit

// `hsmcluster backups verify|record-verification`.

extension BackupCommands {
    struct Verify: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Check a backup file. No cluster is required.",
            discussion: """
                Checks the file's checksum and lists its keys. With the recovery key, it also unwraps and checks \
                every key in this process; do that only on a trusted machine. If a cluster is configured, the \
                result is recorded there.

                Examples:
                  hsmcluster backups verify cluster.backup
                  hsmcluster backups verify cluster.backup --share vault.share-1 --share vault.share-3
                """)

        @Argument(help: "The backup file.", completion: .file())
        var file: String

        @OptionGroup var recoveryKey: RecoveryKeyOptions
        @OptionGroup var options: GlobalOptions

        private struct Result: Encodable {
            var cluster: String?
            var createdAt: String?
            var confirmed: Bool?
            var recoveryKeys: [RecoveryKeyInfo]
            var keys: [Outcome]
            var excluded: [ExcludedKey]
            var verification: VerifiedBackup?
        }

        func run() async throws {
            let manifest = try options.reading { () throws(CommandFailure) in
                try BackupFile.manifest(at: file)
            }
            let decryptor = try options.reading { () throws(CommandFailure) in
                recoveryKey.isGiven ? try recoveryKey.decryptor(for: manifest) : nil
            }
            var outcomes: [Outcome] = (manifest?.keys ?? []).map { Outcome($0, "present") }
            var verification: VerifiedBackup?
            if let manifest, let decryptor {
                var found = VerifiedBackup(
                    cluster: manifest.cluster, createdAt: manifest.createdAt,
                    verifiedAt: Date().ISO8601Format(),
                    fingerprint: decryptor.publicKey.fingerprint)
                outcomes = manifest.keys.map { Self.verify($0, with: decryptor, into: &found) }
                found.failedKeys = outcomes.count(where: \.failed)
                verification = found
            }
            if options.output == .json {
                Output.json(
                    Result(
                        cluster: manifest?.cluster, createdAt: manifest?.createdAt,
                        confirmed: manifest?.confirmed,
                        recoveryKeys: manifest?.recoveryKeys ?? [], keys: outcomes,
                        excluded: manifest?.excluded ?? [], verification: verification))
            } else if let manifest {
                print(
                    "\(file): checksum correct; cluster '\(manifest.cluster)' at \(manifest.createdAt)"
                        .printable)
                if manifest.confirmed == false {
                    print("It was taken without a quorum, and may be older than that.")
                }
                print(manifest.coverage)
                if !outcomes.isEmpty { print(Outcome.table(outcomes, otherwise: "")) }
            } else {
                print("\(file.printable): checksum correct; written by an older version, without HSM keys")
            }
            if let verification, let problem = await record(verification) {
                Terminal.note(
                    "The result was not recorded in the cluster: \(problem.printable) See 'hsmcluster backups record-verification --help'."
                )
            }
            if outcomes.contains(where: \.failed) { throw ExitCode(ExitStatus.failed) }
        }

        private static func verify(
            _ key: BackupKey, with decryptor: any RecoveryDecryptor, into found: inout VerifiedBackup
        ) -> Outcome {
            let copies: BackupKey.Copies = key.open(with: decryptor)
            let differ: Bool = copies.opened.contains {
                $0.copy.suspect != true
                    && $0.key.contradicts(copies.opened[0].key, hasParityBits: key.isDESKey)
            }
            let doubtful: [WrappedCopy] = copies.damaged + (differ ? copies.opened.map(\.copy) : [])
            let room: Int = VerifiedBackup.damagedCopiesLimit - found.damagedCopies.count
            found.damagedCopies += doubtful.compactMap(\.key?.digest).prefix(room)
            guard !copies.opened.isEmpty else { return Outcome(key, copies.problem, failed: true) }
            guard !differ else {
                return Outcome(key, "its copies differ; a restore tries each", failed: true)
            }
            for copy in copies.damaged {
                Terminal.note(
                    "warning: the copy of \(key.name) from \(copy.wrappedBy?.rawValue ?? "one HSM") is damaged"
                        .printable)
            }
            return Outcome(key, "verified")
        }

        /// Returns the problem if it fails. It does not wait long, because backups are also verified after a disaster.
        private func record(_ verification: VerifiedBackup) async -> String? {
            guard var access = try? options.access().client else { return "No cluster is configured." }
            access.deadline = min(access.deadline, .seconds(10))
            do throws(ManagementClientError) {
                _ = try await ManagementClient.with(access) { client throws(ManagementClientError) in
                    try await client.call(
                        API.recordBackupVerification, body: verification, requestID: RequestOptions.fresh)
                }
                return nil
            } catch {
                return error.detail
            }
        }
    }

    struct RecordVerification: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Record a verification that ran on a machine without access to the cluster.",
            discussion: """
                The file is the output of 'backups verify --output json' with the recovery key. It contains no secret.

                Example:
                  hsmcluster backups record-verification verified.json
                """)

        @Argument(help: "The result of the verification.", completion: .file())
        var file: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        private struct Content: Decodable {
            var verification: VerifiedBackup
        }

        func run() async throws {
            let bytes: [UInt8] = try options.reading { () throws(CommandFailure) in
                try BackupFile.read(file, limit: 64 << 20)
            }
            guard let content = try? JSONDecoder().decode(Content.self, from: Data(bytes)) else {
                return try options.fail(
                    .usage(
                        "\(file.printable) does not contain a verification.",
                        whatToDo:
                            "Save the output of 'hsmcluster backups verify FILE --share ... --output json'."))
            }
            try await options.apply(
                API.recordBackupVerification, (), content.verification, request, as: RecoveryKeys.table)
        }
    }
}
