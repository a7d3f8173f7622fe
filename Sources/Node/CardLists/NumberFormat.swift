import ClusterModel
import Foundation
import ManagementModel

// The text of a numeric cell. A spreadsheet may have converted a serial number: 12E4 to 120000, 1-2 to a date, or 16
// digits to a rounded value. Such cells are rendered in a form that is not accepted as a serial number.

enum NumberFormat {
    case general
    case digits(DigitPattern)
    case scientific
    case date(showsTime: Bool)
    /// Fractions, conditions, times without a date, and other formats whose text is not reproduced.
    case unsupported

    /// ECMA-376 part 1, 18.8.30.
    init(builtIn id: Int) {
        self =
            switch id {
            case 1, 3: Self(code: "0")
            case 2, 4: Self(code: "0.00")
            case 9: Self(code: "0%")
            case 10: Self(code: "0.00%")
            case 11, 48: .scientific
            case 14...17, 27...31, 36, 50...58, 71...74, 81: .date(showsTime: false)
            case 22, 77: .date(showsTime: true)
            case 12, 13, 18...21, 32...35, 45...47, 67...70, 75, 76, 78...80: .unsupported
            default: .general
            }
    }

    /// Reads the first section of a format code (18.8.31), which applies to positive numbers.
    init(code: String) {
        let tokens = code.prefix(255).matches(of: #/(?i)"[^"]*"|\[[^\]]*\]|[\\_*].|general|./#).map(\.output)
            .prefix { $0 != ";" }
        let symbols = tokens.filter { $0.count == 1 }.joined().lowercased()
        let isElapsedOrConditional = tokens.contains { $0.contains(#/(?i)^\[([<>=]|[hms]+\])/#) }
        let showsTime = symbols.contains { "hs".contains($0) }
        if isElapsedOrConditional {
            self = .unsupported
        } else if symbols.contains(#/[0#.]e[+-]/#) {
            self = .scientific
        } else if symbols.contains(where: { "yd".contains($0) || $0 == "m" && !showsTime }) {
            self = .date(showsTime: showsTime)
        } else if tokens.allSatisfy({ ["general", "@"].contains($0.lowercased()) || $0.hasPrefix("[") }) {
            self = .general
        } else {
            self = DigitPattern(tokens).map(Self.digits) ?? .unsupported
        }
    }

    /// Nil if the text that a spreadsheet shows cannot be determined.
    func text(_ stored: String, usesDate1904: Bool) -> String? {
        // `Double` also reads hexadecimal numbers.
        guard stored.utf8.allSatisfy("0123456789+-.eE".utf8.contains), let value = Double(stored),
            value.isFinite
        else { return stored }
        // Spreadsheets keep 15 significant digits.
        guard abs(value) < 1e15 else { return String(format: "%.5E", value) }
        switch self {
        case .digits(let pattern) where value >= 0: return pattern.text(value)
        case .general, .digits:
            return Int64(exactly: value).map { String($0) }
                ?? String(format: abs(value) < 1e-4 ? "%.5E" : "%.15g", value)
        case .scientific: return String(format: "%.2E", value)
        case .date(let showsTime):
            // The 1900 system counts a nonexistent 29 February 1900, and programs disagree on the days before it.
            let (firstDay, unixEpoch): (Double, Double) = usesDate1904 ? (0, 24_107) : (61, 25_569)
            let seconds = ((value - unixEpoch) * 86_400).rounded()
            guard value >= firstDay, seconds <= Double(Timestamp.expressible.upperBound) else { return nil }
            let timestamp = Timestamp.text(secondsSince1970: Int64(seconds))
            return Self.text(isoDate: showsTime ? timestamp : String(timestamp.prefix(10)))
        case .unsupported: return nil
        }
    }

    /// `2026/03/15`, followed by the time unless that is midnight. A hexadecimal serial number could contain hyphens.
    static func text(isoDate: String) -> String? {
        let (date, time) = (isoDate.prefix { $0 != "T" }, isoDate.drop { $0 != "T" }.dropFirst().prefix(8))
        guard date.split(separator: "-").map(\.count) == [4, 2, 2] else { return nil }
        return date.replacing("-", with: "/") + (time.allSatisfy("0:Z".contains) ? "" : " " + time)
    }
}
