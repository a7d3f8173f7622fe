import Foundation

// Some parts need the clusters, faults and applications of the end-to-end tests, and are in benchmarks/parts.

struct PythonPart {
    let context: SuiteContext
    let name: String

    func measure(basePort: Int) throws -> BenchReport.Section {
        context.progress("measuring \(name)")
        let file: String = "\(context.folder)/\(name).json"
        try context.run(
            "/usr/bin/python3",
            ["-B", "-m", "parts", name, "--bin", context.bin, "--base-port", "\(basePort)", "--json", file]
                + (context.isQuick ? ["--quick"] : []),
            environment: ["PYTHONPATH": context.repository + "/benchmarks"])
        return try JSONDecoder().decode(BenchReport.Section.self, from: Data(contentsOf: URL(filePath: file)))
    }
}
