// `hsmcluster credentials changes`: what a list says of its cards is noted of them.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension Credentials {
    struct Changes: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Change the holders, states and notes of the cards in a CSV file.",
            discussion: """
                The file has the same format as for 'import' and 'export'. The columns holder, note and \
                states give the new values. Options apply to all cards where the file has no value. Empty \
                fields are ignored unless --clear is given. All lines are validated before any card is \
                changed.

                Examples:
                  hsmcluster credentials changes cards.csv
                  hsmcluster credentials changes handed-out.csv --type staff --add Issued
                  hsmcluster credentials changes old.csv --type staff --retire --note "office closed"
                """)

        @Argument(help: "The CSV file.", completion: .file())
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

        @OptionGroup var table: TableOptions
        @OptionGroup var options: GlobalOptions

        private struct Summary: Encodable {
            var changed: Int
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
            let known = try await KnownTypes(options)
            let changes = try options.reading { () throws(CommandFailure) in
                try ChangeFile(
                    path: file, type: type, usual: usual, clears: clear, known: known, try table.reading()
                ).changes
            }
            let retired = changes.count { $0.change.adding.contains(.retired) }
            if retired > 0 {
                try options.confirm(yes, "\(retired) cards will be retired for good.", "Retire them?")
            }
            let outcome = try await options.each(changes, name: \.name) {
                client, item throws(ManagementClientError) in
                try await client.changeCredential(item.name, item.change, requestID: RequestOptions.fresh)
            } done: { _ in
            }
            switch options.output {
            case .json: Output.json(Summary(changed: outcome.done, refused: outcome.refused))
            case .text: print("Noted of \(outcome.done) cards.")
            }
            if outcome.refused > 0 { throw ExitCode(ExitStatus.refused) }
        }
    }
}

/// What a list says of its cards.
struct ChangeFile {
    struct Line: Sendable {
        var name: CredentialName
        var change: ChangeCredential
    }

    private static let headings = ["type", "serial", "holder", "note", "states"]
    /// What `states` decides. Whether a card is initiated follows from its key, and retired it stays.
    private static let settable = CredentialStatus.known.subtracting([.initiated, .retired])

    private(set) var changes: [Line] = []

    /// Reads a file. What a line does not say is as in `usual`.
    /// - Throws: after every line that cannot be read was named.
    init(
        path: String, type: String, usual: ChangeCredential, clears: Bool, known: KnownTypes,
        _ reading: TableReading
    ) throws(CommandFailure) {
        var file = try CSVFile(path: path, headings: Self.headings, needed: "serial", reading)
        file.noteUnused()
        let said = file
        func value(_ heading: String, _ record: CSVFile.Record) -> String? {
            record[heading] ?? (clears && said.has(heading) ? "" : nil)
        }
        let (lines, mistakes) = file.read { record, _ throws(CommandFailure) in
            let (card, serial) = try known.card(record, type)
            var change = usual
            change.holder = value("holder", record).map(CredentialFile.line) ?? change.holder
            change.note = value("note", record).map(CredentialFile.line) ?? change.note
            do throws(ManagementError) {
                if let states = value("states", record) {
                    let states = try CredentialStatus(words: CredentialFile.states(states))
                    change.adding.formUnion(states.subtracting(.initiated))
                    change.removing.formUnion(Self.settable.subtracting(states).subtracting(change.adding))
                }
                try change.validate()
            } catch {
                throw CredentialFile.failure(error)
            }
            return Line(name: CredentialName(type: card.name, serial: serial.text), change: change)
        }
        try CommandFailure.report(mistakes: mistakes.map(\.text))
        guard !lines.isEmpty else { throw .usage("\(path.printable) has no cards.") }
        changes = lines
    }
}
