// `hsmcluster cards unblock` and `reset`: one card in a reader.

import ArgumentParser
import CardReaders
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import PKCS11

struct ReaderOption: ParsableArguments {
    @Option(help: ArgumentHelp("The reader to use if several contain a card.", valueName: "name"))
    var reader: String?

    /// The card that is meant.
    func card(_ readers: Readers) throws(CommandFailure) -> ReaderCard {
        do throws(ReaderError) {
            let names = try readers.names().filter { name in reader.map { name.contains($0) } ?? true }
            var filled: [String] = []
            for name in names where try readers.card(in: name) != nil { filled.append(name) }
            guard filled.count == 1 else {
                throw ReaderError.choice(filled)
            }
            guard let card = try ReaderCard(try readers.open(filled[0])) else {
                throw ReaderError.choice([])
            }
            return card
        } catch {
            throw .usage("\(error).", whatToDo: "Insert one card, or select a reader with --reader.")
        }
    }
}

extension ReaderError {
    fileprivate static func choice(_ readers: [String]) -> ReaderError {
        ReaderError(
            other: readers.isEmpty
                ? "No reader has a PIV or GIDS card"
                : "Several readers have a card: \(readers.joined(separator: ", "))")
    }
}

extension Cards {
    struct Unblock: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Unblock a card and set a new user PIN.",
            discussion: """
                This uses the administration key of a GIDS card. PIV cards can be unblocked only with their \
                PUK.

                Examples:
                  hsmcluster cards unblock
                  hsmcluster cards unblock --pin-file new.pin
                """)

        @Option(
            help: ArgumentHelp("A file containing the new PIN. Defaults to a prompt.", valueName: "file"),
            completion: .file())
        var pinFile: String?

        @OptionGroup var place: ReaderOption
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let card = try options.reading { () throws(CommandFailure) in
                try place.card(try options.anyReaders())
            }
            guard case .gids(let gids) = card else {
                return try options.fail(
                    .usage(
                        "The management key of a PIV card cannot unblock its PIN.",
                        whatToDo: "Use its PUK, for instance with 'yubico-piv-tool -a unblock-pin'."))
            }
            var pin = try options.reading { () throws(CommandFailure) in try newPIN() }
            defer { pin.zero() }
            try await options.change(card, "has a new PIN") { client, name in
                var gids = gids
                let proved = try await client.prove(name, card: &gids)
                guard proved.isAccepted else { throw CardUpdateError.refused("\(name)") }
                try gids.unblock(pin: pin)
                return proved.info
            }
        }

        private func newPIN() throws(CommandFailure) -> [UInt8] {
            let secret: SecretBytes
            if let pinFile {
                guard let handle = FileHandle(forReadingAtPath: pinFile) else {
                    throw .usage("'\(pinFile.printable)' cannot be read.")
                }
                secret = try Secret.firstLine(of: handle)
            } else {
                secret = try Secret.asked("New PIN: ")
            }
            let bytes = secret.withUnsafeBytes { Array($0) }
            guard (4...16).contains(bytes.count) else { throw .usage("A PIN has 4 to 16 characters.") }
            return bytes
        }
    }

    struct Reset: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Restore the factory key of a retired card.",
            discussion: """
                Anyone can then initialize the card. Retire it first with 'hsmcluster credentials retire'.

                Example:
                  hsmcluster cards reset --yes
                """)

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var keyChange: CardKeyChange

        @OptionGroup var place: ReaderOption
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let card = try options.reading { () throws(CommandFailure) in
                try place.card(try options.anyReaders())
            }
            if !yes {
                guard Terminal.isInteractive else {
                    return try options.fail(
                        .usage(
                            "Restoring the factory key lets anyone modify the card and requires confirmation.",
                            whatToDo: "Run the command again with --yes."))
                }
                guard
                    Terminal.confirms(
                        "Restore the factory key of card \(card.printedSerial ?? "")?".printable)
                else {
                    return try options.fail(.declined)
                }
            }
            try await options.change(card, "has its factory key") { client, name in
                try await keyChange.perform(on: card, name, hasFactoryKey: false, isReset: true, client)
            }
        }
    }
}

extension GlobalOptions {
    func anyReaders() throws(CommandFailure) -> Readers {
        do throws(ReaderError) {
            return try Readers()
        } catch {
            throw .usage("Cannot access card readers: \(error).")
        }
    }

    /// Does something with a card in a reader that is registered, and shows it afterwards.
    fileprivate func change(
        _ card: ReaderCard, _ what: String,
        _ body: (ManagementClient, CredentialName) async throws -> CredentialInfo
    ) async throws {
        var outcome: Result<CredentialInfo, any Error>?
        try await perform { client throws(ManagementClientError) in
            do {
                guard let known = try await CardRegistry(client).find(card) else { return }
                let name = CredentialName(type: known.type, serial: known.serial)
                outcome = .success(try await body(client, name))
            } catch let error as ManagementClientError {
                throw error
            } catch {
                outcome = .failure(error)
            }
        }
        switch outcome {
        case nil: try fail(.usage("The card is not registered.", whatToDo: "See 'hsmcluster cards list'."))
        case .failure(let error):
            try fail(
                .usage(
                    "The operation did not complete: \(error).",
                    whatToDo: "Correct the cause and run the command again."))
        case .success(let info):
            switch output {
            case .json: Output.json(info)
            case .text: print("\(info.type) \(info.serial) \(what).".printable)
            }
        }
    }
}
