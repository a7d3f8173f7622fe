// `hsmcluster credentials update`, `unblock`, `report`, `ticket`, `try-again`: the steps of a card's update for people
// and scripts that have the card, and answers to challenges that are read out over a telephone.

import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

extension Credentials {
    struct Update: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Update a card to the active master key, one step at a time.",
            discussion: """
                Without options, this starts an update or shows its state. Then, with the card in a reader:

                  1. --challenge HEX     compute the response to the challenge (PIV: witness)
                  2. credentials report  report whether the card accepted the response
                  3. --new-key N         get the new key after the card accepted response N
                  4. repeat steps 1 and 2 to verify the new key

                After an interruption, resume at step 1; the cluster selects the key to try. Pass the card's \
                retry counter with --tries-left. Without it, fewer attempts are allowed before an operator \
                must intervene.

                Examples:
                  hsmcluster credentials update staff 0A1B2C3D
                  hsmcluster credentials update staff 0A1B2C3D --challenge A892D75601617C5D --tries-left 3
                  hsmcluster credentials report staff 0A1B2C3D --attempt 1 --accepted
                  hsmcluster credentials update staff 0A1B2C3D --new-key 1 --output json
                  hsmcluster credentials update staff 0A1B2C3D --abandon
                """)

        @OptionGroup var card: Card

        @Option(help: ArgumentHelp("The card's challenge or witness.", valueName: "hex"))
        var challenge: String?

        @Option(help: ArgumentHelp("The retry counter reported by the card.", valueName: "n"))
        var triesLeft: Int?

        @Option(
            help: ArgumentHelp("Get the new key after the card accepted this attempt.", valueName: "attempt"))
        var newKey: UInt32?

        @Flag(help: "Cancel the update. Possible only before the new key is released.")
        var abandon = false

        @OptionGroup var ticket: TicketOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func validate() throws {
            if triesLeft != nil, challenge == nil {
                throw ValidationError("--tries-left requires --challenge.")
            }
            if abandon, ticket.ticketFile != nil {
                throw ValidationError("A ticket cannot abandon an update.")
            }
        }

        func run() async throws {
            guard [challenge != nil, newKey != nil, abandon].count(where: { $0 }) <= 1 else {
                return try options.fail(
                    .usage(
                        "--challenge, --new-key and --abandon are different steps.",
                        whatToDo: "Specify only one.")
                )
            }
            if let challenge {
                return try await CardAnswers.answer(
                    card, challenge, triesLeft, ticket.ticket, request, options)
            }
            try await options.perform { client throws(ManagementClientError) in
                if let newKey {
                    let key = try await client.call(
                        API.getNewCardKey, card.name, body: NewKeyRequest(attempt: newKey),
                        ticket: ticket.ticket, requestID: request.idOrNew)
                    switch options.output {
                    case .json: Output.json(key)
                    case .text: print("\(key.form) (\(key.key)): \(key.value)".printable)
                    }
                } else if abandon {
                    options.show(
                        try await client.call(API.abandonUpdate, card.name, requestID: request.idOrNew))
                } else {
                    options.show(
                        try await client.call(
                            API.beginUpdate, card.name, ticket: ticket.ticket, requestID: request.idOrNew))
                }
            }
        }
    }

    struct Unblock: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Compute the response that unblocks a card's PIN.",
            discussion: """
                The cardholder reads out the challenge, for example by telephone, and enters the response. \
                Report the result with 'credentials report'. If the card rejects the response, you can retry \
                once with a new challenge, or more often if --tries-left shows that it has tries to spare.

                Example:
                  hsmcluster credentials unblock staff 0A1B2C3D --challenge A892D75601617C5D
                """)

        @OptionGroup var card: Card

        @Option(help: ArgumentHelp("The card's challenge.", valueName: "hex"))
        var challenge: String

        @Option(help: ArgumentHelp("The retry counter reported by the card.", valueName: "n"))
        var triesLeft: Int?

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await CardAnswers.answer(card, challenge, triesLeft, nil, request, options, isManual: true)
        }
    }

    struct Report: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Report whether a card accepted a response.",
            discussion: """
                Report only a result from the card. If it was removed before responding, report nothing and \
                start again with a new challenge.

                Examples:
                  hsmcluster credentials report staff 0A1B2C3D --attempt 1 --accepted
                  hsmcluster credentials report token 77 --attempt 2 --accepted --proof 0011223344556677
                  hsmcluster credentials report staff 0A1B2C3D --attempt 1 --refused
                """)

        @OptionGroup var card: Card

        @Option(help: ArgumentHelp("The attempt number of the response.", valueName: "n"))
        var attempt: UInt32

        @Flag(help: "The card accepted the response.")
        var accepted = false

        @Flag(help: "The card rejected the response.")
        var refused = false

        @Option(help: ArgumentHelp("The card's response to the cluster's challenge (PIV).", valueName: "hex"))
        var proof: String?

        @OptionGroup var ticket: TicketOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            guard accepted != refused else {
                return try options.fail(.usage("Specify --accepted or --refused."))
            }
            let bytes = proof.flatMap { Hex.decode($0) }
            guard (proof == nil) == (bytes == nil) else {
                return try options.fail(.usage("The proof is not hexadecimal."))
            }
            let outcome = CardOutcome(attempt: attempt, accepted: accepted, proof: bytes)
            try await options.perform { client throws(ManagementClientError) in
                options.show(
                    try await client.call(
                        API.reportCard, card.name, body: outcome, ticket: ticket.ticket,
                        requestID: request.idOrNew))
            }
        }
    }

    struct TryAgainCommand: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "try-again",
            abstract: "Allow further authentication attempts after inspecting a card.",
            discussion: """
                To avoid blocking a card, the cluster stops responding if the card rejected its keys or its \
                state is uncertain. Read the retry counter with the vendor's tool, then run this command.

                Example:
                  hsmcluster credentials try-again staff 0A1B2C3D --tries-left 3
                """)

        @OptionGroup var card: Card

        @Option(help: ArgumentHelp("The card's current retry counter.", valueName: "n"))
        var triesLeft: Int

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                options.show(
                    try await client.call(
                        API.tryAgain, card.name, body: TryAgain(triesLeft: triesLeft),
                        requestID: request.idOrNew))
            }
        }
    }

    struct Ticket: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Issue a ticket for one self-service card update.",
            discussion: """
                The ticket is shown only once; the cluster stores its hash. It replaces any earlier ticket \
                for the card.

                Example:
                  hsmcluster credentials ticket staff 0A1B2C3D --hours 72
                """)

        @OptionGroup var card: Card

        @Option(help: "The validity period in hours.")
        var hours = 24

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let longest = Int(CredentialLimits.ticketSeconds / 3_600)
            guard (1...longest).contains(hours) else {
                return try options.fail(.usage("--hours must be 1 to \(longest)."))
            }
            try await options.perform { client throws(ManagementClientError) in
                let ticket = try await client.call(
                    API.issueTicket, card.name, body: IssueTicket(seconds: Int64(hours) * 3_600),
                    requestID: request.idOrNew)
                switch options.output {
                case .json: Output.json(ticket)
                case .text:
                    print("\(ticket.ticket)".printable)
                    print("valid for \(card.name) until \(ticket.expiresAt)".printable)
                }
            }
        }
    }
}

/// The ticket of a user's own client.
struct TicketOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("A file containing an update ticket.", valueName: "file"),
        completion: .file())
    var ticketFile: String?

    /// The ticket: it does not stand on the command line, where others could read it. A file that cannot be read holds
    /// a ticket that is refused.
    var ticket: String? {
        ticketFile.map { (try? TicketFile($0).ticket) ?? "" }
    }
}

/// What answering a card looks like.
enum CardAnswers {
    static func answer(
        _ card: Credentials.Card, _ challenge: String, _ triesLeft: Int?, _ ticket: String?,
        _ request: RequestOptions, _ options: GlobalOptions, isManual: Bool = false
    ) async throws {
        let digits = challenge.filter { !$0.isWhitespace && $0 != "-" && $0 != ":" }
        guard let bytes = Hex.decode(digits), !bytes.isEmpty else {
            let problem =
                digits.allSatisfy(\.isHexDigit)
                ? "has \(digits.count) digits, but needs a multiple of 16" : "is not hexadecimal"
            return try options.fail(.usage("The challenge \(problem)."))
        }
        try await options.perform { client throws(ManagementClientError) in
            var body = CardChallenge(challenge: bytes, triesLeft: triesLeft)
            body.isManual = isManual
            let answer = try await client.call(
                API.answerCard, card.name, body: body, ticket: ticket, requestID: request.idOrNew)
            switch options.output {
            case .json: Output.json(answer)
            case .text:
                var lines = ["Response for attempt \(answer.attempt) (\(answer.key) key): \(answer.response)"]
                if let own = answer.challenge { lines.append("Challenge for the card: \(own)") }
                print(lines.map(\.printable).joined(separator: "\n"))
            }
        }
    }
}
