import Foundation

// The structure of an .xlsx workbook (ECMA-376 part 1, SpreadsheetML): its sheets, shared strings and number formats.

final class Workbook {
    struct Sheet {
        var name: String
        var path: String
        var isHidden: Bool
    }

    private static let structureBytes = 16 << 20
    private static let sheetLimit = 256

    let archive: ZipArchive
    private(set) var sheets: [Sheet] = []
    /// The format of each cell style.
    private(set) var formats: [NumberFormat] = []
    /// Whether dates count from 1904 instead of 1900, as in workbooks from early versions of Excel for the Mac.
    private(set) var usesDate1904 = false
    private var strings: [UInt8] = []
    private var stringOffsets: [UInt32] = [0]

    init(_ input: ListInput, limit: Int) throws(ListError) {
        archive = try ZipArchive(input, limit: limit)
        guard let main = try relationships(of: "").first(where: { $0.type.hasSuffix("/officeDocument") })
        else {
            throw archive.damaged("it contains no document")
        }
        let parts = try relationships(of: main.path)
        let paths = Dictionary(parts.filter { $0.type.hasSuffix("/worksheet") }.map { ($0.id, $0.path) }) {
            first, _ in first
        }
        try elements(of: main.path) { name, attributes in
            if name == "workbookPr", let flag = attributes["date1904"] {
                usesDate1904 = ["1", "true"].contains(flag.lowercased())
            }
            guard name == "sheet", let path = paths[attributes["id"] ?? ""] else { return }
            sheets.append(
                Sheet(
                    name: attributes["name"] ?? "", path: path,
                    isHidden: attributes["state"] ?? "visible" != "visible"))
        }
        guard (1...Self.sheetLimit).contains(sheets.count) else {
            throw archive.damaged("it must contain 1 to \(Self.sheetLimit) worksheets")
        }
        if let part = parts.first(where: { $0.type.hasSuffix("/styles") }) { try readStyles(part.path) }
        if let part = parts.first(where: { $0.type.hasSuffix("/sharedStrings") }) {
            try readStrings(part.path)
        }
    }

    func sharedString(_ index: Int?) throws(ListError) -> [UInt8] {
        guard let index, (0..<stringOffsets.count - 1).contains(index) else {
            throw archive.damaged("a cell refers to a missing string")
        }
        return Array(strings[Int(stringOffsets[index])..<Int(stringOffsets[index + 1])])
    }

    private func elements(of path: String, _ body: (String, [String: String]) -> Void) throws(ListError) {
        let xml = try XMLStream(archive.open(path, limit: Self.structureBytes))
        while let event = try xml.next() {
            if case .start(let name, let attributes) = event { body(name, attributes) }
        }
    }

    private func relationships(of path: String) throws(ListError) -> [(
        id: String, type: String, path: String
    )] {
        let folder = path.lastIndex(of: "/").map { String(path[...$0]) } ?? ""
        var found: [(id: String, type: String, path: String)] = []
        try elements(of: "\(folder)_rels/\(path.dropFirst(folder.count)).rels") { _, attributes in
            guard let id = attributes["Id"], let type = attributes["Type"], let target = attributes["Target"]
            else { return }
            found.append(
                (id, type, target.hasPrefix("/") ? String(target.dropFirst()) : folder.prefix(255) + target))
        }
        return found
    }

    private func readStyles(_ path: String) throws(ListError) {
        var custom: [Int: NumberFormat] = [:]
        var isCellStyle = false
        try elements(of: path) { name, attributes in
            let id = attributes["numFmtId"].flatMap { Int($0) } ?? 0
            switch name {
            case "numFmt": custom[id] = NumberFormat(code: attributes["formatCode"] ?? "")
            case "cellXfs", "cellStyleXfs": isCellStyle = name == "cellXfs"
            case "xf" where isCellStyle: formats.append(custom[id] ?? NumberFormat(builtIn: id))
            default: break
            }
        }
    }

    private func readStrings(_ path: String) throws(ListError) {
        let xml = try XMLStream(archive.open(path, limit: ListLimits.sharedStringBytes))
        while let event = try xml.next() {
            guard case .start("si", _) = event else { continue }
            strings += try xml.content().text ?? []
            stringOffsets.append(UInt32(strings.count))
        }
    }
}
