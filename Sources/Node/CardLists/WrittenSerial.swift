// Serial numbers as they stand in lists. People group digits with blanks and colons, and spreadsheets take them for
// numbers: 0012345678 becomes 12345678, and 123456789012345678 1.23457E+17. What was there before cannot be told from
// what is left, so such a line is refused and never guessed.

import ClusterModel
import Foundation
import ManagementModel

struct WrittenSerial {
    /// As the cluster writes it.
    let text: String

    /// - Throws: what is wrong with it.
    init(_ written: String, _ type: CredentialTypeInfo) throws(ListError) {
        func invalid(_ reason: String) -> ListError {
            ListError("the serial number \(written.quotedCell) \(reason)")
        }
        guard !Self.isNumber(written) else {
            let damage =
                written.uppercased().contains("E+")
                ? "has lost digits in a spreadsheet" : "was saved as a floating-point number"
            throw invalid("\(damage). Format the column as text and enter the values again")
        }
        let form = SerialForm(rawValue: type.serials) ?? .text
        var text = written.filter { !$0.isWhitespace && $0 != ":" && (form == .text || $0 != "-") }
        switch form {
        case .hex:
            text = text.uppercased()
            if text.hasPrefix("0X") { text.removeFirst(2) }
            guard text.allSatisfy({ $0.isASCII && $0.isHexDigit }) else {
                throw invalid("is not hexadecimal")
            }
            if type.numberFormat == .decimal, !text.count.isMultiple(of: 2) { text = "0" + text }
            guard text.count.isMultiple(of: 2) else {
                let hint =
                    type.family == CardFamily.piv.rawValue
                    ? ". Decimal YubiKey serial numbers need a type with the YubiKey preset" : ""
                throw invalid(
                    "has \(text.count) digits, but hexadecimal serial numbers have an even number. A spreadsheet may "
                        + "have removed leading zeros\(hint)")
            }
        case .decimal:
            // With a hyphen, it could be a range or a date.
            guard !written.contains("-"), !written.contains(":"),
                text.utf8.allSatisfy({ (0x30...0x39).contains($0) })
            else {
                throw invalid("is not a decimal number")
            }
            text = String(text.dropLast().drop { $0 == "0" } + text.suffix(1))
        case .text:
            guard text.utf8.allSatisfy(NameAlphabet.contains) else {
                throw invalid("may contain only letters, digits, '.', '_' and '-'")
            }
        }
        guard (1...CredentialLimits.serialBytes).contains(text.utf8.count) else {
            throw invalid("must have 1 to \(CredentialLimits.serialBytes) characters")
        }
        self.text = text
    }

    /// Whether a spreadsheet has made a number of it and shows only its first digits, as in 1.23457E+15, or a program,
    /// as in 12345678.0.
    private static func isNumber(_ written: String) -> Bool {
        guard written.utf8.contains(where: { (0x2B...0x2E).contains($0) }) else { return false }
        let text = written.uppercased().replacing(",", with: ".")
        if text.hasSuffix(".0"), text.dropLast(2).allSatisfy(\.isNumber) { return true }
        let parts = text.split(separator: "E+", omittingEmptySubsequences: false)
        return parts.count == 2 && Int(parts[1]) != nil && Double(parts[0]) != nil
    }

    /// Whether this one can have had zeros in front: it has digits only, and none of them is a zero in front.
    private var mayLackZeros: Bool {
        text.first != "0" && text.utf8.allSatisfy { (0x30...0x39).contains($0) }
    }

    /// Those that are shorter than all others, and may be so because a spreadsheet has taken zeros from their front.
    static func shortened(_ serials: [WrittenSerial]) -> [Int] {
        // Whoever has a letter, or still a zero in front, has lost nothing.
        let whole = Set(serials.filter { !$0.mayLackZeros }.map(\.text.count))
        var usual = whole.count == 1 ? whole.first : nil
        if whole.isEmpty {
            let lengths = Dictionary(grouping: serials, by: \.text.count).mapValues(\.count)
            usual = lengths.first { $0.value * 2 > serials.count }?.key
        }
        guard let usual else { return [] }
        return serials.indices.filter { serials[$0].mayLackZeros && serials[$0].text.count < usual }
    }
}
