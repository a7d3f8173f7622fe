// `hsmcluster credentials import`: many cards at once. Cards that are there already are counted and left alone, so an
// import that broke off is simply run again; what was wrong with it is put right with the same list.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension Credentials {
    struct Import: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Register cards from a CSV file.",
            discussion: """
                The header names the columns: serial (required), type, holder, states (separated by ';') and \
                key (active, factory or a master key label). Letter case, lines above the header and other \
                columns are ignored. Use --column to map other names. The separator can be a comma, \
                semicolon, tab or vertical bar. All lines are validated before any card is registered.

                Specify the cards' current key; new cards have the factory key of their type. If the \
                recorded key is wrong, authentication fails and the card's retry counter decreases. Until a \
                card's key has been confirmed, --correct changes the recorded key and --take-back undoes the \
                registration.

                Examples:
                  hsmcluster credentials import cards.csv --type staff --card-key factory --check
                  hsmcluster credentials import export.csv --type staff --column serial=CSN --card-key "CMS MK 4099"
                  hsmcluster credentials import cards.csv --type staff --card-key factory --correct
                """)

        @Argument(help: "The file to append to.", completion: .file())
        var file: String

        @Option(help: "The card type for lines that do not specify one.")
        var type = ""

        @OptionGroup var given: CredentialStates
        @OptionGroup var table: TableOptions

        @Flag(help: "Allow serial numbers of different lengths.")
        var mixedLengths = false

        @Flag(help: "Validate the file without registering cards.")
        var check = false

        @Flag(help: "Change the recorded key of cards that are already registered.")
        var correct = false

        @Flag(help: "Remove cards that were registered in error.")
        var takeBack = false

        @Option(help: ArgumentHelp("The number of concurrent requests, 1 to 16.", valueName: "n"))
        var parallel = 4

        @OptionGroup var options: GlobalOptions

        func validate() throws {
            if correct, takeBack { throw ValidationError("--correct and --take-back do not go together.") }
        }

        private var revision: RegisterCredentials.Revision? {
            correct ? .key : takeBack ? .removal : nil
        }

        func run() async throws {
            guard (1...16).contains(parallel) else {
                return try options.fail(.usage("--parallel must be 1 to 16."))
            }
            let known = try await KnownTypes(options)
            let cards = try options.reading { () throws(CommandFailure) in
                let cards = try CredentialFile(
                    path: file, usual: .init(type: type, states: given.state, key: given.key),
                    known: known, mayDifferInLength: mixedLengths, try table.reading())
                guard !correct || cards.groups.allSatisfy({ $0.group.key != nil }) else {
                    throw .usage(
                        "Nobody says which key the cards have.",
                        whatToDo: "Give --card-key, or a column 'key'.")
                }
                return cards
            }
            if check { return Self.show(cards, options) }
            let unsaid = cards.groups.filter { $0.group.key == nil }.reduce(0) { $0 + $1.items.count }
            if unsaid > 0, !takeBack { CredentialStates.warn(of: unsaid) }
            try await options.perform { client throws(ManagementClientError) in
                let run = BulkRegistration(client: client, total: cards.count, parallel: parallel)
                let result = try await run.register(cards.batches(revision))
                switch options.output {
                case .json: Output.json(result)
                case .text: print(CredentialTables.text(result))
                }
            }
        }

        private struct Checked: Encodable {
            var type: String
            var cards: Int
            var status: [String]
            var key: String?
        }

        private static func show(_ cards: CredentialFile, _ options: GlobalOptions) {
            let groups = cards.groups.map {
                Checked(
                    type: $0.group.type, cards: $0.items.count, status: $0.group.states, key: $0.group.key)
            }
            switch options.output {
            case .json: Output.json(groups)
            case .text:
                var table = Table("TYPE", "CARDS", "STATES", "KEY")
                for group in groups {
                    table.add(
                        group.type, "\(group.cards)",
                        group.status.isEmpty ? "-" : group.status.joined(separator: ","),
                        group.key ?? "not said: active")
                }
                print(table.text(otherwise: ""))
            }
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
            try await client.registerCredentials(batch, requestID: RequestOptions.fresh)
        } done: { place, part in
            sum.add(part)
            done += batches[place].credentials.count
            progress.show(done)
            return true
        }
        progress.end()
        sum.differingSerials = Array(sum.differingSerials.sorted().prefix(8))
        if let failure {
            Terminal.note("\(done) of \(total) cards are done; run the command again to go on.")
            throw failure
        }
        return sum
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
