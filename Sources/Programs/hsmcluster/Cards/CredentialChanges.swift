// `hsmcluster credentials bulk-change`: what a list says of its cards is noted of them.

import ArgumentParser
import CardLists
import ClusterModel
import ManagementClient
import ManagementModel

extension Credentials {
    struct Changes: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "bulk-change",
            abstract: "Change the holders, states and notes of the cards in a list.",
            discussion: """
                The file has the same format as for 'import' and 'export'. The columns holder, note and \
                states give the new values. Options apply to all cards where the file has no value. Empty \
                fields are ignored unless --clear is given. All lines are validated before any card is \
                changed. An exported row is rejected if it would overwrite a change made since the export.

                Examples:
                  hsmcluster credentials bulk-change cards.csv
                  hsmcluster credentials bulk-change handed-out.csv --type staff --add Issued
                  hsmcluster credentials bulk-change old.csv --type staff --retire --note "office closed"
                """)

        @Argument(help: "The CSV or .xlsx file.", completion: .file())
        var file: String

        @Option(help: "The card type for lines that do not specify one.")
        var type = ""

        @Option(help: "A state to add; may be repeated.")
        var add: [String] = []

        @Option(help: "A state to remove; may be repeated.")
        var remove: [String] = []

        @Option(help: "The cardholder.")
        var holder: String?

        @Option(help: "A note to store with each card.")
        var note: String?

        @Flag(help: "Retire the cards permanently.")
        var retire = false

        @Flag(help: "Clear values whose fields are empty.")
        var clear = false

        @Flag(help: "Retire cards without confirmation. Required without a terminal.")
        var yes = false

        @Flag(help: "Validate the list and show its effect without changing anything.")
        var check = false

        @OptionGroup var table: TableOptions
        @OptionGroup var options: GlobalOptions

        private struct Summary: Encodable {
            var changed: Int
            var unchanged: Int
            var refused: Int
        }

        func run() async throws {
            let usual = try options.checking { () throws(ManagementError) in
                var adding = try CredentialStatus(words: add)
                if retire { adding.insert(.retired) }
                let body = ChangeCredential(
                    adding: adding, removing: try CredentialStatus(words: remove), holder: holder, note: note)
                try body.validate()
                return body
            }
            try await options.performWithList { directory in
                let list = try await ChangeList(
                    try table.open(file, fields: ChangeList.fields), type: type, defaults: usual,
                    clears: clear, directory)
                var outcome = (done: list.items.count, refused: 0)
                if !check {
                    let retired = list.items.count { $0.change.adding.contains(.retired) }
                    if retired > 0 {
                        try options.confirm(
                            yes, "\(cardCount(retired)) will be retired permanently.", "Continue?")
                    }
                    outcome = try await options.each(list.items, using: directory.client, name: \.name) {
                        client, item throws(ManagementClientError) in
                        try await client.call(
                            API.changeCredential, item.name, body: item.change,
                            requestID: RequestOptions.fresh)
                    } done: { _ in
                    }
                }
                switch options.output {
                case .json:
                    Output.json(
                        Summary(changed: outcome.done, unchanged: list.unchanged, refused: outcome.refused))
                case .text:
                    for item in list.items where check {
                        print("\(item.name): \(Self.text(item.change))".printable)
                    }
                    print(
                        "\(check ? "Would change" : "Changed") \(cardCount(outcome.done)); \(list.unchanged) unchanged."
                    )
                }
                if outcome.refused > 0 { throw ExitCode(ExitStatus.refused) }
            }
        }

        private static func text(_ change: ChangeCredential) -> String {
            let texts = [change.holder.map { "holder '\($0)'" }, change.note.map { "note '\($0)'" }]
                .compactMap(\.self)
            return
                (texts + change.adding.words.map { "add \($0)" }
                + change.removing.words.map { "remove \($0)" }).joined(separator: ", ")
        }
    }
}
