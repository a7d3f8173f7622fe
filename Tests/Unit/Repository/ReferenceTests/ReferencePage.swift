import Foundation
import Repository
import Testing

// Reads the tables of the pages in docs/reference, which the tests of this target compare with the code.

/// The root of the repository.
let repository = Repository.root

/// One documented name: a table row whose first cell is code.
struct Entry {
    /// The second-level heading above the table.
    let section: String
    let name: String
    /// The remaining cells.
    let cells: [String]

    /// All entries of a page. A first cell with several names yields one entry for each.
    static func all(in page: String) throws -> [Entry] {
        let text = try String(
            contentsOf: repository.appending(path: "docs/reference/\(page)"), encoding: .utf8)
        var (section, prefix) = ("", "")
        var entries: [Entry] = []
        for line in text.split(separator: "\n") {
            if line.hasPrefix("## ") { section = String(line.dropFirst(3)) }
            if line.hasPrefix("#") { prefix = "" }
            if let parent = line.prefixMatch(of: #/These keys are under `([^`]+)`/#) {
                prefix = "\(parent.1)."
            }
            guard line.hasPrefix("| `") else { continue }
            let cells = line.split(separator: "|").map { $0.trimmingCharacters(in: .whitespaces) }
            entries += cells[0].matches(of: #/`([^`]+)`/#).map {
                Entry(section: section, name: prefix + String($0.1), cells: Array(cells.dropFirst()))
            }
        }
        return entries
    }
}

/// Expects that every implemented item is documented exactly once, and that nothing else is documented.
func expectAgreement(
    documented: [String], implemented: [String], sourceLocation: SourceLocation = #_sourceLocation
) {
    let undocumented = Set(implemented).subtracting(documented).sorted()
    let unknown = Set(documented).subtracting(implemented).sorted()
    let repeated = Dictionary(grouping: documented) { $0 }.filter { $0.value.count > 1 }.keys.sorted()
    #expect(!implemented.isEmpty, sourceLocation: sourceLocation)
    #expect(undocumented == [], sourceLocation: sourceLocation)
    #expect(unknown == [], sourceLocation: sourceLocation)
    #expect(repeated == [], sourceLocation: sourceLocation)
}
