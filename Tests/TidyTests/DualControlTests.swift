import Foundation
import Testing

// The compiler rejects an unclassified catalog command only as long as no classifying switch has a catch-all case.

@Test func everyCatalogCommandIsClassifiedByName() throws {
    let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(
        path: "../../Sources/Core/KeyCatalog")
    var bodies: [Substring] = []
    for file in try FileManager.default.contentsOfDirectory(
        at: folder.standardized, includingPropertiesForKeys: nil)
    where file.pathExtension == "swift" {
        let parts = try String(contentsOf: file, encoding: .utf8).components(separatedBy: " DualControl {\n")
        bodies += parts.dropFirst().compactMap { $0.split(separator: "\n    }\n").first }
    }
    #expect(bodies.contains { $0.contains("case .addEndpoint") })
    #expect(bodies.filter { $0.contains("default:") || $0.contains("case _") } == [])
}
