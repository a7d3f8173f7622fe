// What spreadsheets do to texts that look like numbers, days or formulas, and how texts are written so that they stay.

import Foundation

/// Texts that a spreadsheet takes for something else: `0012` would become 12, `12E4` 120000, `FEB12` a day, and `=1+1`
/// is computed. They are written as a formula that gives just this text.
enum SpreadsheetText {
    private static let words: Set = [
        "E", "JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC",
    ]
    /// Spreadsheets display longer numbers in scientific notation, and save them to CSV as displayed.
    private static let digits = 11

    /// A field as it stands in a file.
    static func field(_ text: String, separator: UInt8) -> String {
        let field = isMistaken(text) ? "=\"\(text.replacing("\"", with: "\"\""))\"" : text
        let needsQuotes = field.utf8.contains { $0 == separator || $0 == UInt8(ascii: "\"") || $0 < 0x20 }
        return needsQuotes ? "\"\(field.replacing("\"", with: "\"\""))\"" : field
    }

    /// The text of a cell, trimmed and in Unicode normalization form C.
    static func cell(_ bytes: [UInt8]) -> String {
        guard !bytes.isEmpty else { return "" }
        let text = String(decoding: bytes, as: UTF8.self)
        if bytes[0] > 0x20, bytes[bytes.count - 1] > 0x20, text.utf8.count == text.utf16.count {
            return plain(text)
        }
        return plain(text.trimmingCharacters(in: .whitespacesAndNewlines))
            .precomposedStringWithCanonicalMapping.replacing("\u{A0}", with: " ")
    }

    /// The text that such a formula gives; everything else as it is.
    private static func plain(_ field: String) -> String {
        guard field.hasPrefix("=\""), field.hasSuffix("\""), field.utf8.count >= 3 else { return field }
        return String(field.dropFirst(2).dropLast()).replacing("\"\"", with: "\"")
    }

    private static func isMistaken(_ text: String) -> Bool {
        guard let first = text.utf8.first else { return false }
        if "=+-@\t\r".utf8.contains(first) { return true }
        if ["true", "false"].contains(text.lowercased()) { return true }
        guard text.utf8.contains(where: { isDigit($0) }) else { return false }
        if text.utf8.allSatisfy({ isDigit($0) }) {
            return text.utf8.count > digits || first == UInt8(ascii: "0") && text.utf8.count > 1
        }
        let words = text.uppercased().split { !$0.isLetter }
        return words.allSatisfy { Self.words.contains(String($0)) }
    }

    private static func isDigit(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
    }
}
