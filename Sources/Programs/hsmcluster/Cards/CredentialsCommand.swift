// `hsmcluster credentials`: cards, their types, and what has been done to them.

import ArgumentParser
import CardLists
import ClusterModel
import ManagementClient
import ManagementModel

extension CardFamily: ExpressibleByArgument {}
extension CardKeyKind: ExpressibleByArgument {}
extension SerialForm: ExpressibleByArgument {}

/// `hsmcluster credentials`.
struct Credentials: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "credentials",
        abstract: "Manage card records and administration key updates.",
        discussion: """
            A card's administration key is derived from a master key and the card's serial number. After a \
            master key rotation, existing cards show 'Update needed' and continue to work.

            Examples:
              hsmcluster credentials types add staff --family minidriver
              hsmcluster credentials add staff 0A1B2C3D --holder "A. Example" --card-key factory
              hsmcluster credentials import cards.csv --type staff --card-key factory
              hsmcluster credentials list --state "Update needed"
            """,
        subcommands: [
            CredentialTypes.self, Register.self, Import.self, List.self, Show.self, Change.self, Changes.self,
            Correct.self, Remove.self, Retire.self, Update.self, Unblock.self, Report.self,
            TryAgainCommand.self, Ticket.self, Tickets.self, Export.self, Campaign.self,
        ])

    struct Card: ParsableArguments {
        @Argument(help: "The card type.")
        var type: String

        @Argument(help: "The card's serial number.")
        var serial: String

        /// No serial number format contains spaces or colons, but people use them to group digits.
        var name: CredentialName {
            CredentialName(type: type, serial: serial.filter { !$0.isWhitespace && $0 != ":" })
        }
    }

    struct Register: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Register a card.",
            discussion: """
                Registering the same card again has no effect. If its values differ, the exit status is 2.

                Examples:
                  hsmcluster credentials add staff 0A1B2C3D --holder "A. Example" --card-key factory
                  hsmcluster credentials add staff 0A1B2C3D --card-key "CMS MK 4099"
                """)

        @OptionGroup var card: Card

        @Option(help: "The cardholder.")
        var holder: String?

        @OptionGroup var given: CredentialStates

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body = try options.checking { () throws(ManagementError) in
                let body = RegisterCredentials(
                    type: card.type, status: try CredentialStatus(words: given.state),
                    key: given.cardKey.name,
                    credentials: [.init(serial: card.name.serial, holder: holder)])
                try body.validate()
                return body
            }
            if given.key == nil { CredentialStates.warn(of: 1) }
            let id = request.idOrNew
            let result = try await options.perform { client throws(ManagementClientError) in
                try await client.call(API.registerCredentials, body: body, requestID: id)
            }
            options.present(result) { CredentialTables.text($0) }
            if result.differing > 0 { try options.fail(.skipped(result.differing, .differs)) }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List cards in use, one page at a time.",
            discussion: """
                The states are Assigned, Cert enrolled, Issued, Initiated and Retired. 'Update needed' \
                selects cards that use an older master key, and 'Update under way' selects cards with an \
                update in progress. A search by holder or serial number includes retired cards.

                Examples:
                  hsmcluster credentials list --state "Update needed" --limit 500
                  hsmcluster credentials list --holder example
                  hsmcluster credentials list --master-key factory
                  hsmcluster credentials list --type staff --after 0000304131
                  hsmcluster credentials list --state retired --all --output json
                """)

        @OptionGroup var wanted: CardSearch

        @Option(help: ArgumentHelp("Continue from the 'next' value of the previous page.", valueName: "next"))
        var after: String?

        @Option(help: "The number of cards per page.")
        var limit = 100

        @Flag(help: "Show all pages.")
        var all = false

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            guard (1...CredentialLimits.page).contains(limit) else {
                return try options.fail(.usage("--limit must be 1 to \(CredentialLimits.page)."))
            }
            try await options.perform { client throws(ManagementClientError) in
                var query = wanted.query(limit: limit)
                query.after = after
                var page = try await client.call(API.listCredentials, query)
                // A search gives a page when it has looked at many cards, too, however few it has found.
                while all || wanted.isSearch && page.credentials.count < limit, let next = page.next {
                    query.after = next
                    query.limit = all ? limit : limit - page.credentials.count
                    let following = try await client.call(API.listCredentials, query)
                    page.credentials += following.credentials
                    page.next = following.next
                }
                switch options.output {
                case .json: Output.json(page)
                case .text:
                    print(CredentialTables.credentials(page.credentials))
                    Terminal.note(
                        "\(page.inUse) cards in use, \(page.updateNeeded) need an update. To list retired cards, use --state Retired."
                    )
                    if let next = page.next { Terminal.note("more: --after \(next)") }
                }
            }
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show a card and, optionally, its history.",
            discussion: """
                Examples:
                  hsmcluster credentials show staff 0A1B2C3D
                  hsmcluster credentials show staff 0A1B2C3D --history
                """)

        @OptionGroup var card: Card

        @Flag(help: "Show the card's records from the audit log.")
        var history = false

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                guard history else {
                    return options.show(try await client.call(API.getCredential, card.name))
                }
                let events = try await client.call(API.getCredentialHistory, card.name)
                switch options.output {
                case .json: Output.json(events)
                case .text: print(CredentialTables.history(events))
                }
            }
        }
    }

    struct Change: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Change the holder, states or note of a card.",
            discussion: """
                Examples:
                  hsmcluster credentials change staff 0A1B2C3D --add Issued --holder "B. Example"
                  hsmcluster credentials change staff 0A1B2C3D --remove Assigned --holder ""
                  hsmcluster credentials change staff 0A1B2C3D --note "left at the gate"
                """)

        @OptionGroup var card: Card

        @Option(help: "A state to add; may be repeated.")
        var add: [String] = []

        @Option(help: "A state to remove; may be repeated.")
        var remove: [String] = []

        @Option(help: "The cardholder.")
        var holder: String?

        @Option(help: "A note about the card. An empty string clears it.")
        var note: String?

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body = try options.checking { () throws(ManagementError) in
                let body = ChangeCredential(
                    adding: try CredentialStatus(words: add), removing: try CredentialStatus(words: remove),
                    holder: holder, note: note)
                try body.validate()
                return body
            }
            try await options.perform { client throws(ManagementClientError) in
                options.show(
                    try await client.call(
                        API.changeCredential, card.name, body: body, requestID: request.idOrNew))
            }
        }
    }

    struct Retire: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Retire a card permanently.",
            discussion: """
                The serial number stays on record and cannot be registered as a new card.

                Example:
                  hsmcluster credentials retire staff 0A1B2C3D --yes
                """)

        @OptionGroup var card: Card

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            if !yes {
                guard Terminal.isInteractive else {
                    return try options.fail(
                        .usage(
                            "Retiring a card cannot be undone and requires confirmation.",
                            whatToDo: "Run the command again with --yes."))
                }
                guard Terminal.confirms("Retire \(card.name) permanently?".printable) else {
                    return try options.fail(.declined)
                }
            }
            try await options.perform { client throws(ManagementClientError) in
                options.show(
                    try await client.call(
                        API.changeCredential, card.name, body: ChangeCredential(adding: .retired),
                        requestID: request.idOrNew))
            }
        }
    }
}

/// A card's key as it is named, or what stands for it when it is not.
struct SaidKey: ExpressibleByArgument, Hashable, CustomStringConvertible {
    var name: String
    private var isSaid = true

    static let unsaid = SaidKey()
    private init() { (name, isSaid) = (RegisterCredentials.activeKey, false) }
    init(argument: String) { name = argument }
    var description: String { name }
}

/// What has been done to cards that are registered, and which key they have.
struct CredentialStates: ParsableArguments {
    @Option(help: "An initial state: Assigned, 'Cert enrolled' or Issued; may be repeated.")
    var state: [String] = []

    @Option(
        help: ArgumentHelp(
            "The current administration key: factory (new cards), active or a master key label.",
            valueName: "key"))
    var cardKey = SaidKey.unsaid

    /// Which key that is; nil when nobody says.
    var key: String? { cardKey == .unsaid ? nil : cardKey.name }

    /// Nobody has said which key cards have.
    static func warn(of count: Int) {
        Terminal.note(
            "warning: neither --card-key nor a column 'key' specifies the key of \(cardCount(count)), so the active "
                + "master key is assumed. A card with another key will fail authentication and lose a try. For new cards, "
                + "use --card-key factory. To fix existing records, use 'credentials correct' or 'import --correct'."
        )
    }
}

extension GlobalOptions {
    /// What `body` makes; a value that the cluster would refuse ends the command as the cluster would.
    func checking<Value>(_ body: () throws(ManagementError) -> Value) throws -> Value {
        do throws(ManagementError) {
            return try body()
        } catch {
            try fail(CommandFailure(local: error))
            throw ExitCode(ExitStatus.usage)
        }
    }

    /// Shows one card.
    func show(_ credential: CredentialInfo) {
        switch output {
        case .json: Output.json(credential)
        case .text: print(CredentialTables.text(credential))
        }
    }
}
