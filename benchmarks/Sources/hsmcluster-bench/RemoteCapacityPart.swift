import Foundation

// Whether remote clients can saturate network HSMs, through whole clusters whose HSMs the fault module slows down.

struct RemoteCapacityPart {
    let context: SuiteContext

    private static let capacity: Int = 1_000

    func measure(basePort: Int) async throws -> BenchReport.Section {
        var section = BenchReport.Section(
            name: "capacity", title: "Network HSMs and remote clients",
            method: """
                Three modelled HSMs, each with 1 ms latency and \(Self.capacity) operations per second, 4 at a time. Two client \
                processes with 18 threads each compute AES-ECB over TLS. Median and range of \(context.rounds) rounds.
                """)
        var table = BenchReport.Table(columns: ["topology", "operations per second"])
        for topology in ["shared", "attached"] {
            let speeds = try await context.withCluster(
                basePort: basePort, topology: topology, configure: model
            ) {
                let provider = try context.remoteProvider($0, for: [.ecb])
                var speeds: [Double] = []
                for _ in 0..<context.rounds {
                    speeds.append(
                        try await context.drive(
                            provider, KeyOperation.ecb.rawValue, threads: 18, processes: 2
                        )
                        .perSecond)
                }
                return speeds
            }
            table.rows.append([topology, figureWithRange(speeds)])
            section.ratios.append(
                .init(
                    "network, \(topology) HSMs: throughput / capacity of three",
                    of: speeds.map { $0 / Double(3 * Self.capacity) }, goal: 0.95))
        }
        section.tables = [table]
        return section
    }

    /// All token hosts of one HSM share a state file, and so its capacity.
    private func model(in directory: String) throws {
        try Data("latency 1\ncapacity \(Self.capacity) 4\n".utf8).write(
            to: URL(filePath: directory + "/model"))
        try context.useFaultModule(in: directory) { hsm in
            [
                "FAULTY_MODULE_CONTROL": "\(directory)/model",
                "FAULTY_MODULE_SHARED": "\(directory)/\(hsm)/device",
            ]
        }
    }
}
