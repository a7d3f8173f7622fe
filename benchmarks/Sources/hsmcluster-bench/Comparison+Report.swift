// The tables and charts of `compare`. Ratios are computed within each round, so that background load affects both
// sides alike.

extension Comparison {
    /// Markdown, for the terminal.
    var text: String {
        ([table(rows), setup, saturationTable].map { $0.lines.joined(separator: "\n") } + [saturationNote])
            .joined(separator: "\n\n")
    }

    func sections(rounds: Int, seconds: Double) -> [BenchReport.Section] {
        let summary = BenchReport.Section(
            name: "compare", title: "The cluster compared with one HSM",
            method: "Each thread makes one call at a time. Values are medians of alternating rounds "
                + "(\(rounds) × \(figure(seconds)) s), with the range of the ratio. \(saturationNote) "
                + "The charts circle the point of saturation.",
            tables: [setup, saturationTable]
                + (problems.isEmpty ? [] : [.init(columns: ["problem"], rows: problems.map { [$0] })]))
        return [summary] + saturation.map(section)
    }

    private var setup: BenchReport.Table {
        BenchReport.Table(
            columns: ["component", "description"],
            rows: [
                ["HSM", "\(hsm.model) (\(hsm.manufacturer)), firmware \(hsm.firmwareVersion)"],
                ["HSM token", "\(hsm.label), serial number \(hsm.serialNumber)"],
                ["HSM module", "\(hsm.module), version \(hsm.moduleVersion)"],
                [
                    "cluster token",
                    "\(cluster.label), slot \(cluster.slot), provider \(cluster.moduleVersion)",
                ],
                ["cluster nodes", cluster.nodes.map { "\($0)" } ?? "unknown"],
                ["cluster HSMs in service", cluster.hsms.map { "\($0)" } ?? "unknown"],
                ["transport", Transport.text(transports)],
            ])
    }

    private var saturationTable: BenchReport.Table {
        BenchReport.Table(
            columns: ["operation", "HSM saturation", "cluster saturation"],
            rows: saturation.map { [$0.operation.rawValue, "\($0.direct)", "\($0.cluster)"] })
    }

    private var saturationNote: String {
        let isComplete = saturation.allSatisfy { $0.direct.reached && $0.cluster.reached }
        return Saturation.definition + (isComplete ? "" : " To find it, add higher values to --threads.")
    }

    private func table(_ rows: [Row]) -> BenchReport.Table {
        BenchReport.Table(
            columns: [
                "operation", "threads", "HSM ops/s", "cluster ops/s", "cluster / HSM", "HSM p50 ms",
                "cluster p50 ms",
                "HSM p99 ms", "cluster p99 ms",
            ],
            rows: rows.map { row in
                func cells(_ value: (LatencySummary) -> Double) -> [String] {
                    [row.direct, row.cluster].map { figure(median($0.map(value))) }
                }
                let ratio = figureWithRange(zip(row.cluster, row.direct).map { $0.perSecond / $1.perSecond })
                let load: [String] = [row.operation.rawValue, "\(row.threads)"]
                return [load, cells(\.perSecond), [ratio], cells(\.p50), cells(\.p99)].flatMap { $0 }
            })
    }

    private func section(_ result: OperationSaturation) -> BenchReport.Section {
        let rows = rows.filter { $0.operation == result.operation }
        let sides = [("HSM directly", \Row.direct, result.direct), ("cluster", \Row.cluster, result.cluster)]
        func plot(_ title: String, _ value: (LatencySummary) -> Double, isLatency: Bool) -> BenchReport.Plot {
            BenchReport.Plot(
                title: title, x: "threads", y: isLatency ? "ms, logarithmic" : "operations per second",
                isLogarithmic: isLatency,
                series: sides.map { name, side, saturation in
                    .init(
                        name: name,
                        points: rows.map { [Double($0.threads), median($0[keyPath: side].map(value))] },
                        circled: saturation.reached ? Double(saturation.threads) : nil)
                }, steps: rows.map { Double($0.threads) })
        }
        return BenchReport.Section(
            name: result.operation.rawValue, title: result.operation.rawValue,
            method: "HSM: saturation \(result.direct). Cluster: saturation \(result.cluster). "
                + "Transport: \(Transport.text(rows.flatMap(\.transports))).",
            tables: [table(rows)],
            plots: [
                plot("Throughput", \.perSecond, isLatency: false),
                plot("p50 latency", \.p50, isLatency: true),
                plot("p99 latency", \.p99, isLatency: true),
            ])
    }
}
