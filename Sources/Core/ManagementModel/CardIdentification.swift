// Matching a card in a reader to its record, and what the card reports about itself.

import ClusterModel

/// The body of POST /v1/credentials/TYPE/SERIAL/algorithm.
package struct CardAlgorithm: CheckedBody {
    /// The algorithm of the card's current key.
    @JSONMember<CardKeyKind.Current> package var key: CardKeyKind
    /// Whether the card accepts AES keys; nil if unknown.
    package var supportsAES: Bool?

    package enum CodingKeys: String, CodingKey, CaseIterable { case key, supportsAES }

    package init(key: CardKeyKind, supportsAES: Bool?) {
        self.key = key
        self.supportsAES = supportsAES
    }
}

/// The body of POST /v1/credential-types/NAME/serials.
package struct SetReaderSerials: CheckedBody {
    @JSONMember<SerialForm> package var serials: SerialForm

    package enum CodingKeys: String, CodingKey, CaseIterable { case serials }

    package init(serials: SerialForm) { self.serials = serials }
}

/// The response to GET /v1/update-ticket: what a client needs to recognize the ticket's card.
package struct TicketCard: Hashable, Sendable, Codable {
    package var type: String
    package var serial: String
    /// See `CredentialTypeInfo.numberFormat`.
    package var numberFormat: SerialForm?
    package var hasFactoryKey: Bool

    package init(type: String, serial: String, numberFormat: SerialForm?, hasFactoryKey: Bool) {
        self.type = type
        self.serial = serial
        self.numberFormat = numberFormat
        self.hasFactoryKey = hasFactoryKey
    }

    package init(_ card: CredentialInfo, _ type: CredentialTypeInfo) {
        self.init(
            type: card.type, serial: card.serial, numberFormat: type.numberFormat,
            hasFactoryKey: card.masterKey == nil)
    }
}

extension CredentialTypeInfo {
    /// The format in which records hold the number that a PIV card reports; nil if it is undeclared. `hex` is the
    /// default for `serials` and also accepts most decimal numbers, so it does not count as a declaration.
    package var numberFormat: SerialForm? {
        serials == SerialForm.decimal.rawValue ? .decimal : readerSerials.flatMap { SerialForm(rawValue: $0) }
    }
}

/// The identifiers that a card reports.
package struct CardIdentity: Hashable, Sendable {
    /// The serial number of a Yubico-style PIV card.
    package var number: UInt32?
    /// The GUID of a PIV card or the card ID of a GIDS card, in uppercase hexadecimal.
    package var identifier: String?

    package init(number: UInt32?, identifier: String?) {
        self.number = number
        self.identifier = identifier
    }

    /// The serial numbers under which the card can be registered in a type with this number format.
    package func serials(_ format: SerialForm?) -> [String] {
        var serials: [String] = []
        if let number {
            if format != .decimal { serials.append(Self.padded(String(number, radix: 16, uppercase: true))) }
            if format != .hex { serials.append("\(number)") }
            if format == .decimal || format == nil && Self.sevenDigits.contains(number) {
                serials.append(Self.padded("\(number)"))
            }
        }
        return serials + (identifier.map { [$0] } ?? [])
    }

    /// Whether a matching record could equally belong to another card. In a type with no declared format, 01234567
    /// is either key 1234567 or key 19088743. A derived key settles this, because the other card cannot authenticate.
    package func isAmbiguous(_ record: TicketCard) -> Bool {
        guard let number, record.numberFormat == nil, record.serial != "\(number)",
            record.serial != identifier,
            let decimal = UInt32(record.serial), decimal >= Self.sevenDigits.lowerBound
        else { return false }
        return record.hasFactoryKey || decimal == number
    }

    /// The lowest serial numbers that YubiKeys with PIV have.
    private static let sevenDigits: Range<UInt32> = 1_000_000..<10_000_000

    private static func padded(_ digits: String) -> String {
        String(repeating: "0", count: max(0, 8 - digits.count)) + digits
    }
}
