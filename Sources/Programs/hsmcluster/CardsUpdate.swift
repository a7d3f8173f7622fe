// `hsmcluster cards update`: everything that needs a new key gets it, one card after the other as they are put in.

import ArgumentParser
import CardReaders
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

extension Cards {
    struct Update: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Update cards marked 'Update needed' as they are inserted.",
            discussion: """
                Runs until interrupted with Ctrl-C or, with --once, until the inserted cards are done. If a \
                card is removed, its update resumes when it is next inserted.

                With a ticket, no configuration or account is needed. Pass the output of 'credentials ticket \
                TYPE SERIAL --output json' as --ticket-file.

                Examples:
                  hsmcluster cards update
                  hsmcluster cards update --new --once
                  hsmcluster cards update --ticket-file card.ticket --node https://10.0.0.1:7201 --ca ca.pem
                """)

        @Flag(help: "Exit after processing the inserted cards.")
        var once = false

        @Flag(help: "Also update cards that still have their factory key.")
        var new = false

        @Option(
            help: ArgumentHelp("Update only the card that this ticket was issued for.", valueName: "file"),
            completion: .file())
        var ticketFile: String?

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let readers = try options.readers()
            let ticket = try options.reading { () throws(CommandFailure) in
                try ticketFile.map { path throws(CommandFailure) in try TicketFile.read(path) }
            }
            let access = try options.resolved(withoutIdentity: ticket != nil)
            var failed = 0
            try await options.perform(access: access) { client throws(ManagementClientError) in
                var run = CardUpdates(
                    client: client, readers: readers, ticket: ticket, includesNew: new, output: options.output
                )
                try await run.work(endsWhenDone: once || ticket != nil)
                failed = run.failed
            }
            if failed > 0 { throw ExitCode(ExitStatus.failed) }
        }
    }
}

enum TicketFile {
    /// Reads what `credentials ticket` has given.
    static func read(_ path: String) throws(CommandFailure) -> IssuedTicket {
        let text = try TextFile.text(of: path)
        guard let ticket = try? JSONDecoder().decode(IssuedTicket.self, from: Data(text.utf8)) else {
            throw .usage(
                "'\(path.printable)' is no ticket.",
                whatToDo: "Make one with 'hsmcluster credentials ticket TYPE SERIAL --output json'.")
        }
        return ticket
    }
}

/// Updates cards as they come.
struct CardUpdates {
    let client: ManagementClient
    let readers: Readers
    let ticket: IssuedTicket?
    let includesNew: Bool
    let output: OutputFormat
    /// How many cards did not get their key.
    private(set) var failed = 0

    /// How often the readers are looked at.
    private static let pause = Duration.milliseconds(300)
    /// How long is waited before a cluster that did not answer is asked again.
    private static let longPause = Duration.seconds(2)

    /// What came of one card.
    private struct Line: Encodable {
        var reader: String
        var type: String?
        var serial: String?
        var outcome: String
        var masterKey: String?
        var detail: String?
    }

    private enum Outcome {
        case done(Line)
        /// The same card is tried again: the cluster or the card was away.
        case again(String)
    }

    init(
        client: ManagementClient, readers: Readers, ticket: IssuedTicket?, includesNew: Bool,
        output: OutputFormat
    ) {
        self.client = client
        self.readers = readers
        self.ticket = ticket
        self.includesNew = includesNew
        self.output = output
    }

    mutating func work(endsWhenDone: Bool) async throws(ManagementClientError) {
        let registry = ticket == nil ? try await CardRegistry(client) : nil
        // Which insertion of a card in each reader is done.
        var done: [String: UInt] = [:]
        var isTold = false
        while !Task.isCancelled {
            var isBusy = false
            var isEmpty = true
            for reader in (try? readers.names()) ?? [] {
                guard let insertion = try? readers.card(in: reader) else {
                    done[reader] = nil
                    continue
                }
                isEmpty = false
                guard done[reader] != insertion else { continue }
                switch await update(in: reader, registry) {
                case .done(let line):
                    done[reader] = insertion
                    show(line)
                    isTold = false
                case .again(let reason):
                    isBusy = true
                    Terminal.note("\(reader): \(reason)".printable)
                    try? await Task.sleep(for: Self.longPause)
                }
            }
            if endsWhenDone, !isBusy {
                if isEmpty { Terminal.note("There is no card in a reader.") }
                return
            }
            if !isBusy, !isTold {
                Terminal.note("Put the next card in; Ctrl-C ends.")
                isTold = true
            }
            try? await Task.sleep(for: Self.pause)
        }
    }

    private func update(in reader: String, _ registry: CardRegistry?) async -> Outcome {
        var line = Line(reader: reader, outcome: "failed")
        do {
            guard let card = try ReaderCard(try readers.open(reader)) else {
                line.detail = "it is neither a PIV nor a GIDS card"
                return .done(line)
            }
            line.serial = card.serials.first
            if let ticket {
                let isMeant = card.serials.contains { $0.uppercased() == ticket.serial.uppercased() }
                guard isMeant else {
                    line.detail = "the ticket is for \(ticket.type) \(ticket.serial)"
                    return .done(line)
                }
                (line.type, line.serial) = (ticket.type, ticket.serial)
            } else if let registry {
                guard let known = try await registry.find(card) else {
                    (line.outcome, line.detail) = ("unknown", "it is not registered")
                    return .done(line)
                }
                (line.type, line.serial) = (known.type, known.serial)
                let isNew = includesNew && known.masterKey == nil && !known.status.contains("Retired")
                guard known.updateNeeded || known.update != nil || isNew else {
                    (line.outcome, line.masterKey) = ("up-to-date", known.masterKey)
                    return .done(line)
                }
                if let misfit = registry.misfit(card, known) {
                    line.detail = misfit
                    return .done(line)
                }
            }
            let name = CredentialName(type: line.type ?? "", serial: line.serial ?? "")
            Terminal.note("\(reader): \(name) is being updated; leave it in.".printable)
            let info = try await client.update(card, name, ticket: ticket?.ticket)
            (line.outcome, line.masterKey) = ("updated", info.masterKey)
            return .done(line)
        } catch let error as ReaderError where error.kind == .cardGone {
            return .again("the card was taken out; put it in again, and its update goes on.")
        } catch let error as ManagementClientError {
            let failure = CommandFailure(error)
            if failure.retryable { return .again("\(failure.detail) Trying again.") }
            line.detail = "\(failure.detail) \(failure.whatToDo)"
        } catch CardUpdateError.refused {
            line.detail =
                "it refuses every key that it could have; look at 'hsmcluster credentials try-again --help'"
        } catch {
            line.detail = "\(error)"
        }
        return .done(line)
    }

    private mutating func show(_ line: Line) {
        if line.outcome == "failed" { failed += 1 }
        guard output == .text else {
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            return print(String(decoding: (try? encoder.encode(line)) ?? Data(), as: UTF8.self))
        }
        let card = [line.type, line.serial].compactMap(\.self).joined(separator: " ")
        let outcome =
            switch line.outcome {
            case "updated": "has a key of \(line.masterKey ?? "its maker") now"
            case "up-to-date": "needs no update"
            default: line.detail ?? "was not updated"
            }
        print("\(line.reader): \(card.isEmpty ? "the card" : card): \(outcome)".printable)
    }
}

extension ManagementClient {
    func update(
        _ card: ReaderCard, _ name: CredentialName, ticket: String?
    ) async throws -> CredentialInfo {
        switch card {
        case .piv(var card): try await update(name, card: &card, ticket: ticket)
        case .gids(var card): try await update(name, card: &card, ticket: ticket)
        }
    }
}
