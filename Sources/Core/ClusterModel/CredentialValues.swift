// What a CMS knows of a smart card, as it shows it: the card's type and serial number, and a status of several words
// (`Assigned, Issued, Initiated, Update needed`). How a card's administration key is derived belongs to its type; a
// card keeps its key for years, so what was decided for one is written down and never changed (KeyBinding in the
// catalog).

/// How a card takes an administration key and proves that it has it.
package enum CardFamily: String, Hashable, Sendable, Codable, CaseIterable {
    /// Microsoft minidriver specification: challenge and response in 3DES CBC, or in AES where the card has it.
    case minidriver
    /// NIST SP 800-73: GENERAL AUTHENTICATE with the card management key (9B).
    case piv
}

/// The administration key of a card.
package enum CardKeyKind: String, Hashable, Sendable, Codable, CaseIterable {
    /// Triple DES with three keys: 24 bytes. What minidriver cards and older PIV cards have.
    case tripleDES = "des-ede3"
    /// AES with 16 bytes.
    case aes128
    /// AES with 24 bytes.
    case aes192
    /// AES with 32 bytes.
    case aes256

    /// The length of the key.
    package var keyBytes: Int {
        switch self {
        case .aes128: 16
        case .tripleDES, .aes192: 24
        case .aes256: 32
        }
    }

    /// The cipher's block in bytes: the length of a challenge.
    package var blockBytes: Int { self == .tripleDES ? 8 : 16 }

    package var cipher: DerivedKeyKind { self == .tripleDES ? .tripleDES : .aes }

    /// The algorithm's number in GENERAL AUTHENTICATE (NIST SP 800-78-4, table 6-2).
    package var pivAlgorithm: UInt8 {
        switch self {
        case .tripleDES: 0x03
        case .aes128: 0x08
        case .aes192: 0x0A
        case .aes256: 0x0C
        }
    }
}

/// The key that a card has when it comes from its maker.
package enum FactoryKey: String, Hashable, Sendable, Codable, CaseIterable {
    /// All bytes zero (minidriver cards).
    case zero
    /// 01 02 … 08, repeated (PIV cards of several makers).
    case counting

    /// The key's bytes. These are published values.
    package func bytes(_ kind: CardKeyKind) -> [UInt8] {
        (0..<kind.keyBytes).map { self == .zero ? 0 : UInt8($0 % 8 + 1) }
    }
}

/// How the serial numbers of a type of cards are written.
package enum SerialForm: String, Hashable, Sendable, Codable, CaseIterable {
    /// Hexadecimal digits, two for each byte that goes into the derivation.
    case hex
    /// Text, whose bytes in UTF-8 go into the derivation.
    case text
    /// A decimal number, as printed on a YubiKey. Its digits in ASCII, without leading zeros, go into the derivation.
    case decimal
}

/// What has been done to a card. Several words may hold at the same time.
package struct CredentialStatus: OptionSet, Hashable, Sendable, Codable {
    package var rawValue: UInt8
    /// Wraps the bits.
    package init(rawValue: UInt8) { self.rawValue = rawValue }
    /// It belongs to somebody.
    package static let assigned = CredentialStatus(rawValue: 1)
    /// It has a certificate.
    package static let certificateEnrolled = CredentialStatus(rawValue: 2)
    /// It was handed out.
    package static let issued = CredentialStatus(rawValue: 4)
    /// Its administration key is derived from a master key; without it, the card has its factory key.
    package static let initiated = CredentialStatus(rawValue: 8)
    /// It is out of use for good.
    package static let retired = CredentialStatus(rawValue: 16)

    /// It was registered by mistake: what is left of it is its place. Never shown.
    package static let removed = CredentialStatus(rawValue: 32)

    /// All bits with their names, in the order in which they are shown.
    package static let names: [(status: CredentialStatus, name: String)] = [
        (.assigned, "Assigned"), (.certificateEnrolled, "Cert enrolled"), (.issued, "Issued"),
        (.initiated, "Initiated"), (.retired, "Retired"),
    ]

    /// Every bit that has a name.
    package static let known = CredentialStatus(names.map { $0.status })

    /// The names of the bits that are set.
    package var words: [String] { Self.names.filter { contains($0.status) }.map { $0.name } }
}

/// Which card: its type's name and its serial number.
package struct CredentialName: Hashable, Sendable, Codable, CustomStringConvertible {
    /// The name of its type.
    package var type: String
    /// Its serial number as it is written; hexadecimal ones in capitals.
    package var serial: String
    /// Names a card.
    package init(type: String, serial: String) {
        self.type = type
        self.serial = serial
    }
    package var description: String { "\(type)/\(serial)" }
}

/// Bounds on credentials.
package enum CredentialLimits {
    /// The longest serial number, in bytes of UTF-8.
    package static let serialBytes = 64
    /// The longest name of a holder, in characters of Unicode (scalars).
    package static let holderCharacters = 256
    /// The room that so many characters need at the most, in bytes of UTF-8.
    package static let holderBytes = 4 * holderCharacters
    /// The longest note on a card, in characters of Unicode (scalars).
    package static let noteCharacters = 200
    /// The room that so many characters need at the most, in bytes of UTF-8.
    package static let noteBytes = 4 * noteCharacters
    /// The longest name of a type, in bytes.
    package static let typeNameBytes = 32
    /// The most types.
    package static let types = 256
    /// The most pairs of type and master key for which a method is recorded.
    package static let bindings = 16_384
    /// The most credentials.
    package static let credentials = 4_000_000
    /// The most credentials in one request, and so in one log entry.
    package static let batch = 500
    /// The most credentials on one page of a list.
    package static let page = 1_000
    /// How many answers with one key may be given to a card without hearing what became of them, when another key may
    /// be right. Cards block themselves after three or more wrong answers.
    package static let openAnswers = 2
    /// The fewest tries that a card must have left for an answer to be given to it.
    package static let triesLeft = 2
    /// The most update tickets that wait to be used.
    package static let tickets = 100_000
    /// The longest life of an update ticket, in seconds.
    package static let ticketSeconds: Int64 = 30 * 86_400
    /// The times that commands may carry, in seconds since 1970: up to the year 9999.
    package static let times: ClosedRange<Int64> = 0...253_402_300_799
    /// How many tries a card may say to have left.
    package static let triesRange = 0...255
    /// The longest challenge of a card, in bytes.
    package static let challengeBytes = 64
    /// The most campaigns that are remembered.
    package static let campaigns = 64
}
