import Testing

// Who may import whom. The build already refuses imports that Package.swift doesn't declare; these tests refuse
// the declarations that would bend the floor plan.

@Suite struct ImportTests {
    @Test func everyTargetStandsOnAFloor() {
        expectNone(
            SourceTree.sources.filter { FloorPlan.floor(of: $0.folder) == nil }.map(\.path),
            "sources outside of the folders in FloorPlan.swift")
    }

    @Test func upperFloorsImportLowerOnesOnly() {
        let folders = Dictionary(
            SourceTree.sources.map { ($0.target, $0.folder) }, uniquingKeysWith: { first, _ in first })
        expectNone(
            imports.filter { item in
                guard let folder = folders[item.module], folder != item.file.folder,
                    let imported = FloorPlan.floor(of: folder),
                    let importer = FloorPlan.floor(of: item.file.folder)
                else { return false }
                return imported >= importer
            }.map(\.place), "imports of an upper floor, or of another folder on the same one")
    }

    @Test func foreignModulesStayInTheirHomes() {
        let own = Set(SourceTree.sources.map(\.target))
        expectNone(
            imports.filter { item in
                if own.contains(item.module) || FloorPlan.soleImporters[item.module] != nil { return false }
                if FloorPlan.guests.contains(item.file.target) {
                    return !["Glibc", "Synchronization"].contains(item.module)
                }
                return FloorPlan.foreign[item.file.folder].map { !$0.contains(item.module) } ?? false
            }.map(\.place), "imports of a module that FloorPlan.swift does not grant to the folder")
    }

    @Test func librariesWithAHomeAreImportedOnlyThere() {
        expectNone(
            imports.filter { item in
                FloorPlan.soleImporters[item.module].map { !$0.contains(item.file.target) } ?? false
            }.map(\.place), "imports of a library outside the target that makes it safe")
    }

    /// Every import in Sources: its place, the importing file, the imported module.
    private var imports: [(place: String, file: TextFile, module: String)] {
        let importLine = importLine
        return SourceTree.sources.flatMap { file in
            file.lines.indices.compactMap { index in
                guard file.lines[index].mentions("import "),
                    let match = file.lines[index].firstMatch(of: importLine)
                else { return nil }
                return (file.place(index), file, String(match.1))
            }
        }
    }

    // Attributes and access modifiers before `import`, a kind (`struct`, `func`) after it.
    private var importLine: Regex<(Substring, Substring)> {
        #/^(?:@[\w()]+ )*(?:\w+ )?import (?:(?:struct|class|enum|protocol|func|var|let|typealias) )?(\w+)/#
    }
}

/// Expects that nothing was found, and otherwise names everything that was.
func expectNone(_ found: [String], _ what: String, sourceLocation: SourceLocation = #_sourceLocation) {
    #expect(
        found.isEmpty, Comment(rawValue: "\(what):\n" + found.joined(separator: "\n")),
        sourceLocation: sourceLocation)
}
