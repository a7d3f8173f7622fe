// `hsmcluster credentials types`: what cards of one make have in common.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

/// `hsmcluster credentials types`.
struct CredentialTypes: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "types", abstract: "Manage card types.",
        subcommands: [
            List.self, ShowCommand<CredentialTypeInfo>.self, Define.self, Remove.self, SetMethod.self,
            SetKey.self, SetSerials.self,
        ])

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
                let types = try await client.call(API.listCredentialTypes)
                switch options.output {
                case .json: Output.json(types)
                case .text: print(CredentialTables.types(types))
                }
            }
        }
    }

    struct Define: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Define a card type.",
            discussion: """
                The card key size is independent of the master key. The method for each master key is fixed \
                on first use. Once a type has cards, only its algorithm and its method for future master \
                keys can change.

                The yubikey preset selects PIV, decimal serial numbers and AES-192 keys. The algorithm of \
                each factory key is read from the card.

                Examples:
                  hsmcluster credentials types add yubikey --preset yubikey
                  hsmcluster credentials types add staff --family minidriver
                  hsmcluster credentials types add token --family piv --card-key aes192 --serials text
                  hsmcluster credentials types add token --family piv --card-key aes256 --replace
                  hsmcluster credentials types add badge --family minidriver --factory-key "ACME 2026"
                """)

        @Argument(help: "The name: letters, digits, '.', '_', '-'.")
        var name: String

        enum Preset: String, ExpressibleByArgument, CaseIterable { case yubikey }

        @Option(help: "Defaults for a product. Other options override them.")
        var preset: Preset?

        @Option(help: "The card protocol. Required without --preset.")
        var family: CardFamily?

        @Option(help: "The algorithm of the administration key.")
        var cardKey = Defaulted(CardKeyKind.tripleDES)

        @Option(
            help: ArgumentHelp(
                "The initial key: zero (minidriver), counting (01 02 … 08, PIV), or a name from 'master-keys import --supplier'.",
                valueName: "key"),
            completion: .list(FactoryKey.allCases.map(\.rawValue)))
        var factoryKey: String?

        @Option(help: "The serial number format.")
        var serials = Defaulted(SerialForm.hex)

        @Option(help: "The diversification method.")
        var method = Defaulted(DiversificationMethod.sp800108CMAC)

        @Flag(help: "Replace an existing type that has no cards.")
        var replace = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func validate() throws {
            if preset == nil, family == nil { throw ValidationError("Specify --family or --preset.") }
        }

        func run() async throws {
            let isYubiKey = preset == .yubikey
            let factory = DefineCredentialType.factoryKey(factoryKey)
            let body = DefineCredentialType(
                name: name, family: family ?? .piv, key: cardKey.value(or: isYubiKey ? .aes192 : nil),
                factoryKey: factory.published, serials: serials.value(or: isYubiKey ? .decimal : nil),
                method: method.value, replaces: replace, supplierKey: factory.label)
            let type = try await options.perform { client throws(ManagementClientError) in
                try await client.call(API.defineCredentialType, body: body, requestID: request.idOrNew)
            }
            // The method can change later, so the cluster does not compare it with that of an existing type.
            guard !method.isGiven || type.method == method.value.rawValue else {
                let problem = ManagementError(
                    .credentialConflict,
                    detail: "The type \(name) already exists with the method \(type.method).",
                    whatToDo: "Use 'credentials types set-method', or --replace.")
                return try options.fail(CommandFailure(local: problem))
            }
            options.show(type)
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
                // The cluster accepts an unknown name, so that a request can be retried.
                if request.requestID == nil,
                    try await !client.call(API.listCredentialTypes).contains(where: { $0.name == name })
                {
                    let problem = ManagementError(
                        .credentialUnknown, detail: "No card type is named '\(name.quotable)'.",
                        whatToDo: "See 'hsmcluster credentials types list'.")
                    throw ManagementClientError(problem, requestID: nil)
                }
                let types = try await client.call(API.removeCredentialType, name, requestID: request.idOrNew)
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
                    try await client.call(
                        API.setDiversification, name, body: body, requestID: request.idOrNew))
            }
        }
    }
}

extension CredentialTypes {
    struct SetSerials: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set-serials",
            abstract: "Declare whether a PIV type's serial numbers are hexadecimal or decimal.",
            discussion: """
                Use this when a card in a reader is reported as ambiguous. It changes only how cards are \
                matched to their records. Derived keys do not change.

                Example:
                  hsmcluster credentials types set-serials token --serials decimal
                """)

        @Argument(help: "The name of the card type.")
        var name: String

        enum Format: String, ExpressibleByArgument, CaseIterable { case hex, decimal }

        @Option(help: "The format in which the serial numbers were registered.")
        var serials: Format

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body = SetReaderSerials(serials: serials == .hex ? .hex : .decimal)
            try await options.perform { client throws(ManagementClientError) in
                options.show(
                    try await client.call(API.setReaderSerials, name, body: body, requestID: request.idOrNew))
            }
        }
    }

    struct SetKey: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set-key",
            abstract: "Change the key algorithm of a card type.",
            discussion: """
                All cards of the type show 'Update needed' and keep their current key until they are \
                updated. AES types can change their key length, and PIV types can move from triple DES to AES.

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
                    try await client.call(
                        API.changeCardKey, name, body: ChangeCardKey(key: cardKey), requestID: request.idOrNew
                    ))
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
