// Reads the rows of a worksheet as a stream.

import Foundation

final class SheetRows: RowSource {
    private let workbook: Workbook
    private let xml: XMLStream
    private var line = 0
    private(set) var mergedCells: [MergedCells] = []

    private static let mergeLimit = 100_000

    init(_ workbook: Workbook, _ sheet: Workbook.Sheet) throws(ListError) {
        self.workbook = workbook
        xml = try XMLStream(workbook.archive.open(sheet.path))
    }

    func next() throws(ListError) -> RawRow? {
        var row = RawRow(line: line, cells: [])
        var (column, bytes) = (-1, 0)
        while let event = try xml.next() {
            switch event {
            case .start("row", let attributes):
                line = attributes["r"].flatMap { UInt32($0) }.map { Int($0) } ?? line + 1
                (row.line, column) = (line, -1)
            case .start("c", let attributes):
                column =
                    try attributes["r"].map { name throws(ListError) in try position(name[...]).column }
                    ?? column + 1
                let text = try cell(attributes)
                guard text != "" else { continue }
                guard column >= row.cells.count else {
                    throw workbook.archive.damaged("its cells are out of order")
                }
                bytes += text?.utf8.count ?? 0
                guard bytes + column <= ListLimits.rowBytes else {
                    throw ListError(
                        "\(workbook.archive.name):\(line): the row is longer than \(ListLimits.rowBytes >> 10) KiB."
                    )
                }
                if text == nil { row.brokenCells.append(column) }
                row.cells += repeatElement("", count: column - row.cells.count)
                row.cells.append(text ?? "#")
            case .start("mergeCell", let attributes): try noteMerge(attributes["ref"] ?? "")
            case .end("row") where !row.cells.isEmpty: return row
            default: break
            }
        }
        return nil
    }

    /// Reads a reference such as B7.
    private func position(_ name: Substring) throws(ListError) -> (column: Int, line: Int) {
        let letters = name.prefix(while: \.isLetter)
        guard let column = ListHeader.column(letters: letters.uppercased()[...]) else {
            throw workbook.archive.damaged("a cell has an invalid reference")
        }
        return (column, Int(name.dropFirst(letters.count)) ?? line)
    }

    private func noteMerge(_ range: String) throws(ListError) {
        let corners = range.split(separator: ":")
        guard corners.count == 2 else { return }
        let (first, last) = (try position(corners[0]), try position(corners[1]))
        guard first.line < last.line, first.column <= last.column else { return }
        guard mergedCells.count < Self.mergeLimit else {
            throw workbook.archive.damaged("it has too many merged cells")
        }
        mergedCells.append(MergedCells(firstLine: first.line, columns: first.column...last.column))
    }

    /// Nil if the cell has no definite text: an error value, an uncalculated formula, or conflicting values.
    private func cell(_ attributes: [String: String]) throws(ListError) -> String? {
        let content = try xml.content()
        let (type, inline) = (attributes["t"] ?? "n", content.text.map(Self.text))
        guard type != "e", content.values.count <= 1 else { return nil }
        guard let value = content.values.first, !value.isEmpty else {
            // A formula whose result is the empty string has an empty `v` element.
            let isCalculated = type == "str" && !content.values.isEmpty || type == "inlineStr"
            return inline ?? (content.hasFormula && !isCalculated ? nil : "")
        }
        let stored = String(decoding: value, as: UTF8.self).trimmingCharacters(in: .whitespacesAndNewlines)
        let text: String?
        switch type {
        case "b": text = ["1": "TRUE", "true": "TRUE", "0": "FALSE", "false": "FALSE"][stored]
        case "d": text = NumberFormat.text(isoDate: stored)
        case "s": text = Self.text(try workbook.sharedString(Int(stored)))
        case "n":
            let style = attributes["s"].flatMap { Int($0) } ?? 0
            let format = workbook.formats.indices.contains(style) ? workbook.formats[style] : .general
            text = format.text(stored, usesDate1904: workbook.usesDate1904)
        default: text = Self.text(value)
        }
        // Some programs write both inline text and a value. Spreadsheets differ in which of them they show.
        return inline == nil || inline == text ? text : nil
    }

    /// Decodes escapes such as _x000D_ (ST_Xstring). Each is a UTF-16 code unit, so a character can take two.
    private static func text(_ bytes: [UInt8]) -> String {
        guard bytes.contains(UInt8(ascii: "_")) else { return SpreadsheetText.cell(bytes) }
        let text = String(decoding: bytes, as: UTF8.self).replacing(#/(?:_x[0-9A-Fa-f]{4}_)+/#) { match in
            let units = match.0.split(separator: "_").compactMap { UInt16($0.dropFirst(), radix: 16) }
            return String(validating: units, as: UTF16.self) ?? String(match.0)
        }
        return SpreadsheetText.cell(Array(text.utf8))
    }
}
