// `hsmcluster credentials export`: cards as a file.

import ArgumentParser
import CardLists
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

extension Credentials {
    struct Export: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Export cards to an .xlsx workbook or a CSV file.",
            discussion: """
                The file name selects the format. Retired cards are included. 'credentials bulk-change' applies \
                an edited export, and 'credentials import' registers its cards.

                In CSV, values that a spreadsheet would alter, such as 0012, are written as ="0012".

                Examples:
                  hsmcluster credentials export cards.xlsx
                  hsmcluster credentials export new.csv --master-key factory
                """)

        @Argument(help: "The output file. An existing file is replaced.", completion: .file())
        var file: String

        @OptionGroup var wanted: CardSearch
        @OptionGroup var options: GlobalOptions

        private struct Summary: Encodable {
            var cards: Int
            var retired: Int
            var file: String
        }

        func run() async throws {
            try await options.performWithList { directory in
                try WholeFile.check(file, besides: "")
                let export = try await directory.export(
                    wanted.query(limit: CredentialLimits.page), as: try ListFormat(fileName: file))
                try WholeFile.write(export.file, to: file, isSecret: false)
                switch options.output {
                case .json: Output.json(Summary(cards: export.cards, retired: export.retired, file: file))
                case .text:
                    print(
                        "Exported \(cardCount(export.cards)) (\(export.retired) retired) to \(file)".printable
                    )
                }
            }
        }
    }
}
