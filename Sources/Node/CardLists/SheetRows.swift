// Reads the rows of a worksheet as a stream.

final class SheetRows: RowSource {
    private let workbook: Workbook
    private let xml: XMLStream
    private var line = 0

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
                    attributes["r"].flatMap { ListHeader.column(letters: $0.prefix { $0.isLetter }) }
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
            case .end("row") where !row.cells.isEmpty: return row
            default: break
            }
        }
        return nil
    }

    /// Nil for an error value or a formula that was never calculated.
    private func cell(_ attributes: [String: String]) throws(ListError) -> String? {
        let (content, hasFormula) = try xml.content(of: "c")
        let type = attributes["t"] ?? "n"
        guard !content.isEmpty else { return hasFormula && type != "str" ? nil : "" }
        let stored = String(decoding: content, as: UTF8.self)
        switch type {
        case "e": return nil
        case "b": return stored == "1" ? "TRUE" : "FALSE"
        case "d": return stored.replacing("-", with: "/")
        case "s": return Self.text(try workbook.sharedString(Int(stored)))
        case "n":
            let style = attributes["s"].flatMap { Int($0) } ?? 0
            return (workbook.formats.indices.contains(style) ? workbook.formats[style] : .general).text(
                stored)
        default: return Self.text(content)
        }
    }

    /// Decodes escapes such as _x000D_ (ST_Xstring).
    private static func text(_ bytes: [UInt8]) -> String {
        guard bytes.contains(UInt8(ascii: "_")) else { return SpreadsheetText.cell(bytes) }
        let text = String(decoding: bytes, as: UTF8.self).replacing(#/_x([0-9A-Fa-f]{4})_/#) { match in
            UInt32(match.1, radix: 16).flatMap { Unicode.Scalar($0) }.map { String($0) } ?? String(match.0)
        }
        return SpreadsheetText.cell(Array(text.utf8))
    }
}
