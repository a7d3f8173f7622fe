import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel
import RecoveryKit

// `hsmcluster backups restore|status`.

struct BackupCommands: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backups", abstract: "Take, verify and restore backups.",
        discussion: """
            Without a subcommand, takes a backup; see 'hsmcluster backups save --help'.

            Examples:
              hsmcluster backups save cluster.backup
              hsmcluster backups save /var/backups/hsmcluster --keep 14
            """,
        subcommands: [BackupCommand.self, Verify.self, RecordVerification.self, Restore.self, Status.self],
        defaultSubcommand: Status.self)

    /// The result for one key.
    struct Outcome: Encodable {
        var number: UInt64
        var label: String
        var type: String
        var result: String
        var failed = false

        init(_ key: BackupKey, _ result: String, failed: Bool = false) {
            (number, label, type) = (key.number, key.label, key.type)
            self.result = result
            self.failed = failed
        }

        static func table(_ outcomes: [Outcome], otherwise: String) -> String {
            var table = Table("KEY", "NUMBER", "TYPE", "RESULT")
            for outcome in outcomes {
                table.add(
                    outcome.label, "\(outcome.number)", outcome.type,
                    (outcome.failed ? "FAILED: " : "") + outcome.result)
            }
            return table.text(otherwise: otherwise)
        }
    }

    struct Restore: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Restore keys from a backup to the HSMs of a running cluster.",
            discussion: """
                Restores every key that the cluster knows but can no longer copy from an HSM. With --only, restores \
                those keys, even purged ones. If the nodes are lost too, run 'hsmclusterd restore' first.

                Each key is unwrapped in this process and wrapped again for each HSM, so run the command on a \
                trusted machine. It is safe to repeat.

                Examples:
                  hsmcluster backups restore cluster.backup --share vault.share-1 --share vault.share-3
                  hsmcluster backups restore cluster.backup --only web --module ./token.so --token pkcs11:token=vault
                """)

        @Argument(help: "The backup file.", completion: .file())
        var file: String

        @Option(
            help: ArgumentHelp("The label or number of a key to restore; may be repeated.", valueName: "key"))
        var only: [String] = []

        @Option(help: ArgumentHelp("With --only, the partition that the key was in.", valueName: "name"))
        var partition: String?

        @Flag(help: "With sealed replication, accept the HSMs' fingerprints. Required without a terminal.")
        var yes = false

        @OptionGroup var recoveryKey: RecoveryKeyOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        private struct Result: Encodable {
            var keys: [Outcome] = []
            /// Keys that the cluster needs and the backup does not contain.
            var missing: [String] = []
        }

        func validate() throws {
            guard recoveryKey.isGiven else { throw ValidationError("Give --share, or --module and --token.") }
            guard !only.isEmpty || partition == nil else {
                throw ValidationError("--partition needs --only.")
            }
        }

        func run() async throws {
            let manifest = try options.reading { () throws(CommandFailure) in
                try BackupFile.manifest(at: file)
            }
            let decryptor = try options.reading { () throws(CommandFailure) in
                try recoveryKey.decryptor(for: manifest)
            }
            let all = manifest?.keys ?? []
            guard partition == nil || all.allSatisfy({ $0.partition != nil }) else {
                return try options.fail(
                    .usage(
                        "This backup is from a version that did not list partitions.",
                        whatToDo: "Omit --partition, and use a key number from 'hsmcluster backups verify'."))
            }
            let candidates = all.filter { partition == nil || $0.partition == partition }
            var keys = only.isEmpty ? candidates : []
            for name in only {
                let numbered = candidates.filter { "\($0.number)" == name }
                let named = numbered.isEmpty ? candidates.filter { $0.label == name } : numbered
                guard named.count == 1 else {
                    let place = partition.map { " in partition \($0)" } ?? ""
                    return try options.fail(
                        .usage(
                            "The backup has \(named.count) keys named '\(name)'\(place).",
                            whatToDo:
                                "Give the key's --partition, or its number from 'hsmcluster backups verify'.")
                    )
                }
                if !keys.contains(where: { $0.id == named[0].id }) { keys += named }
            }
            var result = Result()
            var isUnknown = false
            var unconfirmed: CommandFailure?
            try await options.perform { client throws(ManagementClientError) in
                // Absent if the node is older.
                let sealing = try? await client.call(API.getSealing)
                let status = try await Self.statusOnceEnrolled(client, seals: sealing?.state == "active")
                if keys.contains(where: { sealing?.seals($0) == true }) {
                    unconfirmed = objection(to: status.tokens)
                }
                guard unconfirmed == nil else { return }
                let states = try await client.call(API.listKeyStates)
                let (needed, saved) = (Set(status.keysToRestore), Set(keys.map(\.id)))
                isUnknown = only.isEmpty && !saved.isEmpty && saved.isDisjoint(with: states.map(\.id))
                guard !isUnknown else { return }
                let present = Set(states.filter { !$0.replicas.isEmpty || $0.state == "active" }.map(\.id))
                for key in keys {
                    if !only.isEmpty || needed.contains(key.id) {
                        let isSealed = sealing?.seals(key) == true
                        do throws(ManagementClientError) {
                            result.keys.append(try await restore(key, isSealed, decryptor, status, client))
                        } catch {
                            Terminal.endProgress()
                            if options.output == .text, keys.count > 1 {
                                print(
                                    Outcome.table(
                                        result.keys + [Outcome(key, "the restore stopped here")],
                                        otherwise: ""))
                            }
                            throw error
                        }
                    } else if key.kcv != nil, !states.contains(where: { $0.id == key.id }) {
                        // A master key stays in the catalog when it is purged.
                        let advice = "newer than the catalog; use --only before its label is allocated again"
                        result.keys.append(Outcome(key, advice, failed: true))
                    } else if status.keysBelowMinimum?.contains(key.id) == true {
                        let advice = "below the minimum number of replicas; add or refill an HSM"
                        result.keys.append(Outcome(key, advice, failed: true))
                    } else {
                        let isPresent = present.contains(key.id)
                        result.keys.append(
                            Outcome(
                                key, isPresent ? "already present" : "skipped: purged or unknown; use --only")
                        )
                    }
                    if Terminal.showsProgress {
                        Terminal.progress("\(result.keys.count) of \(keys.count) keys")
                    }
                }
                Terminal.endProgress()
                guard only.isEmpty else { return }
                result.missing = states.filter { needed.contains($0.id) && !saved.contains($0.id) }.map(
                    \.label)
            }
            if let unconfirmed { return try options.fail(unconfirmed) }
            guard !isUnknown else {
                return try options.fail(
                    .recovery(
                        "This cluster knows none of the keys in the backup, so none was restored.",
                        whatToDo:
                            "Restore the catalog with 'hsmclusterd restore' first, or select keys with --only."
                    ))
            }
            if options.output == .json {
                Output.json(result)
            } else {
                print(Outcome.table(result.keys, otherwise: "The backup contains no keys."))
                for label in result.missing { print("Needed but not in this backup: \(label.printable)") }
            }
            guard result.missing.isEmpty, !result.keys.contains(where: \.failed) else {
                throw ExitCode(ExitStatus.failed)
            }
        }

        /// An HSM that has just been added or refilled may take minutes to generate its transport key.
        private static func statusOnceEnrolled(_ client: ManagementClient, seals: Bool)
            async throws(ManagementClientError)
            -> RecoveryStatus
        {
            for round in 0..<120 {
                let starting = try await client.call(API.getStatus).endpoints.filter { $0.state == .starting }
                    .map(
                        \.name)
                let untested =
                    seals ? try await client.call(API.getSealing).endpoints.filter { $0.enforces == nil } : []
                // Last, so that it has the keys of the HSMs that the other responses show as ready.
                let status = try await client.call(API.getRecovery)
                let isStarting = status.tokens.contains { token in
                    token.transportKey == nil
                        ? starting.contains(token.endpoint)
                        : untested.contains { $0.endpoint == token.endpoint }
                }
                guard isStarting else { return status }
                if round == 0 { Terminal.note("Waiting up to two minutes for HSMs that are starting.") }
                try? await Task.sleep(for: .seconds(1))
            }
            return try await client.call(API.getRecovery)
        }

        /// Restoring all keys only repairs replicas, and must not wait for an approval to return uses.
        private func send(_ body: RestoreKey, _ client: ManagementClient) async throws(ManagementClientError)
            -> KeyLifecycleInfo
        {
            guard !only.isEmpty else {
                return try await client.call(API.restoreKey, body: body, requestID: RequestOptions.fresh)
            }
            var complete = body
            complete.restoreUses = true
            do {
                return try await client.call(API.restoreKey, body: complete, requestID: request.idOrNew)
            } catch {
                guard case .problem(let problem) = error.kind else { throw error }
                // An approval covers one key, so the others need requests of their own.
                if problem.code == .requestIDConflict, only.count > 1 {
                    return try await client.call(
                        API.restoreKey, body: complete, requestID: RequestOptions.fresh)
                }
                // An older node rejects the member by its name.
                guard problem.detail.contains("'restoreUses'") else { throw error }
                return try await client.call(API.restoreKey, body: body, requestID: request.idOrNew)
            }
        }

        /// A node could name a key of its own as an HSM's, so the custodians see what sealed keys are wrapped for.
        private func objection(to tokens: [TokenOwnerInfo]) -> CommandFailure? {
            let lines = tokens.compactMap { token in
                token.sealedTransportKey.map { "  \(token.endpoint): \($0.fingerprint)".printable }
            }
            guard !lines.isEmpty else { return nil }
            Terminal.note(
                "Master keys will be wrapped for these sealed transport keys:\n"
                    + lines.joined(separator: "\n"))
            guard !yes else { return nil }
            guard Terminal.isInteractive else {
                return .usage(
                    "The fingerprints cannot be confirmed without a terminal.",
                    whatToDo: "Compare them with those that the HSMs' officers have verified, then add --yes."
                )
            }
            return Terminal.confirms("Have the HSMs' officers verified these fingerprints?") ? nil : .declined
        }

        private func restore(
            _ key: BackupKey, _ isSealed: Bool, _ decryptor: any RecoveryDecryptor, _ status: RecoveryStatus,
            _ client: ManagementClient
        ) async throws(ManagementClientError) -> Outcome {
            let copies = key.open(with: decryptor)
            var outcome = Outcome(key, copies.problem, failed: true)
            // Only the cluster can tell which of two different values is right, if the key has no check value.
            var tried: [OpenedKey] = []
            for (_, opened) in copies.opened
            where outcome.failed && !tried.contains(where: opened.isIdentical) {
                tried.append(opened)
                outcome = try await restore(key, from: opened, isSealed, status, client)
            }
            return outcome
        }

        private func restore(
            _ key: BackupKey, from opened: OpenedKey, _ isSealed: Bool, _ status: RecoveryStatus,
            _ client: ManagementClient
        ) async throws(ManagementClientError) -> Outcome {
            var body = RestoreKey(record: key.record, copies: [:])
            do throws(RecoveryError) {
                for token in status.tokens {
                    guard let destination = isSealed ? token.sealedTransportKey : token.transportKey else {
                        continue
                    }
                    body.copies[token.endpoint.rawValue] = try opened.wrapped(for: destination).map(
                        WrappedCopy.init)
                }
            } catch {
                return Outcome(key, error.description, failed: true)
            }
            do {
                let info = try await send(body, client)
                let writable = info.replicas.map(\.rawValue).filter { body.copies[$0] != nil }.joined(
                    separator: ", ")
                let state = info.undeletable ? "deleted; use 'hsmcluster keys undelete'" : info.state
                let parts = [info.warning, "verified on \(writable)", state == "active" ? nil : state]
                return Outcome(
                    key, parts.compactMap(\.self).joined(separator: "; "), failed: info.warning != nil)
            } catch {
                guard case .problem(let problem) = error.kind, problem.code == .recoveryConflict else {
                    throw error
                }
                return Outcome(key, "\(problem.detail) \(problem.whatToDo)", failed: true)
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Show what a backup would contain, who manages each HSM, and what a restore rolled back.",
            discussion: "Example:\n  hsmcluster backups status")

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                let status = try await client.call(API.getRecovery)
                guard options.output == .text else { return Output.json(status) }
                if let incarnation = status.incarnation { print("This is \(incarnation.printable).\n") }
                let last = try await client.call(API.getStatus).lastBackupAt
                print("Last backup that a reachable node has recorded: \(last?.printable ?? "none")\n")
                print(RecoveryKeys.table(status))
                for key in status.excluded where !status.recoveryKeys.isEmpty {
                    print("Not included: \(key.name): \(key.reason)".printable)
                }
                print("\n" + Tables.owners(status.tokens))
                if let problem = status.labelProblem { print("\n\(problem.printable)") }
                guard let rollback = status.rollback else { return }
                let origin =
                    rollback.backupAt.map { "Restored from the backup of \($0)" }
                    ?? "Recovered from quorum loss"
                print("\n\(origin) at \(rollback.at):")
                for finding in rollback.findings { print("- \(finding.printable)") }
            }
        }
    }
}

extension SealingStatus {
    /// Whether the replicas of a restored key will be sealed.
    fileprivate func seals(_ key: BackupKey) -> Bool {
        if let known = keys.first(where: { $0.id == key.id }) {
            return known.sealedSince != nil || known.problem != nil
        }
        return state == "active" && (key.kcv != nil || key.sealable == true)
    }
}
