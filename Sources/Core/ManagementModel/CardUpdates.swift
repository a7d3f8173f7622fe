// Bodies and answers of the steps in which a card gets a new administration key. Each step may be repeated; what
// the service knows of the card stands in the log before anything is given out.
//
//   update ──► challenges: the card's challenge in, an answer out ──► outcomes: did the card take it?
//     its old key was right ──► keys: the new key, once, for this card ──► challenges, outcomes: it proves the new key
//     its new key was right ──► the update is complete

import ClusterModel

/// The body of POST /v1/credentials/TYPE/SERIAL/challenges.
package struct CardChallenge: CheckedBody {
    /// What the card gave: its challenge, or, from a PIV card, its witness.
    @JSONMember<Challenge> package var challenge: [UInt8]
    /// How many tries it says to have left, where it does.
    package var triesLeft: Int?
    /// Whether people relay the challenge and the response, so that a rejection may be due to a typing error.
    @JSONMember<Format.Flag> package var isManual = false

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case challenge, triesLeft
        case isManual = "manual"
    }

    package init(challenge: [UInt8], triesLeft: Int? = nil) {
        self.challenge = challenge
        self.triesLeft = triesLeft
    }

    package func validate() throws(ManagementError) {
        guard (0...255).contains(triesLeft ?? 0) else {
            throw .invalid("triesLeft is not between 0 and 255", "Send the card's retry counter, or omit it.")
        }
    }

    package enum Challenge: HexFormat {
        package static let byteCounts = 1...CredentialLimits.challengeBytes
        package static let malformed = ManagementError.invalid(
            "the challenge is not hexadecimal, or longer than \(byteCounts.upperBound) bytes",
            "Send the value that the card returned.")
    }
}

/// The answer to a card's challenge.
package struct CardAnswer: Hashable, Sendable, Codable {
    /// Numbers the answer; its outcome is reported under this number.
    package var attempt: UInt32
    /// Which key it was computed with: the card's `current` one, or the `next`.
    package var key: String
    /// What the card is told, in hexadecimal.
    package var response: String
    /// What the card has to encrypt in turn to prove that it has the key (PIV); nil where cards do not.
    package var challenge: String?

    package init(attempt: UInt32, key: String, response: String, challenge: String?) {
        self.attempt = attempt
        self.key = key
        self.response = response
        self.challenge = challenge
    }
}

/// The body of POST /v1/credentials/TYPE/SERIAL/outcomes.
package struct CardOutcome: CheckedBody {
    /// The number of the answer.
    package var attempt: UInt32
    /// Whether the card accepted it. Only what the card itself has said: a card that was pulled said nothing.
    package var accepted: Bool
    /// The card's encryption of the service's challenge (PIV).
    @JSONMember<Proof?> package var proof: [UInt8]?
    /// Whether the card has taken the new key that was given after this answer, where that is known and not proved.
    package var isKeyTaken: Bool?

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case attempt, accepted, proof
        case isKeyTaken = "keyTaken"
    }

    package init(attempt: UInt32, accepted: Bool, proof: [UInt8]? = nil, isKeyTaken: Bool? = nil) {
        self.isKeyTaken = isKeyTaken
        self.attempt = attempt
        self.accepted = accepted
        self.proof = proof
    }

    package enum Proof: HexFormat {
        package static let byteCounts = 1...CredentialLimits.challengeBytes
        package static let malformed = ManagementError.invalid(
            "the proof is not hexadecimal, or longer than \(byteCounts.upperBound) bytes",
            "Send the value that the card returned.")
    }
}

/// The body of POST /v1/credentials/TYPE/SERIAL/keys.
package struct NewKeyRequest: CheckedBody {
    /// The number of the answer that the card has just accepted.
    package var attempt: UInt32

    package enum CodingKeys: String, CodingKey, CaseIterable { case attempt }

    package init(attempt: UInt32) { self.attempt = attempt }
}

/// A card's new key, in the form that the card takes it in. Minidriver and PIV cards know no wrapped form, and no
/// secure messaging for it, so the key is in it; whoever gets it has proved to hold the card.
package struct NewCardKey: Hashable, Sendable, Codable {
    /// `key`: the bytes for CardChangeAuthenticator; `apdu`: a command for the card.
    package var form: String
    /// The bytes, in hexadecimal.
    package var value: String
    /// The kind of key.
    package var key: String
    /// Its check value, for cards that want one.
    package var kcv: String?

    package init(form: String, value: String, key: String, kcv: String? = nil) {
        self.kcv = kcv
        self.form = form
        self.value = value
        self.key = key
    }
}

/// The body of POST /v1/credentials/TYPE/SERIAL/try-again.
package struct TryAgain: CheckedBody {
    /// How many tries the card has left, as somebody has seen.
    package var triesLeft: Int

    package enum CodingKeys: String, CodingKey, CaseIterable { case triesLeft }

    package init(triesLeft: Int) { self.triesLeft = triesLeft }

    package func validate() throws(ManagementError) {
        guard (0...255).contains(triesLeft) else {
            throw .invalid("triesLeft is not between 0 and 255", "Send the card's retry counter.")
        }
    }
}

/// The body of POST /v1/credentials/TYPE/SERIAL/tickets.
package struct IssueTicket: CheckedBody {
    /// How long the ticket lasts, in seconds.
    package var seconds: Int64

    package enum CodingKeys: String, CodingKey, CaseIterable { case seconds }

    package init(seconds: Int64) { self.seconds = seconds }

    package func validate() throws(ManagementError) {
        guard (1...CredentialLimits.ticketSeconds).contains(seconds) else {
            throw .invalid(
                "a validity of \(seconds) seconds is out of range",
                "Use 1 to \(CredentialLimits.ticketSeconds) seconds.")
        }
    }
}

/// A ticket as it is issued. The cluster keeps only its hash.
package struct IssuedTicket: Hashable, Sendable, Codable {
    /// The card that it is for.
    package var type: String
    /// The card that it is for.
    package var serial: String
    /// The ticket: 64 hexadecimal digits.
    package var ticket: String
    /// When it ends, RFC 3339.
    package var expiresAt: String

    package init(name: CredentialName, ticket: String, expiresAt: Int64) {
        type = name.type
        serial = name.serial
        self.ticket = ticket
        self.expiresAt = Timestamp.text(secondsSince1970: expiresAt)
    }
}

/// A ticket as a client shows it.
package struct TicketValue: Hashable, Sendable {
    /// What the cluster keeps of it.
    package let hash: [UInt8]

    /// The header in which it is shown.
    package static let header = "Update-Ticket"

    /// Reads 64 hexadecimal digits; nil for anything else.
    package init?(_ text: String) {
        guard text.utf8.count == 64, let bytes = Hex.decode(text) else { return nil }
        hash = SHA256.hash(bytes)
    }
}

/// The body of POST /v1/credential-campaigns.
package struct StartCampaign: CheckedBody {
    /// Only cards of this type; nil for all.
    package var type: String?

    package enum CodingKeys: String, CodingKey, CaseIterable { case type }

    package init(type: String? = nil) { self.type = type }
}

/// A campaign: the new keys of many cards, derived beforehand.
package struct CampaignInfo: Hashable, Sendable, Codable {
    /// The request that started it.
    package var id: RequestID
    /// Only cards of this type; nil for all.
    package var type: String?
    /// The label of the master key of the new keys.
    package var masterKey: String
    /// `running`, `finished` or `cancelled`.
    package var state: String
    /// How many cards needed a new key when it began.
    package var total: Int
    /// How many new keys have been derived.
    package var done: Int
    /// How many could not be.
    package var failed: Int
    /// Why the first of them could not be.
    package var problem: String?
    /// When it began, RFC 3339.
    package var startedAt: String
    /// When it was last heard of, RFC 3339.
    package var changedAt: String

    package init(
        id: RequestID, type: String?, masterKey: String, state: String, total: Int, done: Int, failed: Int,
        problem: String?, startedAt: Int64, changedAt: Int64
    ) {
        self.id = id
        self.type = type
        self.masterKey = masterKey
        self.state = state
        self.total = total
        self.done = done
        self.failed = failed
        self.problem = problem
        self.startedAt = Timestamp.text(secondsSince1970: startedAt)
        self.changedAt = Timestamp.text(secondsSince1970: changedAt)
    }
}
