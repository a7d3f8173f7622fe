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

                With a ticket, no configuration or account is needed. Save the ticket from the console or \
                from 'credentials ticket' and pass it as --ticket-file.

                With --once or a ticket, the exit status is non-zero if an update failed or was interrupted, \
                if a card is not registered, or if no card was found.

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

        @OptionGroup var keyChange: CardKeyChange
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let readers = try options.readers()
            let ticket = try options.reading { () throws(CommandFailure) in
                try ticketFile.map { path throws(CommandFailure) in try TicketFile(path) }
            }
            let access = try options.resolved(withoutIdentity: ticket != nil)
            var isComplete = false
            try await options.perform(access: access) { client throws(ManagementClientError) in
                var run = CardUpdates(
                    client: client, readers: readers, ticket: ticket?.ticket,
                    ticketCard: try await ticket?.card(client), keyChange: keyChange, includesNew: new,
                    output: options.output
                )
                isComplete = try await run.work(endsWhenDone: once || ticket != nil)
            }
            if !isComplete { throw ExitCode(ExitStatus.failed) }
        }
    }
}

/// Updates cards as they come.
struct CardUpdates {
    let client: ManagementClient
    let readers: Readers
    let ticket: String?
    let ticketCard: TicketCard?
    let keyChange: CardKeyChange
    let includesNew: Bool
    let output: OutputFormat
    var failed = 0
    var updated = 0
    var handled = 0
    /// Cards whose update was interrupted, by serial number or, if that could not be read, by reader.
    var unfinished: Set<String> = []

    /// How often the readers are looked at.
    private static let pause = Duration.milliseconds(300)
    /// How long is waited before a cluster that did not answer is asked again.
    private static let longPause = Duration.seconds(2)

    /// How often a command that ends by itself retries.
    private static let retryLimit = 5

    /// What came of one card.
    private struct Line: Encodable {
        var reader: String
        var type: String?
        var serial: String?
        var outcome: String
        var masterKey: String?
        var key: String?
        var detail: String?
    }

    private enum Outcome {
        case done(Line)
        /// The same card is tried again: the cluster or the card was away.
        case again(String, serial: String?)
    }

    /// Returns whether every update was completed.
    mutating func work(endsWhenDone: Bool) async throws(ManagementClientError) -> Bool {
        // Reports a missing permission before the first card is inserted.
        if ticket == nil { _ = try await client.call(API.listCredentialTypes) }
        var retries = 0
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
                switch await update(in: reader) {
                case .done(let line):
                    done[reader] = insertion
                    unfinished.subtract([reader, line.serial ?? reader])
                    show(line)
                    isTold = false
                case .again(let reason, let serial):
                    unfinished.insert(serial ?? reader)
                    retries += 1
                    isBusy = !endsWhenDone || retries <= Self.retryLimit
                    Terminal.note("\(reader): \(reason)".printable)
                    try? await Task.sleep(for: Self.longPause)
                }
            }
            if endsWhenDone, !isBusy {
                if isEmpty { Terminal.note("No card is inserted.") }
                if !unfinished.isEmpty {
                    Terminal.note(
                        "error: The update is unfinished. Insert the card and run the command again.")
                }
                return ticket == nil ? failed == 0 && unfinished.isEmpty && handled > 0 : updated > 0
            }
            if !isBusy, !isTold {
                Terminal.note("Insert the next card, or press Ctrl-C to exit.")
                isTold = true
            }
            try? await Task.sleep(for: Self.pause)
        }
        return false
    }

    private func update(in reader: String) async -> Outcome {
        var line = Line(reader: reader, outcome: "failed")
        do {
            guard let card = try ReaderCard(try readers.open(reader)) else {
                line.detail = "neither a PIV nor a GIDS card"
                return .done(line)
            }
            line.serial = card.printedSerial
            let hasFactoryKey: Bool
            if let ticket = ticketCard {
                guard card.identity.serials(ticket.numberFormat).contains(ticket.serial.uppercased()) else {
                    line.detail = "the ticket is for \(ticket.type) \(ticket.serial)"
                    return .done(line)
                }
                if card.identity.isAmbiguous(ticket) { throw CardRegistry.ambiguity([ticket], card.identity) }
                (line.type, line.serial, hasFactoryKey) = (ticket.type, ticket.serial, ticket.hasFactoryKey)
            } else {
                guard let known = try await CardRegistry(client).find(card) else {
                    (line.outcome, line.detail) = ("unknown", "not registered")
                    return .done(line)
                }
                (line.type, line.serial) = (known.type, known.serial)
                let isNew = includesNew && known.masterKey == nil && !known.status.contains("Retired")
                guard known.updateNeeded || known.update != nil || isNew else {
                    (line.outcome, line.masterKey) = ("up-to-date", known.masterKey)
                    return .done(line)
                }
                hasFactoryKey = known.masterKey == nil
            }
            let name = CredentialName(type: line.type ?? "", serial: line.serial ?? "")
            Terminal.note("\(reader): updating \(name); do not remove the card.".printable)
            let info = try await keyChange.perform(
                on: card, name, hasFactoryKey: hasFactoryKey, ticket: ticket, client)
            (line.outcome, line.masterKey, line.key) = ("updated", info.masterKey, info.key)
            return .done(line)
        } catch let error as ReaderError where error.kind == .cardGone {
            return .again(
                "the card was removed; insert it again to resume the update.",
                serial: line.type == nil ? nil : line.serial)
        } catch let error as ManagementClientError {
            let failure = CommandFailure(error)
            if failure.retryable {
                return .again("\(failure.detail) Retrying.", serial: line.type == nil ? nil : line.serial)
            }
            line.detail = "\(failure.detail) \(failure.whatToDo)"
        } catch {
            line.detail = "\(error)"
        }
        return .done(line)
    }

    private mutating func show(_ line: Line) {
        handled += 1
        if ["failed", "unknown"].contains(line.outcome) { failed += 1 }
        if line.outcome == "updated" { updated += 1 }
        guard output == .text else {
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            return print(String(decoding: (try? encoder.encode(line)) ?? Data(), as: UTF8.self))
        }
        let card = [line.type, line.serial].compactMap(\.self).joined(separator: " ")
        let outcome =
            switch line.outcome {
            case "updated":
                "updated to \(line.masterKey ?? "the factory key")\(line.key.map { " (\($0))" } ?? "")"
            case "up-to-date":
                line.masterKey == nil && !includesNew
                    ? "has its factory key; use --new to replace it" : "no update needed"
            default: line.detail ?? "was not updated"
            }
        print("\(line.reader): \(card.isEmpty ? "the card" : card): \(outcome)".printable)
    }
}
