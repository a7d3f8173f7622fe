import Testing

// The README repeats the scripts' lists of Debian packages for those who use only `swift build` and `swift test`.

@Suite struct PackageListTests {
    @Test(arguments: [
        ("cluster/local/packages.sh", "BUILD_PACKAGES"), ("cluster/local/packages.sh", "RUN_PACKAGES"),
        ("Tests/Support/packages.sh", "UNIT_PACKAGES"),
    ])
    func theReadmeNamesEveryPackage(script: String, list: String) throws {
        let readme = try #require(SourceTree.files.first { $0.path == "README.md" })
        let words = Set(readme.text.split(whereSeparator: \.isWhitespace).map(String.init))
        let packages = try #require(SourceTree.files.first { $0.path == script }).lines
            .drop { $0 != "readonly \(list)='" }.dropFirst().prefix { $0.contains("|") }
            .map { line in String(line.prefix { $0 != "|" }) }
        #expect(!packages.isEmpty)
        expectNone(packages.filter { !words.contains($0) }, "packages that the README lacks")
    }
}
