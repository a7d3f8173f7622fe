// Reads CSV (RFC 4180) as a stream, with any line ending. Memory use is bounded by the limit on a row.

final class CSVRows: RowSource {
    static let separators = Array(",;\t|".utf8)
    private static let quote = UInt8(ascii: "\"")

    let mergedCells: [MergedCells] = []
    private let name: String
    private let encoding: String
    private let separator: UInt8
    private let decoder: TextDecoder?
    private var buffer: [UInt8]
    private var offset = 0
    private var line = 1
    private var column = 0
    private var followsReturn = false

    /// Reads `start` and then, unless `isSample`, the rest of the decoder's input.
    init(_ name: String, start: [UInt8], _ decoder: TextDecoder, separator: UInt8, isSample: Bool = false) {
        (self.name, self.separator, buffer, encoding) = (name, separator, start, decoder.encoding)
        self.decoder = isSample ? nil : decoder
    }

    func next() throws(ListError) -> RawRow? {
        while let row = try record() {
            if row.cells.contains(where: { !$0.isEmpty }) { return row }
            guard line <= 2 * ListLimits.rows else {
                throw ListError("\(name) has more than \(ListLimits.rows) rows.", remedy: "Split the file.")
            }
        }
        return nil
    }

    private enum State { case start, plain, quoted, afterQuote }

    private func record() throws(ListError) -> RawRow? {
        var row = RawRow(line: line, cells: [])
        var cell: [UInt8] = []
        var (state, length) = (State.start, 0)
        while let byte = try nextByte() {
            length += 1
            guard length <= ListLimits.rowBytes else {
                throw ListError(
                    "\(name):\(row.line): the row is longer than \(ListLimits.rowBytes >> 10) KiB.",
                    remedy: state == .quoted
                        ? "Check for an unclosed quotation mark." : "Check that the file is a list.")
            }
            if state == .quoted {
                if byte == Self.quote { state = .afterQuote } else { cell.append(byte) }
            } else if byte == Self.quote, state != .plain {
                if state == .afterQuote { cell.append(byte) }
                state = .quoted
            } else if byte == separator {
                row.cells.append(SpreadsheetText.cell(cell))
                (cell, state) = ([], .start)
            } else if byte == 0x0A {
                break
            } else if state != .start || byte != 0x20 {
                cell.append(byte)
                state = .plain
            }
        }
        guard length > 0 else { return nil }
        guard state != .quoted else {
            throw ListError("\(name):\(row.line): a quotation mark is not closed.")
        }
        row.cells.append(SpreadsheetText.cell(cell))
        return row
    }

    /// CR LF and CR are returned as LF.
    private func nextByte() throws(ListError) -> UInt8? {
        while true {
            guard offset < buffer.count else {
                guard let chunk = try decoder?.read() else { return nil }
                (buffer, offset) = (chunk, 0)
                continue
            }
            let byte = buffer[offset]
            offset += 1
            let isSkipped = followsReturn && byte == 0x0A
            followsReturn = byte == 0x0D
            if isSkipped { continue }
            if byte == 0x0A || byte == 0x0D {
                (line, column) = (line + 1, 0)
                return 0x0A
            }
            if byte & 0xC0 != 0x80 { column += 1 }
            guard byte != 0, byte != TextDecoder.invalid else {
                throw ListError(
                    "\(name):\(line): character \(column) is \(byte == 0 ? "a zero byte" : "not \(encoding)").",
                    remedy:
                        "Save the list as 'CSV UTF-8' or .xlsx, or specify its encoding (--encoding windows-1252)."
                )
            }
            return byte
        }
    }
}
