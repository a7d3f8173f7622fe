// `hsmcluster master-keys`: generating a master key is the step that cannot be undone, so a person is asked and
// a script has to say that it knows.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

/// `hsmcluster master-keys`.
struct MasterKey: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "master-keys",
        abstract: "Generate, rotate, import and list master keys.",
        subcommands: [
            Generate.self, Import.self, List.self, ShowCommand<MasterKeyStatus>.self, Comment.self,
            Activate.self, Discover.self, Adopt.self,
            Recover.self, KeyLifecycleCommands.DestroyMasterKey.self,
            Numbering.self, ReserveLabelsCommand.self,
        ], defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List master keys and their replicas. The active key is marked with *.",
            discussion: """
                Examples:
                  hsmcluster master-keys list
                  hsmcluster master-keys list --output json | jq -r '.[] | select(.active) | .label'
                  hsmcluster master-keys list --stale    # without a quorum
                """)

        @OptionGroup var consistency: StaleOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await consistency.show(
                options, Tables.masterKeys,
                fresh: { client throws(ManagementClientError) in try await client.call(API.listMasterKeys) },
                stale: { client throws(ManagementClientError) in
                    try await client.call(API.listMasterKeys.stale)
                })
        }
    }

    struct Comment: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Set the comment of a master key.",
            discussion: """
                Examples:
                  hsmcluster master-keys comment "CMS MK 4099" "cards from before the move"
                  hsmcluster master-keys comment "CMS MK 4099" ""
                """)

        @Argument(help: "The key label.")
        var label: String

        @Argument(help: "The comment. An empty string clears it.")
        var comment: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body = try options.checking { () throws(ManagementError) in
                let body = CommentMasterKey(label: label, comment: comment)
                try body.validate()
                return body
            }
            try await options.perform { client throws(ManagementClientError) in
                let key = try await client.call(API.commentMasterKey, body: body, requestID: request.idOrNew)
                switch options.output {
                case .json: Output.json(key)
                case .text: print(Tables.masterKeys([key]))
                }
            }
        }
    }

    struct Generate: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Generate and activate a master key (key rotation). Cannot be undone.",
            discussion: """
                The key is generated on one endpoint and replicated to the others. It becomes usable when it \
                has the minimum number of verified replicas. With a software key store or --in software, the \
                key is generated and sealed in software, and copied to the HSMs if an HSM store is active. \
                If the outcome is unknown (exit status 4), repeat the command with the request ID that it \
                printed. This never creates a second key.

                Examples:
                  hsmcluster master-keys generate --type aes256
                  hsmcluster master-keys generate --type aes256 --comment "new cards"
                  hsmcluster master-keys generate --type aes256 --in software
                  hsmcluster master-keys generate --type aes256 --yes \\
                    --request-id 8e03978e-40d5-43e8-bc93-6894a57f9324
                """)

        @Option(
            name: .customLong("type"),
            help: "The algorithm: aes256, aes128 or des-ede3 (withdrawn by NIST).",
            completion: .list(KeyAlgorithm.generated.map(\.rawValue)))
        var algorithm: String

        @Option(
            name: .customLong("in"),
            help: ArgumentHelp(
                "Where to generate the key: hsm or software. Defaults to the active store.",
                valueName: "kind"), completion: .list(KeyStoreKind.allCases.map(\.rawValue)))
        var kind: KeyStoreKind?

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var key: MasterKeyOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body = try checkedBody()
            let making = MasterKeyMaking(
                doing: "Generating", done: "Generated", algorithm: body.algorithm, request: request,
                options: options)
            try await making.run(
                yes: yes,
                announcement:
                    "An \(body.algorithm.displayName) master key will be generated and become the "
                    + "active key. This cannot be rolled back.", question: "Generate it?"
            ) { client, id throws(ManagementClientError) in
                try await client.call(API.generateMasterKey, body: body, requestID: id)
            }
        }

        private func checkedBody() throws -> GenerateMasterKey {
            do throws(ManagementError) {
                let algorithm = try KeyAlgorithm.Generated.parse(algorithm)
                let body = GenerateMasterKey(
                    algorithm: algorithm, parameters: try key.parameters(), kind: kind)
                try body.validate()
                return body
            } catch {
                CommandFailure.usage(error.detail, whatToDo: error.whatToDo).report(options.output)
                throw ExitCode(ExitStatus.usage)
            }
        }
    }
}

extension KeyStoreKind: ExpressibleByArgument {}
