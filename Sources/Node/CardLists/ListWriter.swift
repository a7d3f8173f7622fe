import Foundation

// Writes a list as CSV or as an .xlsx workbook, so that a spreadsheet treats every value as text.

package enum ListFormat: String, Sendable {
    case csv, xlsx

    /// The format that a file name promises.
    package init(fileName: String) throws(ListError) {
        let suffix = URL(fileURLWithPath: fileName).pathExtension.lowercased()
        guard !["xls", "xlsm", "xlsb", "ods", "numbers"].contains(suffix) else {
            throw ListError(
                "Cannot write .\(suffix) files.", remedy: "Use a name that ends in .xlsx or .csv.")
        }
        self = suffix == "xlsx" ? .xlsx : .csv
    }
}

package struct ListWriter {
    /// The number of rows in a worksheet.
    private static let sheetRows = 1 << 20

    private let format: ListFormat
    private let separator: UInt8
    private let width: Int
    private var text = ""
    private var rows = 0

    /// Supports up to 26 columns.
    package init(_ format: ListFormat, headings: [String], separator: UInt8? = nil) {
        (self.format, self.separator, width) = (format, separator ?? UInt8(ascii: ","), headings.count)
        add(headings)
    }

    package mutating func add(_ cells: [String]) {
        rows += 1
        guard format == .xlsx else {
            text += cells.map { SpreadsheetText.field($0, separator: separator) }.joined(
                separator: String(Unicode.Scalar(separator)))
            text += "\r\n"
            return
        }
        text += #"<row r="\#(rows)">"#
        for (column, cell) in zip("ABCDEFGHIJKLMNOPQRSTUVWXYZ", cells) where !cell.isEmpty {
            text +=
                #"<c r="\#(column)\#(rows)" s="1" t="inlineStr"><is><t>\#(Self.escaped(cell))</t></is></c>"#
        }
        text += "</row>"
    }

    package func finish() throws(ListError) -> Data {
        // Without a byte order mark, Excel assumes a legacy encoding.
        guard format == .xlsx else {
            return Data((text.utf8.count == text.utf16.count ? text : "\u{FEFF}" + text).utf8)
        }
        let parts = parts.map { ($0, #"<?xml version="1.0" encoding="UTF-8" standalone="yes"?>"# + $1) }
        guard rows <= Self.sheetRows, parts.reduce(0, { $0 + $1.1.utf8.count }) <= ListLimits.unpackedBytes
        else {
            throw ListError(
                "The list is too large for a workbook.", remedy: "Use CSV, or select fewer cards.")
        }
        return try ZipArchive.pack(parts)
    }

    private static func escaped(_ cell: String) -> String {
        var text = ""
        for scalar
            in (cell.utf8.contains(UInt8(ascii: "_"))
            ? cell.replacing(#/_(?=x[0-9A-Fa-f]{4}_)/#, with: "_x005F_") : cell).unicodeScalars
        {
            switch scalar.value {
            case 0x26, 0x3C, 0x3E: text += "&#\(scalar.value);"
            case 0..<0x20, 0xFFFE, 0xFFFF: text += String(format: "_x%04X_", scalar.value)
            default: text.unicodeScalars.append(scalar)
            }
        }
        return text
    }

    /// Style 1 has the number format 49 (text). It applies to whole columns, so that added rows are text as well.
    private var parts: [(String, String)] {
        let schemas = "http://schemas.openxmlformats.org"
        let (main, links) = (
            "\(schemas)/spreadsheetml/2006/main", "\(schemas)/officeDocument/2006/relationships"
        )
        let media = "application/vnd.openxmlformats-officedocument.spreadsheetml"
        func relationships(_ targets: KeyValuePairs<String, String>) -> String {
            let items = targets.map {
                #"<Relationship Id="\#($0)" Type="\#(links)/\#($0)" Target="\#($1)"/>"#
            }
            return
                #"<Relationships xmlns="\#(schemas)/package/2006/relationships">\#(items.joined())</Relationships>"#
        }
        let types = """
            <Types xmlns="\(schemas)/package/2006/content-types">
            <Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>
            <Override PartName="/xl/workbook.xml" ContentType="\(media).sheet.main+xml"/>
            <Override PartName="/xl/worksheets/sheet1.xml" ContentType="\(media).worksheet+xml"/>
            <Override PartName="/xl/styles.xml" ContentType="\(media).styles+xml"/></Types>
            """
        let workbook = """
            <workbook xmlns="\(main)" xmlns:r="\(links)">
            <sheets><sheet name="Cards" sheetId="1" r:id="worksheet"/></sheets></workbook>
            """
        let styles = """
            <styleSheet xmlns="\(main)"><fonts><font><sz val="11"/><name val="Calibri"/></font></fonts>
            <fills><fill><patternFill patternType="none"/></fill>
            <fill><patternFill patternType="gray125"/></fill></fills>
            <borders><border/></borders><cellStyleXfs><xf numFmtId="0"/></cellStyleXfs>
            <cellXfs><xf numFmtId="0" xfId="0"/><xf numFmtId="49" xfId="0" applyNumberFormat="1"/></cellXfs>
            <cellStyles><cellStyle name="Normal" xfId="0" builtinId="0"/></cellStyles></styleSheet>
            """
        let sheet = """
            <worksheet xmlns="\(main)">
            <cols><col min="1" max="\(width)" width="22" style="1" customWidth="1"/></cols>
            <sheetData>\(text)</sheetData></worksheet>
            """
        return [
            ("[Content_Types].xml", types),
            ("_rels/.rels", relationships(["officeDocument": "xl/workbook.xml"])),
            (
                "xl/_rels/workbook.xml.rels",
                relationships(["worksheet": "worksheets/sheet1.xml", "styles": "styles.xml"])
            ),
            ("xl/workbook.xml", workbook), ("xl/styles.xml", styles), ("xl/worksheets/sheet1.xml", sheet),
        ]
    }
}
