// `hsmcluster credentials tickets`: what the users of many cards need to update them.

import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

extension Credentials {
    struct Tickets: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Issue an update ticket for each card in a CSV file.",
            discussion: """
                The input has the same format as for 'import'. Each ticket is written to its own file, which \
                the cardholder passes to 'hsmcluster cards update --ticket-file'.

                Example:
                  hsmcluster credentials tickets cards.csv --type staff --to tickets --days 14
                """)

        @Argument(help: "The CSV file.", completion: .file())
        var file: String

        @Option(help: "The card type for lines that do not specify one.")
        var type = ""

        @Option(
            help: ArgumentHelp("The output directory.", valueName: "folder"), completion: .directory)
        var to: String

        @Option(help: "The validity period in days, 1 to 30.")
        var days: Int64 = 7

        @OptionGroup var table: TableOptions
        @OptionGroup var options: GlobalOptions

        func validate() throws {
            guard (1...CredentialLimits.ticketSeconds / 86_400).contains(days) else {
                throw ValidationError("--days is 1 to 30.")
            }
        }

        private struct Summary: Encodable {
            var issued: Int
            var refused: Int
            var folder: String
        }

        func run() async throws {
            let known = try await KnownTypes(options)
            let names = try options.reading { () throws(CommandFailure) in
                guard
                    (try? FileManager.default.createDirectory(atPath: to, withIntermediateDirectories: true))
                        != nil
                else { throw .usage("The folder \(to.printable) cannot be made.") }
                return try CredentialFile(
                    path: file, usual: .init(type: type, states: [], key: nil), known: known,
                    mayDifferInLength: true, try table.reading()
                ).names
            }
            let request = IssueTicket(seconds: days * 86_400)
            let outcome = try await options.each(names, name: \.self) {
                client, name throws(ManagementClientError) in
                try await client.issueTicket(name, request, requestID: RequestOptions.fresh)
            } done: { ticket throws(CommandFailure) in
                try WholeFile.write(
                    Output.encoded(ticket) + Data("\n".utf8),
                    to: "\(to)/\(ticket.type)-\(ticket.serial).ticket", isSecret: true)
            }
            switch options.output {
            case .json: Output.json(Summary(issued: outcome.done, refused: outcome.refused, folder: to))
            case .text: print("Issued \(outcome.done) tickets: \(to)".printable)
            }
            if outcome.refused > 0 { throw ExitCode(ExitStatus.refused) }
        }
    }
}
