// Changes the key of a card in a reader, after checking that the change preserves the card's other protections.

import ArgumentParser
import CardReaders
import ClusterModel
import ManagementClient
import ManagementModel

struct CardKeyChange: ParsableArguments {
    enum Touch: String, ExpressibleByArgument, CaseIterable { case on, off }

    @Option(help: "The touch requirement of YubiKeys that cannot report it (firmware before 5.3).")
    var assumeTouch: Touch?

    /// Updates the card or, with `isReset`, restores its factory key.
    func perform(
        on card: ReaderCard, _ name: CredentialName, hasFactoryKey: Bool, isReset: Bool = false,
        ticket: String? = nil,
        _ client: ManagementClient
    ) async throws -> CredentialInfo {
        func change(_ card: some UpdatableCard) async throws -> CredentialInfo {
            var card = card
            return isReset
                ? try await client.reset(name, card: &card)
                : try await client.update(name, card: &card, ticket: ticket)
        }
        switch card {
        case .gids(let card): return try await change(card)
        case .piv(var card):
            guard !card.isPINProtected else {
                throw ReaderError(
                    other:
                        "the management key is PIN-protected, and changing it would invalidate the copy that Yubico's tools use; "
                        + "remove the protection first ('ykman piv access change-management-key' without --protect)"
                )
            }
            if card.touchPolicy == nil {
                guard assumeTouch != nil || hasFactoryKey else {
                    throw ReaderError(
                        other:
                            "this firmware cannot report its touch requirement; specify --assume-touch on or off"
                    )
                }
                if assumeTouch == nil {
                    Terminal.note("\(name): assuming the factory setting, no touch (see --assume-touch).")
                }
                card.touchPolicy = assumeTouch == .on ? .always : .never
            }
            card.promptForTouch = { Terminal.note("\(name): touch the YubiKey when it flashes.") }
            try await record(card.reportedAlgorithm, of: name, ticket: ticket, client)
            return try await change(card)
        }
    }

    private func record(
        _ algorithm: CardAlgorithm, of name: CredentialName, ticket: String?, _ client: ManagementClient
    ) async throws {
        do throws(ManagementClientError) {
            _ = try await client.call(
                API.recordAlgorithm, name, body: algorithm, ticket: ticket, requestID: RequestOptions.fresh)
        } catch {
            // Until all nodes are upgraded, only cards with the algorithm of their type can be updated.
            guard [.notFound, .unauthorized, .upgradePending].contains(error.clusterError?.code) else {
                throw error
            }
            if ticket == nil, let known = try? await client.call(API.getCredential, name),
                known.update == nil,
                let recorded = known.key, recorded != algorithm.key.rawValue
            {
                throw ReaderError(
                    other:
                        "the card uses \(algorithm.key.rawValue) instead of \(recorded); upgrade all nodes first"
                )
            }
        }
    }
}
