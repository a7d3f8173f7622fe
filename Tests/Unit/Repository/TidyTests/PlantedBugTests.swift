import Testing

// The bugs that the simulator can plant (Tests/Support/ClusterSimulator/PlantedBug.swift) are named in three places:
// there, in the hooks of the nodes' code, where no compiler reads the name, and in the table of seeds that it takes to
// find them. A name that is missing in one of them is a bug that nobody looks for.

@Suite struct PlantedBugTests {
    @Test func everyHookNamesABugThatIsDeclared() {
        let names = Set(declared.map(\.name))
        expectNone(
            hooks.filter { !names.contains($0.name) }.map(\.place), "hooks of bugs that nobody declares")
    }

    @Test func everyBugIsPlantedSomewhere() {
        let hooked = Set(hooks.map(\.name))
        let surroundings = SourceTree.swiftFiles.filter { $0.path.contains("/ClusterSimulator/") }
        expectNone(
            declared.filter { bug in
                // Named in the list of those outside of the nodes' code, and where it is done.
                let places = surroundings.map { file in
                    file.lines.count { $0.mentions(".\(bug.caseName)") }
                }
                return !hooked.contains(bug.name) && places.reduce(0, +) < 2
            }.map(\.name), "bugs that are declared and never planted")
    }

    @Test func theTableOfSeedsNamesExactlyTheBugsThatExist() throws {
        let table = try #require(SourceTree.files.first { $0.path == "Tests/SEEDS_TO_FIND.md" })
        let rows = table.lines.compactMap { $0.firstMatch(of: #/^\| `([a-z-]+)` \|/#).map { String($0.1) } }
        #expect(rows.sorted() == declared.map(\.name).sorted(), "run Tests/planted-bugs")
    }

    /// A shipped program could plant something only if it made the value from a name.
    @Test func onlyTheSimulatorPlants() {
        expectNone(
            SourceTree.sources.filter { !isDeclaration($0) }.flatMap {
                file in
                file.lines.indices.filter { file.lines[$0].mentions("Planted(") }
                    .filter { file.lines[$0].contains(#/\bPlanted\([^)]/#) }.map(file.place)
            }, "bugs planted outside of the simulator")
    }

    private var declared: [(name: String, caseName: String)] {
        let file = SourceTree.swiftFiles.first {
            $0.path == "Tests/Support/ClusterSimulator/PlantedBug.swift"
        }
        return (file?.lines ?? []).compactMap { line in
            line.firstMatch(of: #/^ +case (\w+) = "([a-z-]+)"$/#).map { (String($0.2), String($0.1)) }
        }
    }

    private var hooks: [(name: String, place: String)] {
        SourceTree.sources.flatMap { file in
            file.lines.indices.filter { file.lines[$0].mentions("planted(\"") }.flatMap { index in
                file.lines[index].matches(of: #/planted\("([^"]*)"\)/#).map {
                    (String($0.1), file.place(index))
                }
            }
        }
    }

    private func isDeclaration(_ file: TextFile) -> Bool {
        file.path == "Sources/Core/ClusterModel/Planted.swift"
    }
}
