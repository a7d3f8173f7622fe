// `hsmcluster credentials types`: what cards of one make have in common.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

/// `hsmcluster credentials types`.
struct CredentialTypes: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "types", abstract: "Manage card types.",
        subcommands: [List.self, Define.self, Remove.self, SetMethod.self, SetKey.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List card types and their diversification method for each master key.",
            discussion: """
                Example:
                  hsmcluster credentials types list
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                let types = try await client.credentialTypes()
                switch options.output {
                case .json: Output.json(types)
                case .text: print(CredentialTables.types(types))
                }
            }
        }
    }

    struct Define: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Define a card type.",
            discussion: """
                The card key size is independent of the master key. The method for each master key is fixed \
                on first use. Once a type has cards, only its key length and its method for future master \
                keys can change.

                Examples:
                  hsmcluster credentials types define staff --family minidriver
                  hsmcluster credentials types define token --family piv --card-key aes192 --serials text
                  hsmcluster credentials types define token --family piv --card-key aes256 --replace
                  hsmcluster credentials types define badge --family minidriver --factory-key "ACME 2026"
                """)

        @Argument(help: "The name: letters, digits, '.', '_', '-'.")
        var name: String

        @Option(help: "The card protocol.")
        var family: CardFamily

        @Option(help: "The algorithm of the administration key.")
        var cardKey = CardKeyKind.tripleDES

        @Option(
            help: ArgumentHelp(
                "The initial key: zero (minidriver), counting (01 02 … 08, PIV), or a name from 'masterkey import --supplier'.",
                valueName: "key"),
            completion: .list(FactoryKey.allCases.map(\.rawValue)))
        var factoryKey: String?

        @Option(help: "The serial number format.")
        var serials = SerialForm.hex

        @Option(help: "The diversification method.")
        var method = DiversificationMethod.sp800108CMAC

        @Flag(help: "Replace an existing type that has no cards.")
        var replace = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let factory = DefineCredentialType.factoryKey(factoryKey)
            let body = DefineCredentialType(
                name: name, family: family, key: cardKey, factoryKey: factory.published, serials: serials,
                method: method, replaces: replace, supplierKey: factory.label)
            try await options.perform { client throws(ManagementClientError) in
                options.show(try await client.defineCredentialType(body, requestID: request.idOrNew))
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove a card type that has no cards.",
            discussion: """
                Example:
                  hsmcluster credentials types remove staff
                """)

        @Argument(help: "The name of the card type.")
        var name: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                let types = try await client.removeCredentialType(name, requestID: request.idOrNew)
                switch options.output {
                case .json: Output.json(types)
                case .text: print(CredentialTables.types(types))
                }
            }
        }
    }

    struct SetMethod: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set-method",
            abstract: "Set the diversification method of a card type.",
            discussion: """
                The method applies to future master keys, or to the one given with --master-key. Cards \
                depend on a recorded method, so it can be changed only if it cannot derive keys for this \
                type.

                Examples:
                  hsmcluster credentials types set-method staff --method an10922
                  hsmcluster credentials types set-method staff --method visa2 --master-key "CMS MK 4099"
                """)

        @Argument(help: "The name of the card type.")
        var name: String

        @Option(help: "The diversification method.")
        var method: DiversificationMethod

        @Option(help: ArgumentHelp("Set the method for this master key only.", valueName: "label"))
        var masterKey: String?

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body = SetDiversification(method: method, masterKey: masterKey)
            try await options.perform { client throws(ManagementClientError) in
                options.show(
                    try await client.setDiversification(type: name, body, requestID: request.idOrNew))
            }
        }
    }
}

extension CredentialTypes {
    struct SetKey: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set-key",
            abstract: "Change the AES key length of a card type.",
            discussion: """
                All cards of the type show 'Update needed' and keep their current key until they are \
                updated.

                Example:
                  hsmcluster credentials types set-key token --card-key aes256
                """)

        @Argument(help: "The name of the card type.")
        var name: String

        @Option(help: "The new algorithm of the administration key.")
        var cardKey: CardKeyKind

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                options.show(
                    try await client.changeCardKey(
                        type: name, ChangeCardKey(key: cardKey), requestID: request.idOrNew))
            }
        }
    }
}

extension GlobalOptions {
    fileprivate func show(_ type: CredentialTypeInfo) {
        switch output {
        case .json: Output.json(type)
        case .text: print(CredentialTables.types([type]))
        }
    }
}
