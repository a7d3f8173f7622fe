import Testing

// An operation that is missing from its group compiles, but has no route and no documentation.

@Test func everyOperationIsInAGroup() {
    var count = 0
    for file in SourceTree.swiftFiles where file.path.contains("/API+") {
        let text = file.lines.joined(separator: "\n")
        let listed = text.matches(of: /OperationGroup\([^)]*\)/).flatMap { $0.output.split { !$0.isLetter } }
        for declaration in text.matches(of: /static let (\w+) = ManagementOperation</) {
            #expect(listed.contains(declaration.output.1), "\(file.path)")
            count += 1
        }
    }
    #expect(count >= 130)
}
