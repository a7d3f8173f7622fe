// A number format that places digits among literal text, such as 00000000 or "AB"00-00. The literal text can be part of
// a serial number.

import Foundation

struct DigitPattern {
    private enum Part {
        /// `0` shows a leading zero; `#` and `?` do not.
        case digit(showsZero: Bool)
        case literal(Substring)
    }

    /// The parts before the decimal point.
    private var parts: [Part] = []
    private var decimals: [Part] = []
    private var isPercentage = false

    /// Nil if the tokens of a format code are no such pattern.
    init?(_ tokens: some Sequence<Substring>) {
        var (isFraction, isScaled) = (false, false)
        for token in tokens {
            var part: Part?
            switch token.first {
            case "0", "#", "?": (part, isScaled) = (.digit(showsZero: token == "0"), false)
            // Between digits, a comma groups thousands, which is omitted. After them, it divides by 1,000.
            case ",": isScaled = true
            case "." where !isFraction && !isScaled: isFraction = true
            case "%" where !isPercentage: (part, isPercentage) = (.literal(token), true)
            case "\"": part = .literal(token.dropFirst().dropLast())
            case "\\": part = .literal(token.dropFirst())
            case "[" where token.hasPrefix("[$"):
                part = .literal(token.dropFirst(2).dropLast().prefix { $0 != "-" })
            // Colours and padding.
            case "[", "_", "*": break
            case _ where token.lowercased() == "general" && !isFraction:
                parts.append(.digit(showsZero: true))
                (decimals, isFraction) = (Array(repeating: .digit(showsZero: false), count: 6), true)
            case let symbol? where !symbol.isLetter && !"./%@".contains(symbol): part = .literal(token)
            default: return nil
            }
            guard let part else { continue }
            if isFraction { decimals.append(part) } else { parts.append(part) }
        }
        guard !isScaled, parts.contains(where: Self.isDigit) else { return nil }
    }

    /// The text of a value that is not negative. A whole number has no decimal places.
    func text(_ value: Double) -> String {
        let places = decimals.count(where: Self.isDigit)
        let scale = pow(10, Double(places))
        let scaled = isPercentage ? value * 100 : value
        // Spreadsheets round halves up. Scaling a large whole number would change its last digit.
        let rounded = scaled == scaled.rounded() ? scaled : (scaled * scale).rounded() / scale
        let halves = String(format: "%.\(places)f", rounded).split(separator: ".")
        var (whole, fraction) = (halves[0], halves.count > 1 ? halves[1] : "")
        if fraction.allSatisfy({ $0 == "0" }) { fraction = "" }

        var text = ""
        let first = parts.firstIndex(where: Self.isDigit)
        for (index, part) in parts.enumerated().reversed() {
            switch part {
            case .literal(let literal): text = literal + text
            case .digit(let showsZero):
                // The first placeholder takes all remaining digits.
                let digits = whole.suffix(index == first ? whole.count : 1)
                whole = whole.dropLast(digits.count)
                text = (digits.isEmpty && showsZero ? "0" : digits) + text
            }
        }
        if !fraction.isEmpty { text += "." }
        for part in decimals {
            switch part {
            case .literal(let literal): text += literal
            case .digit(let showsZero):
                if showsZero || fraction.contains(where: { $0 != "0" }) { text += fraction.prefix(1) }
                fraction = fraction.dropFirst()
            }
        }
        return text.trimmingCharacters(in: .whitespaces)
    }

    private static func isDigit(_ part: Part) -> Bool {
        if case .digit = part { true } else { false }
    }
}
