// `hsmcluster master-keys discover|adopt|numbering`, and the options of a wrapped key: master keys that come from
// elsewhere.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

/// A key that arrives wrapped.
struct WrappedKeyOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("A file containing a wrapped master key.", valueName: "file"), completion: .file())
    var wrapped: String?

    @Option(
        help: ArgumentHelp("The label of the unwrapping key on an HSM.", valueName: "label"))
    var wrappingKey: String?

    @Option(
        help: "The wrapping algorithm: aes-kw, aes-kwp, rsa-oaep or rsa-oaep-sha256.",
        completion: .list(ForeignWrapping.allCases.map(\.rawValue)))
    var wrapping = Defaulted(ForeignWrapping.aesKeyWrap.rawValue)

    @Option(
        help: ArgumentHelp(
            "The check value of the complete key: the first bytes of an encrypted zero block.",
            valueName: "hex"))
    var checkValue: String?

    @Option(
        help: ArgumentHelp("The endpoint with the unwrapping key. Detected by default.", valueName: "name"))
    var endpoint: String?

    var isGiven: Bool {
        wrapping.isGiven || [wrapped, wrappingKey, endpoint].contains { $0 != nil }
    }

    func wholeCheckValue() throws(CommandFailure) -> [UInt8]? {
        guard let checkValue else { return nil }
        guard let bytes = Hex.decode(checkValue) else {
            throw .usage("The check value is not hexadecimal.", whatToDo: "Use a value such as 7DF76B.")
        }
        return bytes
    }

    func body(
        _ algorithm: KeyAlgorithm, _ key: MasterKeyOptions, _ supplier: String?
    ) throws(CommandFailure) -> ImportWrappedKey {
        guard let wrapped, let wrappingKey, let check = try wholeCheckValue() else {
            throw .usage(
                "A wrapped key needs --wrapped, --wrapping-key and --check-value.",
                whatToDo: "Specify all three options.")
        }
        do throws(ManagementError) {
            let body = ImportWrappedKey(
                algorithm: algorithm, parameters: try key.parameters(), wrapped: try read(wrapped),
                wrapping: try ForeignWrapping.parse(wrapping.value), wrappingKey: wrappingKey,
                checkValue: check, endpoint: endpoint.map { EndpointName($0) },
                supplier: supplier)
            try body.validate()
            return body
        } catch {
            throw CommandFailure(local: error)
        }
    }

    private func read(_ path: String) throws(ManagementError) -> [UInt8] {
        do throws(CommandFailure) {
            return try ComponentFile.wrapped(path)
        } catch {
            throw .invalid(error.detail, error.whatToDo)
        }
    }
}

extension MasterKey {
    struct Discover: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List master keys on the HSMs that this cluster did not create.",
            discussion: """
                Lists objects whose label starts with 'CMS MK', with their attributes and check values. The \
                reading 'ambiguous' means that the label fits only hexadecimal numbering; key generation is \
                blocked until you run 'master-keys numbering'. The reading 'application' marks an application \
                key with a master key label. 'master-keys adopt' converts it to a master key and renames other \
                keys with that label.

                Examples:
                  hsmcluster master-keys discover
                  hsmcluster master-keys discover --output json | jq '.keys[] | select(.reading == "ambiguous")'
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let discovery = try await options.perform { client throws(ManagementClientError) in
                try await client.call(API.discoverMasterKeys)
            }
            options.present(discovery, as: \.text)
            guard !discovery.unseen.isEmpty else { return }
            let names = Set(discovery.unseen.map(\.endpoint.rawValue)).sorted().joined(separator: ", ")
            try options.fail(
                .incomplete(
                    "Keys on \(names) may be missing from the list.", whatToDo: "Run the command again later."
                ))
        }
    }

    struct Adopt: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Adopt a master key created by other software. Cannot be undone.",
            discussion: """
                The key must match the check value, and keeps its label, number, CKA_ID and uses. The cluster \
                creates its own copy on the token under another label, and replicates it. The original is not \
                modified. A non-extractable key gets a replica on each HSM to which the vendor's tools have \
                copied it. Keep the originals of such a key, because the cluster computes with them where the HSM \
                makes no copy. Adopting a key again adds the uses of the original, or those given with --use, to \
                all replicas. 'endpoints adopt' adopts a whole token.

                Example:
                  hsmcluster master-keys adopt "CMS MK 4099" --endpoint hsm-a --check-value 7DF76B
                """)

        @Argument(help: "The label from 'master-keys discover'.")
        var label: String

        @Option(help: ArgumentHelp("The endpoint that has the key.", valueName: "name"))
        var endpoint: String

        @Option(
            help: ArgumentHelp("The check value, obtained from the key's creator.", valueName: "hex"))
        var checkValue: String

        @Option(help: ArgumentHelp("The CKA_ID, if several keys have the label.", valueName: "hex"))
        var id: String?

        @Option(
            name: .customLong("type"),
            help: "The algorithm, if the token does not report it.",
            completion: .list(KeyAlgorithm.allCases.map(\.rawValue)))
        var algorithm: String?

        @Flag(help: "Adopt the key even if it cannot be replicated. It is unavailable while this HSM is.")
        var allowSingleReplica = false

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var key: MasterKeyOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            var body: AdoptMasterKey
            do throws(ManagementError) {
                var named: KeyAlgorithm?
                if let algorithm { named = try KeyAlgorithm.parse(algorithm) }
                body = AdoptMasterKey(
                    endpoint: EndpointName(endpoint), label: label, id: id, algorithm: named,
                    checkValue: checkValue, parameters: try key.parameters())
                // Older nodes reject the member, even if it is false.
                if allowSingleReplica { body.source.allowSingleReplica = true }
                try body.validate()
            } catch {
                return try options.fail(CommandFailure(local: error))
            }
            let making = MasterKeyMaking(
                doing: "Adopting", done: "Adopted", algorithm: body.algorithm ?? .aes256, request: request,
                options: options)
            try await making.run(
                yes: yes,
                announcement:
                    "The key '\(label.printable)' on \(endpoint.printable) will become a master key of the cluster.",
                question: "Adopt it?"
            ) { client, id throws(ManagementClientError) in
                try await client.call(API.adoptMasterKey, body: body, requestID: id)
            }
        }
    }

    struct Recover: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Recover HSM keys that are newer than a restored backup.",
            discussion: """
                Run this after 'hsmclusterd restore'. It adds all keys created after the backup to the \
                catalog. Master keys and factory keys keep their labels. Application keys are labelled \
                'HSMCluster key N', because their original labels, public keys and certificates existed only \
                in the lost catalog. The command fails if it skips a key or an HSM, and is safe to repeat.

                Example:
                  hsmcluster master-keys recover --yes
                """)

        @Flag(help: "Only list the quarantined keys.")
        var check = false

        @Option(
            help: ArgumentHelp(
                "Also recover keys from HSMs that this other cluster has managed.", valueName: "name"))
        var fromCluster: String?

        @OptionGroup var request: RequestOptions

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let access = try options.resolved()
            try options.confirm(
                yes || check,
                "All quarantined keys will be added to the catalog. The newest master key becomes the current one.",
                "Recover them?")
            let (body, id) = (RecoverKeys(fromCluster: fromCluster, check: check), request.idOrNew)
            var all = KeyRecovery()
            try await options.perform(access: access) { client throws(ManagementClientError) in
                repeat {
                    let next = try await Terminal.showingProgress(
                        "Recovering keys, \(all.recovered.count) done"
                    ) { () async throws(ManagementClientError) in
                        try await client.call(API.recoverKeys, body: body, requestID: id)
                    }
                    let isStuck = next.recovered.isEmpty
                    all = KeyRecovery(
                        recovered: all.recovered + next.recovered, left: next.left, remaining: next.remaining,
                        unseen: next.unseen)
                    if isStuck { break }
                } while all.remaining > 0
                switch options.output {
                case .json: Output.json(all)
                case .text: print(all.text(isCheck: check))
                }
            }
            guard all.unseen.isEmpty, check || all.left.isEmpty && all.remaining == 0 else {
                throw ExitCode(ExitStatus.failed)
            }
        }
    }

    struct Numbering: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Choose decimal or hexadecimal label numbering. Cannot be undone.",
            discussion: """
                New labels continue from those on the tokens. 'CMS MK 4099' fits both schemes, but a label \
                such as 'CMS MK 409A' or 'CMS MK 1003' blocks key generation until you choose one. With \
                decimal numbering, labels with letters are ignored and 'CMS MK 4100' follows 'CMS MK 4099'. \
                With hexadecimal numbering, 'CMS MK 409A' follows. Without a flag, the command shows the \
                current setting and the ambiguous labels.

                Examples:
                  hsmcluster master-keys numbering
                  hsmcluster master-keys numbering --hexadecimal
                """)

        @Flag(help: "Use decimal numbering.")
        var decimal = false

        @Flag(help: "Use hexadecimal numbering.")
        var hexadecimal = false

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            guard !(decimal && hexadecimal) else {
                return try options.fail(
                    .usage(
                        "Labels are either decimal or hexadecimal.",
                        whatToDo: "Specify either --decimal or --hexadecimal."))
            }
            let isDecision = decimal || hexadecimal
            if isDecision {
                try options.confirm(
                    yes,
                    """
                    Labels will be read as \(decimal ? "decimal" : "hexadecimal") numbers. This cannot be \
                    undone.
                    """,
                    "Continue?")
            }
            let (body, id) = (DecideNumbering(isHexadecimal: hexadecimal), request.idOrNew)
            try await options.perform { client throws(ManagementClientError) in
                let discovery =
                    isDecision
                    ? try await client.call(API.decideNumbering, body: body, requestID: id)
                    : try await client.call(API.discoverMasterKeys)
                switch options.output {
                case .json: Output.json(discovery)
                case .text: print(discovery.text)
                }
            }
        }
    }
}

extension KeyRecovery {
    func text(isCheck: Bool) -> String {
        var lines = recovered.map { "recovered: \($0)" }
        lines += left.map { "\(isCheck ? "found" : "skipped"): \($0.label) on \($0.endpoint): \($0.reason)" }
        lines += unseen.map { "not scanned: \($0.endpoint): \($0.reason)" }
        if remaining > 0 { lines.append("\(remaining) keys remain; run the command again") }
        return lines.isEmpty
            ? "no keys to recover" : lines.map(\.printable).joined(separator: "\n")
    }
}

extension Discovery {
    var text: String {
        var table = Table("LABEL", "ENDPOINT", "CKA_ID", "ALGORITHM", "KCV", "EXTRACTABLE", "READING")
        for key in keys {
            table.add(
                key.label, key.endpoint.rawValue, key.id.isEmpty ? "-" : key.id, key.algorithm ?? "-",
                key.kcv ?? "-", key.extractable ? "yes" : "no",
                key.error.map { "\(key.reading) (\($0))" } ?? key.reading)
        }
        var lines = [table.text(otherwise: "no master keys of other programs")]
        lines += unseen.map { "not scanned: \($0.endpoint): \($0.reason)".printable }
        lines.append("numbering: \(numbering ?? "decimal, not decided by an operator")")
        return lines.joined(separator: "\n")
    }
}
