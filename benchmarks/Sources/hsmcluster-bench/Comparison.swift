// Ratios are computed within each round, so that background load affects both sides alike.

/// The results of `compare`.
struct Comparison: Encodable {
    struct Row: Encodable {
        var operation: KeyOperation
        var threads: Int
        /// One entry for each round.
        var direct: [LatencySummary] = []
        var cluster: [LatencySummary] = []
    }

    var rows: [Row] = []
    var problems: [String] = []

    var table: BenchReport.Table {
        BenchReport.Table(
            columns: [
                "operation", "threads", "HSM ops/s", "cluster ops/s", "cluster / HSM", "HSM p99 ms",
                "cluster p99 ms",
            ],
            rows: rows.map { row in
                let (direct, cluster) = (row.direct.map(\.perSecond), row.cluster.map(\.perSecond))
                return [
                    row.operation.rawValue, "\(row.threads)", figure(median(direct)), figure(median(cluster)),
                    figureWithRange(zip(cluster, direct).map(/)), figure(median(row.direct.map(\.p99))),
                    figure(median(row.cluster.map(\.p99))),
                ]
            })
    }

    func section(module: String, rounds: Int, seconds: Double) -> BenchReport.Section {
        BenchReport.Section(
            name: "compare", title: "The cluster compared with one HSM",
            method:
                "Medians of \(rounds) alternating rounds of \(figure(seconds)) s, with the range of the ratio. "
                + "The HSM was called through \(module).",
            tables: [table]
                + (problems.isEmpty ? [] : [.init(columns: ["problem"], rows: problems.map { [$0] })]))
    }
}
