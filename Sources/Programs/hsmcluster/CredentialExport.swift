// `hsmcluster credentials export`: cards as a file.

import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

extension Credentials {
    struct Export: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Export cards to a CSV file for spreadsheets or 'import'.",
            discussion: """
                Values that a spreadsheet would alter, such as 0012, are written as ="0012".

                Examples:
                  hsmcluster credentials export cards.csv
                  hsmcluster credentials export new.csv --master-key factory
                """)

        @Argument(help: "The output file. An existing file is replaced.", completion: .file())
        var file: String

        @OptionGroup var wanted: CardSearch
        @OptionGroup var options: GlobalOptions

        private struct Summary: Encodable {
            var cards: Int
            var file: String
        }

        func run() async throws {
            try options.reading { () throws(CommandFailure) in try WholeFile.check(file, besides: "") }
            var cards: [CredentialInfo] = []
            try await options.perform { client throws(ManagementClientError) in
                cards = try await client.allCredentials(wanted.query(limit: CredentialLimits.page))
            }
            try options.reading { () throws(CommandFailure) in
                try WholeFile.write(Self.csv(cards), to: file, isSecret: false)
            }
            switch options.output {
            case .json: Output.json(Summary(cards: cards.count, file: file))
            case .text: print("Wrote \(cards.count) cards: \(file)".printable)
            }
        }

        static func csv(_ cards: [CredentialInfo]) -> Data {
            let comma = UInt8(ascii: ",")
            let known = Set(CredentialStatus.names.map(\.name))
            var text = "type,serial,holder,states,key,note,updateNeeded,registeredAt,changedAt\r\n"
            for card in cards {
                let fields = [
                    card.type, card.serial, card.holder,
                    card.status.filter { known.contains($0) }.joined(separator: ";"),
                    card.masterKey ?? RegisterCredentials.factoryKey, card.note ?? "",
                    card.updateNeeded ? "yes" : "no", card.registeredAt, card.changedAt,
                ]
                text +=
                    fields.map { SpreadsheetText.field($0, separator: comma) }.joined(separator: ",") + "\r\n"
            }
            // Without the mark, Excel takes letters beyond ASCII for others.
            return Data((text.utf8.allSatisfy { $0 < 0x80 } ? "" : "\u{FEFF}").utf8) + Data(text.utf8)
        }
    }
}

extension ManagementClient {
    /// All pages of a list.
    func allCredentials(_ query: ListCredentials) async throws(ManagementClientError) -> [CredentialInfo] {
        var query = query
        var cards: [CredentialInfo] = []
        while true {
            let page = try await credentials(query)
            cards += page.credentials
            guard let next = page.next else { return cards }
            query.after = next
        }
    }
}

extension KnownTypes {
    /// Asks the cluster.
    init(_ options: GlobalOptions) async throws {
        self.init(types: [], masterKeys: [])
        var known = self
        try await options.perform { client throws(ManagementClientError) in
            known.types = try await client.credentialTypes()
            known.masterKeys = try await client.masterKeys().map(\.label)
        }
        self = known
    }
}
