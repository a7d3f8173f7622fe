import ClusterModel
import Foundation
import ManagementModel

// The text of a numeric cell. A spreadsheet may have converted a serial number: 12E4 to 120000, 1-2 to a date, or 16
// digits to a rounded value. Such cells are rendered in a form that is not accepted as a serial number.

enum NumberFormat {
    case general
    /// Padded with leading zeros to this many digits.
    case padded(UInt8)
    case scientific
    case date

    /// ECMA-376 part 1, 18.8.30.
    init(builtIn id: Int) {
        self =
            switch id {
            case 11, 48: .scientific
            case 14...22, 27...36, 45...47, 50...58: .date
            default: .general
            }
    }

    init(code: String) {
        let code = code.prefix(255).lowercased().replacing(#/"[^"]*"|\[[^\]]*\]|\\.|general|;.*/#, with: "")
        if code.contains("e+") {
            self = .scientific
        } else if code.contains(where: { "ymdhs".contains($0) }) {
            self = .date
        } else {
            self =
                code.allSatisfy { "0 -".contains($0) }
                ? .padded(UInt8(clamping: code.count { $0 == "0" })) : .general
        }
    }

    func text(_ stored: String) -> String {
        guard let value = Double(stored), value.isFinite else { return stored }
        // Spreadsheets keep 15 significant digits.
        guard abs(value) < 1e15 else { return String(format: "%.5E", value) }
        let digits = Int64(exactly: value).map { String($0) } ?? String(value)
        switch self {
        case .general: return digits
        case .padded(let width):
            return String(repeating: "0", count: value < 0 ? 0 : max(0, Int(width) - digits.count)) + digits
        case .scientific: return String(format: "%.2E", value)
        case .date:
            // Day 25569 is 1970-01-01.
            guard (25_569..<2_958_466).contains(value) else { return "(date or time)" }
            return String(Timestamp.text(secondsSince1970: (Int64(value) - 25_569) * 86_400).prefix(10))
                .replacing("-", with: "/")
        }
    }
}
