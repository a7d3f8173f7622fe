import ClusterModel
import Foundation
import ManagementModel

@testable import CardLists

// Suppliers' lists. An input that starts with '<' becomes the XML parts of a workbook, because a mutated ZIP file
// would rarely get past its checksums.

enum CardListFilesTarget: FuzzTarget {
    static let longestInput = 2_048

    static func check(_ input: [UInt8]) {
        let bytes =
            input.first == UInt8(ascii: "<") ? workbook(String(decoding: input, as: UTF8.self)) : input
        guard let cards = read(bytes) else { return }
        for format in [ListFormat.csv, .xlsx] {
            var writer = ListWriter(format, headings: ["serial"])
            for serial in cards { writer.add([serial]) }
            hold(
                (try? writer.finish()).flatMap { read(Array($0)) } == cards,
                "a written list reads differently")
        }
    }

    private static func read(_ bytes: [UInt8]) -> [String]? {
        let type = CredentialTypeInfo(DefineCredentialType(name: "staff", family: .piv), methods: [])
        return try? ImportList(
            ListReader(
                ListInput(name: "list", bytes: bytes), fields: ImportList.fields, required: "serial",
                ListOptions()),
            defaults: .init(type: "staff", states: [], key: nil), allowsMixedLengths: true, types: [type],
            masterKeys: []
        ).cards.map(\.item.serial)
    }

    private static func workbook(_ xml: String) -> [UInt8] {
        let links = ["worksheet", "styles", "sharedStrings"].map {
            "<r Id='\($0)' Type='/\($0)' Target='part'/>"
        }
        let parts = [
            ("_rels/.rels", "<r Id='1' Type='/officeDocument' Target='book'/>"),
            ("book", "<sheet id='worksheet'/>"),
            ("_rels/book.rels", "<a>\(links.joined())</a>"), ("part", xml),
        ]
        return Array((try? ZipArchive.pack(parts)) ?? Data())
    }

    static func seeds() throws -> [Seed] {
        let csv = "Title\r\nserial;holder;states\r\n0A:1B;\"Zoë \"\"A\"\"\";Issued\r\n=\"0012\";;\r\n"
        let xml = """
            <a><si><t>seria_x006C_</t></si><numFmt numFmtId="164" formatCode="0000"/>
            <cellXfs><xf numFmtId="164"/><xf numFmtId="14"/></cellXfs><row r="1"><c r="A1" t="s"><v>0</v></c></row>
            <row><c s="0"><f>1</f><v>1.2E1</v></c><c s="1"><v>46000</v></c></row></a>
            """
        let seeds = [
            Seed(name: "csv", bytes: Array(csv.utf8)), Seed(name: "sheet", bytes: Array(xml.utf8)),
            Seed(name: "utf-16", bytes: [0xFF, 0xFE] + csv.utf16.flatMap { [UInt8($0), 0] }),
        ]
        hold(
            read(workbook(xml)) == ["0012"] && read(seeds[2].bytes) == ["0A1B", "0012"], "a seed is misread")
        return seeds
    }
}
