// `hsmcluster usage`: the load of the whole cluster.

import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

struct Usage: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show throughput, errors and latency by HSM, partition and application.",
        discussion: """
            The table covers the last ten seconds. The JSON output also has the last hour. No quorum is required.

            Example:
              hsmcluster usage
            """)

    @OptionGroup var options: GlobalOptions

    func run() async throws {
        let report = try await options.perform { client throws(ManagementClientError) in
            try await client.call(API.getUsage, options.output == .json ? 0 : .max)
        }
        Terminal.warn(ofMissing: report.missingNodes)
        if options.output == .json { return Output.json(report) }
        func time(_ microseconds: Int64?) -> String {
            microseconds.map { String(format: "%.2f ms", Double($0) / 1_000) } ?? "-"
        }
        var table = Table("BY", "NAME", "CALLS/S", "ERRORS/S", "P50", "P99")
        for series in report.series {
            let now = series.current
            table.add(
                series.by, series.name, "\(now.operationsPerSecond)", "\(now.errorsPerSecond)",
                time(now.p50Microseconds), time(now.p99Microseconds))
        }
        print(table.text(otherwise: "no calls"))
    }
}

extension Terminal {
    static func warn(ofMissing nodes: [NodeID]) {
        for node in nodes {
            note("warning: node \(node) does not report, so its calls and applications are unknown.")
        }
    }
}
