// `hsmcluster credentials import`: many cards at once. Cards that are there already are counted and left alone, so an
// import that broke off is simply run again; what was wrong with it is put right with the same list.

import ArgumentParser
import CardLists
import ClusterModel
import ManagementClient
import ManagementModel

extension Credentials {
    struct Import: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Register cards from a CSV file or an .xlsx workbook.",
            discussion: """
                The header names the columns: serial (required), type, holder, note, states (separated by \
                ';'), key (active, factory or a master key label) and keyAlgorithm. Letter case, lines above \
                the header and other columns are ignored. All rows are validated before any card is \
                registered. Registered cards are skipped; to edit them, use 'credentials bulk-change'.

                Limits: 4,000,000 rows, 64 KiB per row, 1 GiB per file, 256 MiB per unpacked workbook.

                Specify the cards' current key; new cards have the factory key of their type. If the \
                recorded key is wrong, authentication fails and the card's retry counter decreases. Until a \
                card's key has been confirmed, --correct changes the recorded key and --take-back removes the \
                cards that the import of this list added.

                Examples:
                  hsmcluster credentials import delivery.xlsx --type yubikey --card-key factory --ignore-column Type
                  hsmcluster credentials import cards.csv --type staff --card-key factory --check
                  hsmcluster credentials import export.csv --type staff --column serial=CSN --card-key "CMS MK 4099"
                  hsmcluster credentials import cards.csv --type staff --card-key factory --correct
                """)

        @Argument(help: "The CSV or .xlsx file.", completion: .file())
        var file: String

        @Option(help: "The card type for lines that do not specify one.")
        var type = ""

        @OptionGroup var given: CredentialStates
        @OptionGroup var table: TableOptions

        @Flag(help: "Allow serial numbers of different lengths.")
        var mixedLengths = false

        @Flag(help: "Validate the list and show its effect without changing anything.")
        var check = false

        @Flag(help: "Change the recorded key of cards that are already registered.")
        var correct = false

        @Flag(help: "Show and remove the cards that the import of this list added.")
        var takeBack = false

        @Option(
            name: .customLong("import-id"),
            help: ArgumentHelp(
                "With --take-back: the import to undo, if the list has changed since.", valueName: "id"))
        var importID: String?

        @Flag(help: "Skip the confirmation prompt of --take-back.")
        var yes = false

        @Option(help: ArgumentHelp("The number of concurrent requests, 1 to 16.", valueName: "n"))
        var parallel = 4

        @OptionGroup var options: GlobalOptions

        func validate() throws {
            if correct, takeBack { throw ValidationError("--correct and --take-back cannot be combined.") }
            if importID != nil, !takeBack { throw ValidationError("--import-id requires --take-back.") }
            if correct, !given.state.isEmpty {
                throw ValidationError(
                    "--correct changes only the key. To change states, use 'credentials bulk-change'.")
            }
        }

        private var revision: RegisterCredentials.Revision? {
            correct ? .key : takeBack ? .removal : nil
        }

        func run() async throws {
            guard (1...16).contains(parallel) else {
                return try options.fail(.usage("--parallel must be 1 to 16."))
            }
            try await options.performWithList { directory in
                var list = try ImportList(
                    try table.open(file, fields: ImportList.fields),
                    defaults: .init(
                        type: type, states: try CredentialStatus(words: given.state), key: given.key),
                    allowsMixedLengths: mixedLengths || revision != nil, types: try await directory.types(),
                    masterKeys: try await directory.masterKeyLabels())
                list.id = importID?.lowercased() ?? list.id
                if list.cards.contains(where: { Self.mayBeKey($0.item.serial) }) {
                    Terminal.note(
                        "warning: some serial numbers are as long as keys. Check that the right column is read."
                    )
                }
                if !takeBack {
                    let unspecified = list.cards.count { $0.group.key == nil }
                    guard unspecified == 0 || !correct else {
                        throw ListError(
                            "The cards' key is not specified.", remedy: "Use --card-key or a column 'key'.")
                    }
                    try await list.validate(with: directory)
                    if unspecified > 0 { CredentialStates.warn(of: unspecified) }
                }
                let effects = check || revision != nil ? try await list.preview(revision, in: directory) : [:]
                if let importID, effects[.remove] == nil, effects[.confirmed] == nil {
                    var error = ListError(
                        "No registered card in the list belongs to the import '\(importID.quotable)'.",
                        remedy: "'hsmcluster credentials show' prints the import ID of a card.")
                    error.isConflict = true
                    throw error
                }
                if check { return showCheck(list, effects) }
                try await apply(list, effects, directory.client)
            }
        }

        private typealias Effects = [ImportEffect: [ImportList.Card]]

        /// Up to this many corrections are sent one by one, so that each appears in its card's history. More would
        /// displace too much of the audit log.
        private static let individualCorrections = 1_000
        private static let namedCards = 20

        /// Whether a serial number is longer than a GUID, which suggests that a column of keys was read by mistake.
        private static func mayBeKey(_ serial: String) -> Bool {
            serial.utf8.count > 32 && serial.allSatisfy(\.isHexDigit)
        }

        private func apply(_ list: ImportList, _ effects: Effects, _ client: ManagementClient) async throws {
            let cards = revision == nil ? list.cards : effects[takeBack ? .remove : .correct] ?? []
            for line in summary(effects) { Terminal.note(line) }
            if takeBack, !cards.isEmpty, !yes, Terminal.isInteractive,
                !Terminal.confirms("Remove \(cardCount(cards.count))?")
            {
                throw CommandFailure.declined
            }
            let size = correct && cards.count <= Self.individualCorrections ? 1 : CredentialLimits.batch
            var result = try await BulkRegistration(client: client, total: cards.count, parallel: parallel)
                .register(list.requests(for: cards, revision, size: size))
            if revision != nil {
                let confirmed = effects[.confirmed] ?? []
                result.revised = result.revised ?? 0
                result.proven = (result.proven ?? 0) + confirmed.count
                result.present += (effects[.unchanged] ?? effects[.notImported] ?? []).count
                result.differingSerials += confirmed.prefix(8).map(\.item.serial)
            }
            switch options.output {
            case .json: Output.json(result)
            case .text: print(CredentialTables.text(result, revision))
            }
            if result.differing > 0 { throw CommandFailure.skipped(result.differing, .differs) }
            if let kept = result.proven, kept > 0 { throw CommandFailure.skipped(kept, .confirmed) }
            if correct, let missing = effects[.unregistered] {
                throw CommandFailure.skipped(missing.count, .unregistered)
            }
            // Keeping the cards of other imports is intended, unless the list matches no import at all.
            if effects.count == 1, let kept = effects[.notImported] {
                throw CommandFailure.skipped(kept.count, .notImported)
            }
        }

        private func summary(_ effects: Effects) -> [String] {
            var lines = ImportEffect.allCases.compactMap { effect in
                effects[effect].map { cards in
                    let names =
                        cards.prefix(Self.namedCards).map(\.item.serial).map {
                            Self.mayBeKey($0) ? $0.quotedCell : $0
                        }
                        + (cards.count > Self.namedCards ? ["…"] : [])
                    return "\(cardCount(cards.count)) \(effect.summary): \(names.joined(separator: ", "))"
                }
            }
            if importID == nil, effects[.notImported] != nil, effects[.remove] == nil {
                lines.append(
                    "If the list has changed since its import, pass the ID from 'credentials show' as --import-id."
                )
            }
            return lines
        }

        private struct Checked: Encodable {
            var type: String
            var cards: Int
            var status: [String]
            var key: String?
            /// The serial numbers for each effect.
            var effects: [String: [String]] = [:]
        }

        private func showCheck(_ list: ImportList, _ effects: Effects) {
            let groups = ImportList.grouped(list.cards).map { group, cards in
                var checked = Checked(
                    type: group.type, cards: cards.count, status: group.states.words, key: group.key)
                for (effect, cards) in effects {
                    checked.effects[effect.rawValue] = cards.filter { $0.group == group }.map(\.item.serial)
                }
                return checked
            }
            guard options.output == .text else { return Output.json(groups) }
            var table = Table("TYPE", "CARDS", "STATES", "KEY")
            for group in groups {
                table.add(
                    group.type, "\(group.cards)",
                    group.status.isEmpty ? "-" : group.status.joined(separator: ","),
                    group.key ?? "active (default)")
            }
            if !takeBack { print(table.text(otherwise: "")) }
            print((summary(effects) + ["Nothing was changed."]).joined(separator: "\n"))
        }
    }
}

/// Registers batches, some at once, and shows how far it is.
struct BulkRegistration {
    var client: ManagementClient
    var total: Int
    var parallel: Int

    func register(_ batches: [RegisterCredentials]) async throws(ManagementClientError) -> RegistrationResult
    {
        let client = client
        var progress = Progress(total: total)
        var sum = RegistrationResult(added: 0, present: 0, differing: 0, differingSerials: [])
        var done = 0
        let failure = await SeveralAtOnce.run(batches, atOnce: parallel) {
            batch async throws(ManagementClientError) in
            try await client.call(API.registerCredentials, body: batch, requestID: RequestOptions.fresh)
        } done: { place, part in
            sum.add(part)
            done += batches[place].credentials.count
            progress.show(done)
            return true
        }
        progress.end()
        sum.differingSerials = Array(sum.differingSerials.sorted().prefix(8))
        if let failure {
            Terminal.note("\(done) of \(total) cards are done; run the command again to continue.")
            throw failure
        }
        return sum
    }
}

extension CommandFailure {
    static func skipped(_ count: Int, _ reason: ImportEffect) -> CommandFailure {
        .incomplete("\(cardCount(count)) \(reason.summary).", exitStatus: ExitStatus.refused)
    }
}

extension RegistrationResult {
    fileprivate mutating func add(_ part: RegistrationResult) {
        func sum(_ left: Int?, _ right: Int?) -> Int? {
            left == nil && right == nil ? nil : (left ?? 0) + (right ?? 0)
        }
        added += part.added
        present += part.present
        differing += part.differing
        differingSerials += part.differingSerials
        otherKeys = sum(otherKeys, part.otherKeys)
        revised = sum(revised, part.revised)
        proven = sum(proven, part.proven)
    }
}
