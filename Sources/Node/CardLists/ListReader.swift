import ManagementModel

// Reads a CSV file or an .xlsx workbook as rows of named fields. The format is detected from the content.

package struct ListReader {
    package struct Row {
        package let line: Int
        fileprivate let positions: [String: Int]
        fileprivate let cells: [String]

        /// Nil if the column is missing or the cell is empty.
        package subscript(field: String) -> String? {
            guard let position = positions[field], position < cells.count, !cells[position].isEmpty else {
                return nil
            }
            return cells[position]
        }

        func has(_ field: String) -> Bool { positions[field] != nil }
    }

    package let name: String
    /// Nil for a workbook.
    package let separator: UInt8?
    package var unusedColumns: [String] { header.unused }
    private let header: ListHeader
    private let source: any RowSource
    private let firstRows: [RawRow]
    private let rowLimit: Int

    package init(_ input: ListInput, fields: [String], required: String, _ options: ListOptions)
        throws(ListError)
    {
        (name, rowLimit) = (input.name, options.rowLimit)
        guard !input.head.starts(with: [0xD0, 0xCF, 0x11, 0xE0]) else {
            throw ListError(
                "\(name) is an .xls file or a password-protected workbook.",
                remedy: "Save it as .xlsx without a password, or as CSV.")
        }
        if input.head.starts(with: [0x50, 0x4B, 3, 4]) {
            let sheet = try Self.sheet(input, required, options)
            (source, firstRows, separator) = (sheet.source, sheet.rows, nil)
        } else {
            guard options.sheet == nil else {
                throw ListError("\(name) is not a workbook, so it has no sheets.")
            }
            let csv = try Self.csv(input, required, options)
            (source, firstRows, separator) = (csv.source, try Self.firstRows(of: csv.source), csv.separator)
        }
        header = try ListHeader(name, firstRows, fields: fields, required: required, options)
    }

    /// Passes each row to `body` and returns the rows that it rejected. A list can be read once.
    package func read(_ body: (Row) throws(ListError) -> Void) throws(ListError) -> RowProblems {
        var problems = RowProblems(name)
        var pending = firstRows.dropFirst(header.rowCount)
        var count = 0
        while !problems.isFull, let raw = pending.isEmpty ? try source.next() : pending.popFirst() {
            count += 1
            guard count <= rowLimit else {
                throw ListError("\(name) has more than \(rowLimit) rows.", remedy: "Split the file.")
            }
            do throws(ListError) {
                try check(raw)
                try body(Row(line: raw.line, positions: header.positions, cells: raw.cells))
            } catch {
                problems.add(raw.line, error.detail)
            }
        }
        guard count > 0 else { throw ListError("\(name) has no cards.") }
        // The rows after the first would silently get a default instead of the value that is shown beside them.
        let headerLine = header.rowCount > 0 ? firstRows[header.rowCount - 1].line : 0
        for merged in source.mergedCells where merged.firstLine > headerLine {
            guard let column = header.positions.values.filter(merged.columns.contains).min() else { continue }
            problems.add(
                merged.firstLine,
                "column \(column + 1) is merged with the next row; give each row its own cell")
        }
        return problems
    }

    private func check(_ row: RawRow) throws(ListError) {
        for column in row.brokenCells where header.positions.values.contains(column) {
            throw ListError(
                "column \(column + 1) contains an error value, a formula without a result, conflicting values, "
                    + "or a number in an unsupported format")
        }
        // In CSV, a missing or unquoted separator shifts the following cells.
        guard separator != nil else { return }
        let width = header.width ?? firstRows[0].cells.count
        guard row.cells.count >= width, row.cells.dropFirst(width).allSatisfy(\.isEmpty) else {
            throw ListError("expected \(width) fields, found \(row.cells.count)")
        }
    }

    private static func firstRows(of source: any RowSource) throws(ListError) -> [RawRow] {
        var rows: [RawRow] = []
        while rows.count < ListHeader.searchedRows, let row = try source.next() { rows.append(row) }
        return rows
    }

    /// Selects the separator that yields the widest header or, without a header, the most columns in every row.
    private static func csv(
        _ input: ListInput, _ required: String, _ options: ListOptions
    ) throws(ListError) -> (source: CSVRows, separator: UInt8) {
        let decoder = try TextDecoder(input, options.encoding)
        var start: [UInt8] = []
        while start.count < ListLimits.rowBytes, let chunk = try decoder.read() { start += chunk }
        if start.starts(with: "\u{FEFF}".utf8) { start.removeFirst(3) }
        var candidates = CSVRows.separators
        // Excel's declaration of the separator.
        if start.starts(with: "sep=".utf8), start.count > 5, [0x0A, 0x0D].contains(start[5]) {
            candidates = [start[4]]
            start.removeFirst(5)
        }
        var best = (separator: candidates[0], score: (0, 0))
        for separator in candidates {
            let sample = CSVRows(input.name, start: start, decoder, separator: separator, isSample: true)
            var rows: [RawRow] = []
            while rows.count < ListHeader.searchedRows, let row = try? sample.next() { rows.append(row) }
            let score =
                ListHeader.index(in: rows, required: required, options).map { (rows[$0].cells.count, 0) }
                ?? (0, rows.map(\.cells.count).min() ?? 0)
            // Without a header, commas are more likely to be part of names than the other separators are.
            if score > best.score
                || best.score.0 == 0 && score.1 > 1 && separator != candidates[0]
                    && rows.allSatisfy({ !$0.cells[0].contains(",") })
            {
                best = (separator, score)
            }
        }
        return (CSVRows(input.name, start: start, decoder, separator: best.separator), best.separator)
    }

    /// Selects the named sheet, or else the only visible one that contains a list.
    private static func sheet(
        _ input: ListInput, _ required: String, _ options: ListOptions
    ) throws(ListError) -> (source: SheetRows, rows: [RawRow]) {
        let workbook = try Workbook(input, limit: options.unpackedLimit)
        let remedy =
            "Select one (--sheet NAME): \(workbook.sheets.map { "'\($0.name.quotable)'" }.joined(separator: ", "))."
        var best: (source: SheetRows, rows: [RawRow])?
        var (bestRank, isAmbiguous) = (-1, false)
        for sheet in workbook.sheets
        where options.sheet.map({ $0.lowercased() == sheet.name.lowercased() }) ?? !sheet.isHidden {
            let source = try SheetRows(workbook, sheet)
            let rows = try firstRows(of: source)
            let rank =
                rows.isEmpty ? 0 : ListHeader.index(in: rows, required: required, options) == nil ? 1 : 2
            if rank == bestRank, rank > 0 { isAmbiguous = true }
            if rank > bestRank { (best, bestRank, isAmbiguous) = ((source, rows), rank, false) }
        }
        guard let best else { throw ListError("\(input.name) has no such sheet.", remedy: remedy) }
        guard !isAmbiguous else {
            throw ListError("\(input.name) has several sheets that could contain the list.", remedy: remedy)
        }
        return best
    }
}
