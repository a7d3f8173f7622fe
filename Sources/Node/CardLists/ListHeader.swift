import Foundation
import ManagementModel

// Maps fields to columns. The header is the first row that names the required field; titles may precede it.

struct ListHeader {
    /// The number of rows that are searched for the header.
    static let searchedRows = 25
    private static let synonyms = [
        "serial": ["serialnumber", "serialno", "cardserialnumber", "cardserial"], "holder": ["cardholder"],
    ]

    private(set) var positions: [String: Int] = [:]
    /// The number of columns; nil without a header.
    private(set) var width: Int?
    /// The number of rows before the first card.
    private(set) var rowCount = 0
    private(set) var unused: [String] = []

    /// The position of the header among the first rows.
    static func index(in rows: [RawRow], required: String, _ options: ListOptions) -> Int? {
        guard !options.hasNoHeader else { return nil }
        let names = names(of: required, options)
        return rows.firstIndex { $0.cells.contains { names.contains(plain($0)) } }
    }

    init(_ name: String, _ rows: [RawRow], fields: [String], required: String, _ options: ListOptions)
        throws(ListError)
    {
        for field in options.columns.keys
        where !fields.contains(where: { Self.plain($0) == Self.plain(field) }) {
            throw ListError(
                "Unknown field '\(field.quotable)'.",
                remedy: "The fields are \(fields.joined(separator: ", ")).")
        }
        guard let first = rows.first else { throw ListError("\(name) is empty.") }
        if let index = Self.index(in: rows, required: required, options) {
            rowCount = index + 1
            try mapHeadings("\(name):\(rows[index].line)", rows[index].cells, fields, options)
            return
        }
        // A single column of numbers needs no options. With several, the first could be a row counter.
        let isSingleColumn =
            options.columns.isEmpty && rows.allSatisfy { $0.cells.dropFirst().allSatisfy(\.isEmpty) }
        let cell = first.cells[0]
        let isNumber =
            cell.contains(where: \.isNumber) && cell.allSatisfy { $0.isHexDigit || " :-x".contains($0) }
        guard options.hasNoHeader || isSingleColumn && isNumber else {
            throw ListError(
                "\(name) has no column '\((Self.mapping(of: required, options) ?? required).quotable)'.",
                remedy:
                    "Name its heading (--column \(required)=HEADING) or, if the list has no header, its position "
                    + "(--no-header --column \(required)=1).")
        }
        if !options.hasNoHeader { width = 1 }
        for field in fields {
            guard let text = Self.mapping(of: field, options) ?? (field == required ? "1" : nil) else {
                continue
            }
            guard
                let position = UInt16(text).map({ Int($0) - 1 })
                    ?? Self.column(letters: text.uppercased()[...]), position >= 0
            else {
                throw ListError("Without a header, specify columns by number or letter, as in \(field)=2.")
            }
            guard !positions.values.contains(position) else {
                throw ListError("Column \(text) is mapped to two fields.")
            }
            positions[field] = position
        }
        unused = first.cells.indices.filter { !positions.values.contains($0) && !first.cells[$0].isEmpty }.map
        { "\($0 + 1)" }
    }

    private mutating func mapHeadings(
        _ place: String, _ cells: [String], _ fields: [String], _ options: ListOptions
    ) throws(ListError) {
        let headings = cells.map(Self.plain)
        let ignored = Set(options.ignoredColumns.map(Self.plain))
        let mapped = Set(options.columns.values.map(Self.plain))
        width = (cells.lastIndex { !$0.isEmpty } ?? 0) + 1
        for field in fields {
            let mapping = Self.mapping(of: field, options)
            let names = Self.names(of: field, options).subtracting(
                mapping == nil ? ignored.union(mapped) : [])
            let matches = headings.indices.filter { names.contains(headings[$0]) }
            guard matches.count <= 1 else {
                throw ListError(
                    "\(place): more than one column matches '\(field)'.",
                    remedy: "Give the columns different headings and select one (--column \(field)=HEADING).")
            }
            if let mapping, matches.isEmpty {
                throw ListError("\(place): there is no column '\(mapping.quotable)'.")
            }
            positions[field] = matches.first
        }
        unused = cells.indices.filter { !positions.values.contains($0) && !cells[$0].isEmpty }
            .map { cells[$0].mayBeKey ? "\($0 + 1)" : cells[$0].quotable }
    }

    /// The position of the column A, B, …, AA.
    static func column(letters: Substring) -> Int? {
        guard (1...3).contains(letters.utf8.count), letters.utf8.allSatisfy({ (65...90).contains($0) }) else {
            return nil
        }
        return letters.utf8.reduce(0) { $0 * 26 + Int($1) - 64 } - 1
    }

    private static func mapping(of field: String, _ options: ListOptions) -> String? {
        options.columns.first { plain($0.key) == plain(field) }?.value
    }

    private static func names(of field: String, _ options: ListOptions) -> Set<String> {
        mapping(of: field, options).map { [plain($0)] } ?? Set([plain(field)] + (synonyms[field] ?? []))
    }

    /// A heading without letter case, spaces and punctuation.
    private static func plain(_ heading: String) -> String {
        guard (1...256).contains(heading.utf8.count) else { return heading }
        let letters = heading.precomposedStringWithCompatibilityMapping.lowercased().filter {
            $0.isLetter || $0.isNumber
        }
        return letters.isEmpty ? heading : letters
    }
}
