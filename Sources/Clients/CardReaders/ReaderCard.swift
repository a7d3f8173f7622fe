// A card in a reader, by what it says it is.

import ClusterModel
import ManagementClient
import ManagementModel

package enum ReaderCard: Sendable {
    case piv(PIVCard)
    case gids(GIDSCard)

    /// Finds out what the card is; nil for one of another kind.
    package init?(_ channel: CardChannel) throws(ReaderError) {
        if let card = try PIVCard(channel) {
            self = .piv(card)
        } else if let card = try GIDSCard(channel) {
            self = .gids(card)
        } else {
            return nil
        }
    }

    /// What its type has to be defined as.
    package var family: CardFamily {
        switch self {
        case .piv: .piv
        case .gids: .minidriver
        }
    }

    package var kindName: String {
        switch self {
        case .piv: "PIV"
        case .gids: "GIDS"
        }
    }

    /// The kind of its administration key; nil when it does not tell.
    package var keyKind: CardKeyKind? {
        switch self {
        case .piv(let card): card.keyKind
        case .gids: .tripleDES
        }
    }

    /// The serial number as it is printed on the card.
    package var printedSerial: String? { identity.number?.description ?? identity.identifier }

    package var identity: CardIdentity {
        switch self {
        case .piv(let card): card.identity
        case .gids(let card): card.identity
        }
    }
}
