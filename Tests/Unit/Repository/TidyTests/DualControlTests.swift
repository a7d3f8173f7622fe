import Foundation
import Testing

// The compiler rejects an unclassified catalog command only as long as no classifying switch has a catch-all case.

@Test func everyCatalogCommandIsClassifiedByName() {
    var bodies: [Substring] = []
    for file in SourceTree.swiftFiles where file.path.hasPrefix("Sources/Core/KeyCatalog/") {
        let parts = file.lines.joined(separator: "\n").components(separatedBy: " CommandDescription {\n")
        bodies += parts.dropFirst().compactMap { $0.split(separator: "\n    }\n").first }
    }
    #expect(bodies.contains { $0.contains("case .addEndpoint") })
    #expect(bodies.filter { $0.contains("default:") || $0.contains("case _") } == [])
}
