import Foundation
import Testing

// Rules for everything that is not Swift, and for the shape of the repository as a whole.

@Suite struct RepositoryTests {
    @Test func theTopLevelHoldsTheAgreedEntriesOnly() {
        let agreed: Set<String> = [
            "Package.swift", "Sources", "Tests", "cluster", "benchmarks", "docs", "README.md", "LICENSE",
            // Written by SwiftPM, ignored by git.
            "Package.resolved",
        ]
        expectNone(
            SourceTree.topLevel.filter { !agreed.contains($0) }, "entries that have no place at the top level"
        )
    }

    @Test func linesEndWithoutWhiteSpaceAndFilesWithANewline() {
        expectNone(
            SourceTree.files.flatMap { file in
                file.lines.indices
                    .filter { file.lines[$0].utf8.last.map { [0x20, 0x09, 0x0d].contains($0) } ?? false }
                    .map(file.place)
            }, "trailing white space")
        expectNone(
            SourceTree.files.filter { !$0.text.isEmpty && $0.text.utf8.last != 0x0a }.map(\.path),
            "files without a final newline")
    }

    @Test func swiftFilesHaveNoTabs() {
        expectNone(SourceTree.swiftFiles.filter { $0.text.mentions("\t") }.map(\.path), "tabs")
    }

    @Test func shellScriptsAreStrictAndExecutable() {
        let scripts = SourceTree.files.filter { $0.path.hasSuffix(".sh") || isBashScript($0) }
        #expect(scripts.contains { $0.path == "cluster/local/up" })
        expectNone(
            scripts.filter { $0.lines.first { !$0.isEmpty && !$0.hasPrefix("#") } != "set -euo pipefail" }
                .map(\.path),
            "scripts whose first command is not 'set -euo pipefail'")
        // A file that others source is no program.
        expectNone(
            scripts.filter { $0.isExecutable == $0.path.hasSuffix(".sh") }.map(\.path), "wrong file modes")
    }

    @Test func programsThatPeopleRunExplainThemselves() {
        let programs = SourceTree.files.filter { isBashScript($0) && !$0.path.hasPrefix(".ci/") }
        expectNone(programs.filter { !$0.text.mentions("--help") }.map(\.path), "scripts without --help")
    }

    /// Links to files, and to headings of pages.
    @Test func relativeLinksInMarkdownResolve() {
        let headings = Dictionary(uniqueKeysWithValues: pages.map { ($0.path, Self.anchors(of: $0)) })
        var broken: [String] = []
        for file in pages {
            for index in file.lines.indices where file.lines[index].mentions("](") {
                for match in file.lines[index].matches(of: #/\]\(([^)\s]+)\)/#) where !match.1.contains(":") {
                    let parts = match.1.split(separator: "#", omittingEmptySubsequences: false).map(
                        String.init)
                    let folder = (file.path as NSString).deletingLastPathComponent
                    let path = ((folder as NSString).appendingPathComponent(parts[0]) as NSString)
                        .standardizingPath
                    let page = parts[0].isEmpty ? file.path : path
                    let hasHeading = parts.count < 2 || headings[page]?.contains(parts[1]) ?? true
                    if !SourceTree.exists(page) || !hasHeading { broken.append(file.place(index)) }
                }
            }
        }
        expectNone(broken, "links to files or headings that do not exist")
    }

    /// Swift 6.3.1 loses the other part when it optimises: see `Result.catching`.
    @Test func noTaskReturnsWhatItAwaitsBesideSomethingElse() {
        expectNone(
            SourceTree.swiftFiles.filter { $0.text.mentions("try await") }.flatMap { file in
                file.text.matches(of: #/return \(\s*\w+,\s*\.(success|some)\(\s*try await/#).map { match in
                    "\(file.path): \(match.0)"
                }
            }.filter { !$0.contains("Result+Catching") }, "tuples with an awaited result")
    }

    @Test func commentsAreWrapped() {
        expectNone(
            SourceTree.swiftFiles.flatMap { file in
                file.lines.indices.filter {
                    file.lines[$0].utf8.count > 120 && file.lines[$0].count > 120
                        && file.lines[$0].drop { $0 == " " }.hasPrefix("//")
                }.map(file.place)
            }, "comments of more than 120 characters a line")
    }

    @Test func pagesAreWrapped() {
        let reports: Set<String> = ["Tests/SEEDS_TO_FIND.md", "benchmarks/report.md"]
        expectNone(
            pages.filter { !reports.contains($0.path) }.flatMap { file in
                file.lines.indices.filter { file.lines[$0].utf8.count > 120 && file.lines[$0].count > 120 }
                    .map(file.place)
            }, "lines of more than 120 characters in pages that people write")
    }

    private var pages: [TextFile] { SourceTree.files.filter { $0.path.hasSuffix(".md") } }

    /// The names by which a page's headings are linked to: lower case, `-` for blanks, no punctuation.
    private static func anchors(of page: TextFile) -> Set<String> {
        Set(
            page.lines.filter { $0.hasPrefix("#") }.map { line in
                let title = line.drop { $0 == "#" }.dropFirst().lowercased()
                return String(
                    title.compactMap {
                        $0 == " " ? "-" : $0.isLetter || $0.isNumber || "-_".contains($0) ? $0 : nil
                    })
            })
    }

    private func isBashScript(_ file: TextFile) -> Bool {
        file.lines.first == "#!/usr/bin/env bash"
    }
}
