import Foundation
import Testing

// Compares docs/reference/metrics.md with the code.

@Suite struct InterfaceReferenceTests {
    /// Reads the sources, because a running node omits the metrics that currently have no value.
    @Test func everyMetricIsDocumentedWithItsType() throws {
        let folder = repository.appending(path: "Sources/Node/ManagementAPI")
        let source = try FileManager.default.subpathsOfDirectory(atPath: folder.path)
            .filter { $0.hasSuffix(".swift") }
            .map { try String(contentsOf: folder.appending(path: $0), encoding: .utf8) }.joined()
        expectAgreement(
            documented: try Entry.all(in: "metrics.md").map { "\($0.name) \($0.cells[0])" },
            implemented: source.matches(of: #/"hsmcluster_(\w+)",\s*(?:\.(\w+))?/#).map {
                // Histograms and tables of gauges do not state a type next to the name.
                "\($0.1) \($0.2 ?? ($0.1.hasSuffix("_duration_seconds") ? "histogram" : "gauge"))"
            })
    }
}
