// `hsmcluster credentials bulk-ticket`: what the users of many cards need to update them.

import ArgumentParser
import CardLists
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

extension Credentials {
    struct Tickets: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "bulk-ticket", abstract: "Issue an update ticket for each card in a list.",
            discussion: """
                The input has the same format as for 'import'. Each ticket is written to its own file, which \
                the cardholder passes to 'hsmcluster cards update --ticket-file'. Cards that are retired or up to \
                date are skipped.

                Example:
                  hsmcluster credentials bulk-ticket cards.csv --type staff --to tickets --days 14
                """)

        @Argument(help: "The CSV or .xlsx file.", completion: .file())
        var file: String

        @Option(help: "The card type for lines that do not specify one.")
        var type = ""

        @Option(
            help: ArgumentHelp("The output directory.", valueName: "folder"), completion: .directory)
        var to: String

        @Option(help: "The validity period in days, 1 to 30.")
        var days: Int64 = 7

        @Flag(help: "Validate the list and show its effect without changing anything.")
        var check = false

        @OptionGroup var table: TableOptions
        @OptionGroup var options: GlobalOptions

        func validate() throws {
            guard (1...CredentialLimits.ticketSeconds / 86_400).contains(days) else {
                throw ValidationError("--days must be 1 to 30.")
            }
        }

        private struct Summary: Encodable {
            var issued: Int
            var skipped: Int
            var refused: Int
            var folder: String
        }

        func run() async throws {
            try await options.performWithList { directory in
                let list = try await TicketList(
                    try table.open(file, fields: TicketList.fields), type: type, directory)
                for name in list.skipped.prefix(20) {
                    Terminal.note("\(name): skipped; retired or up to date")
                }
                let outcome =
                    check
                    ? (done: list.names.count, refused: 0) : try await issue(list.names, directory.client)
                switch options.output {
                case .json:
                    Output.json(
                        Summary(
                            issued: outcome.done, skipped: list.skipped.count, refused: outcome.refused,
                            folder: to))
                case .text:
                    print(
                        "\(check ? "Would issue" : "Issued") tickets for \(cardCount(outcome.done)) in \(to); \(list.skipped.count) skipped."
                            .printable)
                }
                if outcome.refused > 0 { throw ExitCode(ExitStatus.refused) }
            }
        }

        private func issue(_ names: [CredentialName], _ client: ManagementClient) async throws -> (
            done: Int, refused: Int
        ) {
            try? FileManager.default.createDirectory(atPath: to, withIntermediateDirectories: true)
            guard access(to + "/", W_OK | X_OK) == 0 else {
                throw CommandFailure.usage("Cannot write to the directory \(to).")
            }
            let request = IssueTicket(seconds: days * 86_400)
            return try await options.each(names, using: client, name: \.self) {
                client, name throws(ManagementClientError) in
                try await client.call(API.issueTicket, name, body: request, requestID: RequestOptions.fresh)
            } done: { ticket throws(CommandFailure) in
                try WholeFile.write(
                    Output.encoded(ticket) + Data("\n".utf8),
                    to: "\(to)/\(ticket.type)-\(ticket.serial).ticket", isSecret: true)
            }
        }
    }
}
