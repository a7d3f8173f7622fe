// `hsmcluster cards`: the cards in this machine's readers.

import ArgumentParser
import CardReaders
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

struct Cards: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cards",
        abstract: "Operate on cards in local PC/SC readers.",
        discussion: """
            Supports PIV cards and GIDS minidriver cards. The only key sent to this machine is a card's new \
            key, after the card has authenticated with its current key.

            Examples:
              hsmcluster cards list
              hsmcluster cards update
              hsmcluster cards update --ticket-file card.ticket --node https://10.0.0.1:7201 --ca ca.pem
            """,
        subcommands: [List.self, Update.self, Unblock.self, Reset.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the inserted cards and their status in the cluster.",
            discussion: """
                Example:
                  hsmcluster cards list --output json
                """)

        @OptionGroup var options: GlobalOptions

        struct Line: Encodable {
            var reader: String
            var card: String?
            var serial: String?
            var key: String?
            var credential: CredentialInfo?
            var problem: String?
        }

        func run() async throws {
            let readers = try options.readers()
            var lines: [Line] = []
            var failure: ManagementClientError?
            try await options.perform { client throws(ManagementClientError) in
                let registry = try await CardRegistry(client)
                for name in (try? readers.names()) ?? [] {
                    guard (try? readers.card(in: name)) != nil else {
                        lines.append(Line(reader: name))
                        continue
                    }
                    do {
                        guard let card = try ReaderCard(try readers.open(name)) else {
                            lines.append(Line(reader: name, problem: "neither a PIV nor a GIDS card"))
                            continue
                        }
                        var line = Line(
                            reader: name, card: card.kindName, serial: card.printedSerial,
                            key: card.keyKind?.rawValue)
                        do {
                            line.credential = try await registry.find(card)
                            line.serial = line.credential?.serial ?? line.serial
                            if line.credential == nil { line.problem = "not registered" }
                        } catch let error as ReaderError {
                            line.problem = "\(error)"
                        }
                        lines.append(line)
                    } catch let error as ManagementClientError {
                        failure = error
                    } catch {
                        lines.append(Line(reader: name, problem: "\(error)"))
                    }
                }
                if let failure { throw failure }
            }
            switch options.output {
            case .json: Output.json(lines)
            case .text: print(Self.text(lines))
            }
        }

        private static func text(_ lines: [Line]) -> String {
            var table = Table("READER", "CARD", "SERIAL", "KEY", "TYPE", "HOLDER", "MASTER KEY", "STATUS")
            for line in lines {
                let known = line.credential
                table.add(
                    line.reader, line.card ?? "-", line.serial ?? "-", line.key ?? "-", known?.type ?? "-",
                    known.map { $0.holder.isEmpty ? "-" : $0.holder } ?? "-",
                    known.map { $0.masterKey ?? "factory key" } ?? "-",
                    line.problem ?? known?.status.joined(separator: ",") ?? "no card")
            }
            return table.text(otherwise: "no readers")
        }
    }
}

extension GlobalOptions {
    /// The readers of this machine; reports why there are none and exits.
    func readers() throws -> Readers {
        try reading { () throws(CommandFailure) in try anyReaders() }
    }
}
