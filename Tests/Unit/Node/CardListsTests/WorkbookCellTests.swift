// A cell of a workbook is read as a spreadsheet shows it, or its row is rejected.

import Testing

@testable import CardLists

@Suite struct WorkbookCellTests {
    /// The notes of the rows, or nil if the list is rejected. Style 1 has the number format `format`.
    private func notes(_ rows: [String], format: String = "", properties: String = "", after: String = "")
        -> [String]?
    {
        func text(_ value: String) -> String { "<c t='inlineStr'><is><t>\(value)</t></is></c>" }
        let sheet = ([text("serial") + text("note")] + rows.map { text("AA01") + $0 }).map {
            "<row>\($0)</row>"
        }
        let links = ["worksheet", "styles", "sharedStrings"].map {
            "<r Id='\($0)' Type='/\($0)' Target='\($0)'/>"
        }
        let styles =
            "<a><numFmt numFmtId='164' formatCode='\(format)'/>"
            + "<cellXfs><xf/><xf numFmtId='\(Int(format).flatMap { $0 > 0 ? $0 : nil } ?? 164)'/></cellXfs></a>"
        let parts = [
            ("_rels/.rels", "<r Id='1' Type='/officeDocument' Target='book'/>"),
            ("book", "<a>\(properties)<sheet id='worksheet'/></a>"),
            ("_rels/book.rels", "<a>\(links.joined())</a>"),
            ("worksheet", "<a><sheetData>\(sheet.joined())</sheetData>\(after)</a>"), ("styles", styles),
            ("sharedStrings", "<a><si><r><t>山</t></r><r><t>田</t></r><rPh><t>ヤマダ</t></rPh></si></a>"),
        ]
        do {
            let reader = try ListReader(
                ListInput(name: "list", bytes: Array(try ZipArchive.pack(parts))),
                fields: ["serial", "note"],
                required: "serial", ListOptions())
            var notes: [String] = []
            try reader.read { notes.append($0["note"] ?? "") }.check()
            return notes
        } catch {
            return nil
        }
    }

    private static let cells: [(String, String?)] = [
        ("<c t='inlineStr'><v>1A2B3C4D</v><is><t>1A2B3C4D</t></is></c>", "1A2B3C4D"),
        ("<c t='inlineStr'><v>1A2B</v><is><t>3C4D</t></is></c>", nil),
        ("<c t='inlineStr'><v>1A2B</v></c>", "1A2B"),
        ("<c t='s'><v>0</v><is><t>山田</t></is></c>", "山田"),
        ("<c t='inlineStr'><is><t>山田</t><rPh><t>ヤマダ</t></rPh></is></c>", "山田"),
        ("<c><v>12</v><extLst><ext><v>34</v><t>56</t></ext></extLst></c>", "12"),
        ("<c><v>12</v><v>34</v></c>", nil),
        ("<c t='str'><f>A1</f><v>AB</v></c>", "AB"), ("<c t='str'><f>A1</f><v/></c>", ""),
        ("<c t='str'><f>A1</f></c>", nil), ("<c><f>A1</f><v/></c>", nil),
        ("<c t='e'><v>#N/A</v></c>", nil), ("<c t='e'/>", nil),
        ("<c t='b'><v>true</v></c>", "TRUE"), ("<c t='b'><v>0</v></c>", "FALSE"),
        ("<c t='b'><v>2</v></c>", nil),
        ("<c t='d'><v>2026-03-15T00:00:00.000Z</v></c>", "2026/03/15"),
        ("<c t='d'><v>2026-03-15T12:30:00</v></c>", "2026/03/15 12:30:00"),
        ("<c t='d'><v>12:30:00</v></c>", nil),
        ("<c t='str'><v>_xD83D__xDE00__x005F_x0041_</v></c>", "😀_x0041_"),
        ("<c><v>0x1A</v></c>", "0x1A"), ("<c><v>1233.9999999999998</v></c>", "1234"),
        ("<c><v>0.00001</v></c>", "1.00000E-05"), ("<c><v>999999999999999</v></c>", "999999999999999"),
        ("<c><v>1234567890123456</v></c>", "1.23457E+15"),
        ("<c r='c2' t='str'><v>another column</v></c>", ""), ("<c r='2' t='str'><v>no column</v></c>", nil),
    ]

    @Test(arguments: cells) func cellIsReadOrRejected(cell: String, shown: String?) {
        #expect(notes([cell]) == shown.map { [$0] })
    }

    /// A number other than 0 in place of the code selects a built-in format.
    private static let numbers: [(String, String, String?)] = [
        ("00000000", "1234", "00001234"), ("00", "1234", "1234"), ("#0000", "12", "0012"),
        (#""AB"0000"#, "12", "AB0012"), (#"0000\-0000"#, "123456", "0012-3456"), ("0000", "12.5", "0013"),
        (#"General"X""#, "12", "12X"), ("[Red]General", "1.5", "1.5"), ("@", "12", "12"),
        ("#,##0.00_);(0)", "1234", "1234"), ("2", "1.1", "1.10"), ("0.0#", "1.1", "1.1"), ("9", "0.5", "50%"),
        ("0.00E+00", "120000", "1.20E+05"), ("0,", "12000", nil), ("# ?/?", "0.5", nil),
        ("[&lt;=9999999]###-####;0", "5551234", nil), ("[h]:mm", "1.5", nil), ("21", "0.5", nil),
        ("14", "46096", "2026/03/15"), ("14", "46096.75", "2026/03/15"),
        ("dd.mm.yyyy hh:mm", "46096.520833333328", "2026/03/15 12:30:00"),
        ("14", "25568", "1969/12/31"), ("14", "61", "1900/03/01"), ("14", "60", nil), ("14", "2958466", nil),
    ]

    @Test(arguments: numbers) func numberIsReadOrRejected(format: String, value: String, shown: String?) {
        #expect(notes(["<c s='1'><v>\(value)</v></c>"], format: format) == shown.map { [$0] })
    }

    @Test(arguments: [("1", "2026/03/15"), ("true", "2026/03/15"), ("false", "2022/03/14")])
    func datesCanCountFrom1904(flag: String, shown: String) {
        let properties = "<workbookPr date1904='\(flag)'/>"
        #expect(notes(["<c s='1'><v>44634</v></c>"], format: "14", properties: properties) == [shown])
    }

    @Test(arguments: [("B2:B3", false), ("A2:C3", false), ("C2:C3", true), ("B2:C2", true)])
    func columnsThatAreReadMustNotBeMergedOverRows(range: String, isAccepted: Bool) {
        let merged = "<mergeCells><mergeCell ref='\(range)'/></mergeCells>"
        #expect(notes(["<c><v>1</v></c>", "<c/>"], after: merged) == (isAccepted ? ["1", ""] : nil))
    }
}
