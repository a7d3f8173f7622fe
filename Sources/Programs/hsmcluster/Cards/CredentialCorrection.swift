// `hsmcluster credentials correct` and `remove`: what was said wrongly of one card when it was registered.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension Credentials {
    struct Correct: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Correct the key recorded for a card.",
            discussion: """
                This is possible until an authentication confirms the card's key. For many cards, use \
                'credentials import FILE --correct'.

                Example:
                  hsmcluster credentials correct staff 0A1B2C3D --card-key factory
                """)

        @OptionGroup var card: Card

        @Option(
            help: ArgumentHelp(
                "The card's administration key: active, factory or a master key label.",
                valueName: "key"))
        var cardKey: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await Credentials.revise(card, .key, cardKey, request, options)
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove a card that was registered in error.",
            discussion: """
                This is possible until an authentication confirms the card's key; after that, retire the \
                card. For many cards, use 'credentials import FILE --take-back'.

                Example:
                  hsmcluster credentials remove staff 0A1B2C3D
                """)

        @OptionGroup var card: Card
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await Credentials.revise(card, .removal, RegisterCredentials.factoryKey, request, options)
        }
    }

    private static func revise(
        _ card: Card, _ revision: RegisterCredentials.Revision, _ key: String, _ request: RequestOptions,
        _ options: GlobalOptions
    ) async throws {
        let body = try options.checking { () throws(ManagementError) in
            let body = RegisterCredentials(
                type: card.type, key: key, credentials: [.init(serial: card.name.serial)], revision: revision)
            try body.validate()
            return body
        }
        let result = try await options.perform { client throws(ManagementClientError) in
            // The cluster skips a card that is not registered, so that a removal can be retried.
            if revision == .key || request.requestID == nil {
                _ = try await client.call(API.getCredential, card.name)
            }
            return try await client.call(API.registerCredentials, body: body, requestID: request.idOrNew)
        }
        guard result.proven ?? 0 == 0 else {
            return try options.fail(
                CommandFailure(
                    local: ManagementError(
                        .credentialState,
                        detail:
                            "The card \(card.name) is retired, or its recorded key has been confirmed.",
                        whatToDo:
                            "Nothing was changed. See 'hsmcluster credentials show'.")))
        }
        switch options.output {
        case .json: Output.json(result)
        case .text: print(CredentialTables.text(result, revision))
        }
    }
}
