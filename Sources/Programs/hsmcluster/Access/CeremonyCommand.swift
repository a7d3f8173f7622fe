// `hsmcluster ceremonies`: importing a master key with split knowledge.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

struct CeremonyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ceremonies",
        abstract: "Import a master key whose custodians each enter their own component.",
        subcommands: [List.self, ShowCommand<CeremonyInfo>.self, Start.self, Enter.self, Cancel.self],
        defaultSubcommand: List.self)

    static func show(_ ceremony: CeremonyInfo, _ options: GlobalOptions) {
        if options.output == .json { Output.json(ceremony) } else { print(text([ceremony])) }
    }

    static func text(_ ceremonies: [CeremonyInfo]) -> String {
        var table = Table("ID", "ALGORITHM", "CUSTODIANS", "STATE", "COMMENT")
        for one in ceremonies {
            let progress =
                one.label.map { ": \($0), KCV \(one.kcv ?? "-")" }
                ?? (one.waitingFor.isEmpty ? "" : ", waiting for \(one.waitingFor.joined(separator: ", "))")
            table.add(
                "\(one.id)", one.request.algorithm, one.request.custodians.joined(separator: ", "),
                one.state + progress, one.request.parameters.comment)
        }
        return table.text(otherwise: "no key ceremonies")
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List key ceremonies and whose components are missing.",
            discussion: """
                Example:
                  hsmcluster ceremonies list
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                let all = try await client.call(API.listCeremonies)
                if options.output == .json { Output.json(all) } else { print(CeremonyCommand.text(all)) }
            }
        }
    }

    struct Start: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Start a key ceremony.",
            discussion: """
                The custodians have 24 hours to enter their components. The last component imports and \
                activates the key, which cannot be undone. Under the rule 'import', the start needs approval.

                Example:
                  hsmcluster ceremonies start --type aes256 --custodian anna --custodian bert --check-value 7DF76B
                """)

        @Option(
            name: .customLong("type"), help: "The algorithm: aes256, aes192, aes128, des-ede3 or des-ede2.")
        var algorithm: String

        @Option(help: "The account of a custodian; repeat it for each component.")
        var custodian: [String]

        @Option(help: "The expected check value of the complete key.")
        var checkValue: String?

        @Option(help: "Store the key as a supplier's factory key with this name.")
        var supplier: String?

        @OptionGroup var key: MasterKeyOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body: StartCeremony
            do throws(ManagementError) {
                body = StartCeremony(
                    algorithm: algorithm, custodians: custodian, parameters: try key.parameters(),
                    checkValue: checkValue, supplier: supplier)
            } catch {
                return try options.fail(CommandFailure(local: error))
            }
            try await options.perform { client throws(ManagementClientError) in
                let ceremony = try await client.call(
                    API.startCeremony, body: body, requestID: request.idOrNew)
                CeremonyCommand.show(ceremony, options)
                Terminal.note("Each custodian now runs: hsmcluster ceremonies enter \(ceremony.id)")
            }
        }
    }

    struct Enter: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Enter your component at a hidden prompt.",
            discussion: """
                The component and its check value are hexadecimal; spaces are ignored. Without a terminal, \
                they are read as two lines from standard input. Entering again replaces your component.

                Example:
                  hsmcluster ceremonies enter 8e03978e-40d5-43e8-bc93-6894a57f9324
                """)

        @Argument(help: "The ID from 'ceremonies list'.")
        var id: RequestID

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let access = try options.resolved()
            var found: CeremonyInfo?
            try await options.perform(access: access) { client throws(ManagementClientError) in
                found = try await client.call(API.listCeremonies).first { $0.id == id }
            }
            guard let found, found.state == "open" || request.requestID != nil else {
                return try options.fail(
                    .usage(
                        "The ceremony \(id) is \(found?.state ?? "unknown").",
                        whatToDo: "See 'hsmcluster ceremonies list'."))
            }
            if Terminal.isInteractive { Terminal.note(CeremonyCommand.text([found])) }
            let component = try options.reading(ComponentFile.ask)
            try await options.perform(access: access) { client throws(ManagementClientError) in
                CeremonyCommand.show(
                    try await client.call(
                        API.enterComponent, id, body: EnterComponent(component), requestID: request.idOrNew),
                    options)
            }
        }
    }

    struct Cancel: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Cancel a key ceremony and erase its components.",
            discussion: """
                Example:
                  hsmcluster ceremonies cancel 8e03978e-40d5-43e8-bc93-6894a57f9324
                """)

        @Argument(help: "The ID from 'ceremonies list'.")
        var id: RequestID

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                CeremonyCommand.show(
                    try await client.call(API.cancelCeremony, id, requestID: request.idOrNew), options)
            }
        }
    }
}
