import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import RecoveryKit

// `hsmcluster recovery-keys`: the keys under which backups contain the cluster's keys.

struct RecoveryKeys: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recovery-keys", abstract: "Create, enrol and rotate the keys that protect key backups.",
        discussion: """
            Once a recovery key is enrolled, the HSMs wrap every exportable key for it, and backups contain the \
            wrapped keys. To rotate it, add a new one, remove the old one and take a backup.
            """,
        subcommands: [List.self, ShowCommand<RecoveryKeyInfo>.self, Create.self, Add.self, Remove.self],
        defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the recovery keys and the number of keys that each covers.",
            discussion: "Example:\n  hsmcluster recovery-keys list")

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                RecoveryKeys.show(try await client.call(API.getRecovery), options)
            }
        }
    }

    struct Create: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "generate",
            abstract: "Generate a recovery key and split it into shares. No cluster is required.",
            discussion: """
                Run this on an offline machine. It writes the public key to NAME.pem and the shares to NAME.share-1, \
                NAME.share-2 and so on. The complete private key is never written.

                Example:
                  hsmcluster recovery-keys generate vault-2027 --shares 3 --threshold 2 --to /media/ceremony
                """)

        @Argument(help: "A name for the key and its files.")
        var name: String

        @Option(help: ArgumentHelp("The number of custodians.", valueName: "number"))
        var shares: UInt8 = 3

        @Option(help: ArgumentHelp("The number of shares that a restore needs.", valueName: "number"))
        var threshold: UInt8 = 2

        @Option(help: ArgumentHelp("The output directory.", valueName: "directory"), completion: .directory)
        var to = "."

        @OptionGroup var options: GlobalOptions

        private struct Result: Encodable {
            var fingerprint: String
            var publicKey: String
            var shares: [String]
        }

        func validate() throws {
            guard threshold >= 2, threshold <= shares else {
                throw ValidationError("--threshold must be at least 2 and at most --shares.")
            }
            guard (1...64).contains(name.utf8.count), name.utf8.allSatisfy(NameAlphabet.contains) else {
                throw ValidationError("The name must have 1 to 64 letters, digits, '.', '_' or '-'.")
            }
        }

        func run() throws {
            let result = try options.reading(write)
            guard options.output == .text else { return Output.json(result) }
            print(
                """
                Recovery key \(name), fingerprint \(result.fingerprint). Any \(threshold) of these shares restore it:
                \(result.shares.map { "  " + $0.printable }.joined(separator: "\n"))
                Give each share to one custodian and delete it here. Then enrol the public key:
                  hsmcluster recovery-keys add \(name) \(result.publicKey.printable)
                """)
        }

        private func write() throws(CommandFailure) -> Result {
            var result = Result(
                fingerprint: "", publicKey: "\(to)/\(name).pem",
                shares: (1...shares).map { "\(to)/\(name).share-\($0)" })
            for path in [result.publicKey] + result.shares {
                try WholeFile.check(path, besides: "")
                guard access(path, F_OK) != 0 else {
                    throw .usage("\(path) already exists.", whatToDo: "Use another name.")
                }
            }
            let key: RSAKey
            let parts: [UInt8: [UInt8]]
            do throws(RecoveryError) {
                key = try RSAKey(generatingBits: 3_072)
                var secret = key.privateDER
                defer { secret.erase() }
                parts = try SecretSharing.split(secret, into: shares, threshold: threshold)
            } catch {
                throw .recovery("The recovery key cannot be created: \(error).")
            }
            result.fingerprint = key.publicKey.fingerprint
            for (number, data) in parts {
                var share = RecoveryShare(
                    name: name, fingerprint: result.fingerprint, number: number, threshold: threshold,
                    data: Hex.encode(data))
                share.checksum = share.expectedChecksum
                try WholeFile.write(
                    Output.encoded(share) + [0x0A], to: result.shares[Int(number) - 1], isSecret: true,
                    mayReplace: false)
            }
            // Last, so that a key whose shares could not be written cannot be enrolled.
            let body = Data(key.publicDER).base64EncodedString(options: [
                .lineLength64Characters, .endLineWithLineFeed,
            ])
            let pem = "-----BEGIN PUBLIC KEY-----\n\(body)\n-----END PUBLIC KEY-----\n"
            try WholeFile.write(Data(pem.utf8), to: result.publicKey, isSecret: false, mayReplace: false)
            return result
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Enrol a recovery key. Its holders can recover every exportable key from a backup.",
            discussion: "Example:\n  hsmcluster recovery-keys add vault-2027 vault-2027.pem")

        @Argument(help: "A name for the key.")
        var name: String

        @Argument(
            help: "An RSA public key or certificate of 2048 to 4096 bits, in PEM or DER.", completion: .file()
        )
        var file: String

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let key = try options.reading(publicKey)
            try options.confirm(
                yes,
                "Every exportable key will be wrapped for the recovery key with fingerprint \(key.fingerprint).",
                "Enrol it?")
            let change = AddRecoveryKey(name: name, modulus: Hex.encode(key.modulus))
            var status = RecoveryStatus()
            var pending: Int { status.recoveryKeys.first { $0.name == name }?.pendingKeys ?? 0 }
            try await options.perform { client throws(ManagementClientError) in
                status = try await client.call(API.addRecoveryKey, body: change, requestID: request.idOrNew)
                var previous = Int.max
                while (1..<previous).contains(pending) {
                    previous = pending
                    try? await Task.sleep(for: .seconds(5))
                    status = try await client.call(API.getRecovery)
                }
            }
            RecoveryKeys.show(status, options)
            guard pending > 0 else { return }
            Terminal.note("Not finished: \(pending) keys have not been wrapped yet. See 'hsmcluster status'.")
            throw ExitCode(ExitStatus.pending)
        }

        private func publicKey() throws(CommandFailure) -> TransportPublicKey {
            var der = try BackupFile.read(file, limit: 64 << 10)
            if let parts = (try? PlainText.string(der))?.components(separatedBy: "-----"), parts.count >= 5 {
                guard !parts[1].contains("PRIVATE") else {
                    throw .usage("\(file) contains a private key.", whatToDo: "Enrol only the public key.")
                }
                der = Array(Data(base64Encoded: parts[2].filter { !$0.isWhitespace }) ?? Data())
            }
            do throws(RecoveryError) {
                let key = try RSAKey(publicDER: der).publicKey
                guard key.publicExponent == [1, 0, 1] else {
                    throw RecoveryError("its public exponent is not 65537")
                }
                return key
            } catch {
                throw .usage("\(file): \(error).")
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove a recovery key. It still opens the backups that were taken before.",
            discussion: "Example:\n  hsmcluster recovery-keys remove vault-2026")

        @Argument(help: "The name of the recovery key.")
        var name: String

        @Flag(help: "Remove it even if some keys are wrapped for no other recovery key.")
        var force = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            var isKnown = true
            try await options.perform { client throws(ManagementClientError) in
                let known = try await client.call(API.getRecovery).recoveryKeys
                isKnown = request.requestID != nil || known.contains { $0.name == name }
                guard isKnown else { return }
                let change = RemoveRecoveryKey(name: name, force: force)
                RecoveryKeys.show(
                    try await client.call(API.removeRecoveryKey, body: change, requestID: request.idOrNew),
                    options)
            }
            if !isKnown { try options.fail(.usage("No recovery key is named '\(name)'.")) }
        }
    }

    private static func show(_ status: RecoveryStatus, _ options: GlobalOptions) {
        if options.output == .json { Output.json(status.recoveryKeys) } else { print(table(status)) }
    }

    static func table(_ status: RecoveryStatus) -> String {
        var table = Table(
            "RECOVERY KEY", "FINGERPRINT", "ENROLLED", "KEYS WRAPPED", "BY TWO HSMS", "LAST VERIFIED")
        for key in status.recoveryKeys {
            let verified = key.lastVerification.map { $0.at + ($0.failedKeys > 0 ? " (FAILED)" : "") }
            table.add(
                key.name, key.fingerprint, key.enrolledAt, "\(key.keys) of \(status.keys)",
                key.keysWrappedTwice?.description ?? "-", verified ?? "never")
        }
        return table.text(otherwise: "No recovery key is enrolled, so backups contain no HSM keys.")
    }
}
