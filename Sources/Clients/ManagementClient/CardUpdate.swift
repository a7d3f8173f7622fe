// One update of one card, from whatever has the card in its reader: an administrator's program, or the user's own
// client with a ticket. After an interruption at any step it is simply begun again.

import ClusterModel
import ManagementModel

/// A card in a reader. Every call throws when the card is gone.
package protocol UpdatableCard: Sendable {
    /// How many tries the card says to have left; nil when it does not say.
    mutating func triesLeft() async throws -> Int?
    /// A challenge, or a PIV card's witness.
    mutating func challenge() async throws -> [UInt8]
    /// Whether the card accepts the answer; with its own answer to `challenge`, where there is one.
    mutating func authenticate(
        response: [UInt8], challenge: [UInt8]?
    ) async throws -> (isAccepted: Bool, proof: [UInt8]?)
    /// Throws when the card does not answer any more. Costs no try, and the card stays authenticated.
    func demandPresence() async throws
    /// Gives an authenticated card its new key.
    mutating func change(key: NewKey) async throws
}

/// A card's new key, in the form that the service chose.
package struct NewKey: Sendable {
    /// `key` or `apdu`, as `NewCardKey` says.
    package var form: String
    package var value: [UInt8]
    package var checkValue: [UInt8]?
}

/// Why an update did not come to its end.
package enum CardUpdateError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The card refused the key that it should have. The service knows, and will try no key again without an operator.
    case refused(String)
    /// The service answered what the client does not understand.
    case unexpectedAnswer

    package var description: String {
        switch self {
        case .refused: "the card rejected its recorded key; see 'hsmcluster credentials try-again --help'"
        case .unexpectedAnswer: "the cluster returned an unexpected response"
        }
    }
}

extension ManagementClient {
    /// Gives a card the key of the master key in use, or finishes an update that was begun before.
    ///
    /// - Throws: what the card throws, `ManagementClientError`, or `CardUpdateError`.
    package func update<Card: UpdatableCard>(
        _ name: CredentialName, card: inout Card, ticket: String? = nil
    ) async throws -> CredentialInfo {
        let info = try await call(API.beginUpdate, name, ticket: ticket)
        return try await finish(info, name, card: &card, ticket: ticket)
    }

    /// Gives a retired card its factory key back, or goes on with that.
    ///
    /// - Throws: as `update`.
    package func reset<Card: UpdatableCard>(
        _ name: CredentialName, card: inout Card
    ) async throws -> CredentialInfo {
        let info = try await call(API.resetCard, name)
        return try await finish(info, name, card: &card, ticket: nil)
    }

    private func finish<Card: UpdatableCard>(
        _ info: CredentialInfo, _ name: CredentialName, card: inout Card, ticket: String?
    ) async throws -> CredentialInfo {
        var info = info
        // The answer after which the card took its new key.
        var taken: UInt32?
        // At most: the new key is refused, the old one accepted, the new one accepted.
        for _ in 0..<3 where info.update != nil {
            let proved = try await telling(name, taken, isKeyTaken: true, ticket) {
                try await prove(name, card: &card, ticket: ticket)
            }
            info = proved.info
            guard proved.isAccepted else {
                if info.stuck { throw CardUpdateError.refused("\(name)") }
                continue
            }
            guard info.update != nil else { return info }
            let key = try await telling(name, proved.attempt, isKeyTaken: false, ticket) {
                let key = try await call(
                    API.getNewCardKey, name, body: NewKeyRequest(attempt: proved.attempt), ticket: ticket)
                try await card.demandPresence()
                return key
            }
            guard var value = Hex.decode(key.value) else { throw CardUpdateError.unexpectedAnswer }
            defer { value.zero() }
            try await card.change(
                key: NewKey(form: key.form, value: value, checkValue: key.kcv.flatMap { Hex.decode($0) }))
            taken = proved.attempt
        }
        guard info.update == nil else { throw CardUpdateError.refused("\(name)") }
        return info
    }

    /// Tells the service which key a card has that is gone before it could prove it. Otherwise both would have to be
    /// tried, and the wrong one costs the card a try.
    private func telling<Value>(
        _ name: CredentialName, _ attempt: UInt32?, isKeyTaken: Bool, _ ticket: String?,
        _ body: () async throws -> Value
    ) async throws -> Value {
        do {
            return try await body()
        } catch {
            if let attempt {
                let outcome = CardOutcome(attempt: attempt, accepted: true, isKeyTaken: isKeyTaken)
                _ = try? await call(
                    API.reportCard, name, body: outcome, ticket: ticket)
            }
            throw error
        }
    }

    /// Has a card and the service prove to each other that they have the card's key, and reports what came of it.
    ///
    /// - Throws: what the card throws, or `ManagementClientError`.
    package func prove<Card: UpdatableCard>(
        _ name: CredentialName, card: inout Card, ticket: String? = nil
    ) async throws -> (isAccepted: Bool, attempt: UInt32, info: CredentialInfo) {
        let request = CardChallenge(
            challenge: try await card.challenge(), triesLeft: try await card.triesLeft())
        let answer = try await call(
            API.answerCard, name, body: request, ticket: ticket)
        guard let response = Hex.decode(answer.response) else { throw CardUpdateError.unexpectedAnswer }
        let verdict = try await card.authenticate(
            response: response, challenge: answer.challenge.flatMap { Hex.decode($0) })
        let outcome = CardOutcome(
            attempt: answer.attempt, accepted: verdict.isAccepted, proof: verdict.proof)
        let info = try await call(
            API.reportCard, name, body: outcome, ticket: ticket)
        return (verdict.isAccepted, answer.attempt, info)
    }
}
