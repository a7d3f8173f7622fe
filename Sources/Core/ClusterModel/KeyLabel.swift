// Labels on tokens: `CMS MK` and a number. The seed document counts 4099, 4100, … and calls them
// hexadecimal, which cannot both hold; we write decimal from 4099 on, and refuse to guess when a token
// already holds labels that only the other reading explains.

/// The labels that the CMS gives to master keys.
package enum KeyLabel {
    /// What every master key's label starts with.
    package static let prefix = "CMS MK"
    /// The first number of a key generated on the HSM side.
    package static let firstGenerated: UInt64 = 4_099

    /// The label of a key generated on the HSM side.
    package static func generated(_ number: UInt64) -> String { "\(prefix) \(number)" }

    /// The first number that no copied key has.
    package static let firstBeyondCopied: UInt64 = 1_000

    /// The label of a master key: `CMS MK 00` for the first one of a software key store, `CMS MK 4099` for the first
    /// one that an HSM made.
    package static func master(_ number: UInt64) -> String {
        number < 10 ? "\(prefix) 0\(number)" : generated(number)
    }

    /// Whether an object of these attributes is a master key by its label, in whatever numbering: the rule for all that
    /// applications make.
    package static func names(_ template: [ObjectAttribute]) -> Bool {
        guard let bytes = template.value(CKA.LABEL),
            let label = String(validating: bytes, as: UTF8.self)
        else { return false }
        return read(label) != .other
    }

    /// The label of an application's key, whatever the application calls it.
    package static func application(_ number: UInt64) -> String { "\(ObjectLabel.prefix)\(number)" }

    /// What an existing label says.
    package enum Reading: Hashable, Sendable {
        /// Not a master key's label.
        case other
        /// A key copied from an operator card or software store: `CMS MK 00` to `CMS MK 999`.
        case copied(UInt64)
        /// A key generated on the HSM side, with its decimal number (4096 or more).
        case generated(UInt64)
        /// Explained only by a hexadecimal reading: new numbers cannot be chosen until an operator decides.
        case ambiguous
    }

    /// Which base the digits of existing labels have, where an operator had to decide.
    package enum Numbering: String, Hashable, Sendable, Codable, CaseIterable {
        /// `CMS MK 4100` follows `CMS MK 4099`; labels with letters are of no concern.
        case decimal
        /// `CMS MK 409A` follows `CMS MK 4099`.
        case hexadecimal
    }

    /// The label of a key that an HSM makes.
    package static func generated(_ number: UInt64, _ numbering: Numbering?) -> String {
        guard numbering == .hexadecimal else { return generated(number) }
        return "\(prefix) \(String(number, radix: 16, uppercase: true))"
    }

    /// Reads a label as a token gives it; a Primus suffix `@?!…` is ignored.
    package static func read(_ raw: String, _ numbering: Numbering? = nil) -> Reading {
        let utf8 = Array(DecoratedLabel.plain(raw).utf8)
        let start = Array((prefix + " ").utf8)
        guard utf8.starts(with: start) else { return .other }
        let digits = utf8[start.count...]
        guard (2...16).contains(digits.count), digits.allSatisfy(isUpperHexDigit) else { return .other }
        let text = String(decoding: digits, as: UTF8.self)
        switch numbering {
        case .hexadecimal:
            guard let number = UInt64(text, radix: 16) else { return .other }
            return number < firstBeyondCopied ? .copied(number) : .generated(number)
        case .decimal:
            guard let number = UInt64(text) else { return .other }
            return number < firstBeyondCopied ? .copied(number) : .generated(number)
        case nil:
            guard let number = UInt64(text) else { return .ambiguous }
            switch number {
            case 0..<firstBeyondCopied: return .copied(number)
            case firstBeyondCopied..<4_096: return .ambiguous
            default: return .generated(number)
            }
        }
    }

    private static func isUpperHexDigit(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
            || (UInt8(ascii: "A")...UInt8(ascii: "F")).contains(byte)
    }
}
