// What applications notice of HSMs that fail, and what several HSMs give: real token hosts over modelled
// HSMs, real applications that load the provider. Reports figures; only failed or wrong operations make it
// fail.

import ArgumentParser
import Foundation
import Glibc

struct ProviderBench: AsyncParsableCommand {
    enum Part: String, ExpressibleByArgument, CaseIterable { case faults, scale, slow, many }
    enum Output: String, ExpressibleByArgument { case table, json }

    static let configuration = CommandConfiguration(
        commandName: "provider", abstract: "Measure the PKCS#11 provider while modelled HSMs fail.",
        discussion: """
            Creates SoftHSM tokens in a separate directory and starts hsmtokend on each, with the fault module. \
            Then runs applications that sign, derive and verify every result. The exit code is 1 if any \
            operation failed.
            """)

    @Option(
        help:
            "The directory with hsmtokend and the two libraries; default: the directory of this program."
    )
    var bin: String?
    @Option(help: "The provider, if it is not in --bin.")
    var provider: String?
    @Option(
        parsing: .upToNextOption,
        help: "What to measure: \(Part.allCases.map(\.rawValue).joined(separator: ", ")).")
    var parts = Part.allCases
    @Option(help: "The duration of each throughput measurement in seconds.")
    var seconds = 10
    @Option(help: "The duration of an HSM outage in seconds.")
    var away = 60
    @Option(help: "Inject only the faults whose description contains this text.")
    var faults = ""
    @Option(help: "The output format: table or json.")
    var output = Output.table

    func validate() throws {
        guard (1...3_600).contains(seconds), (1...3_600).contains(away) else {
            throw ValidationError("--seconds and --away must be 1 to 3600.")
        }
    }

    func run() async throws {
        let hsms = try ModelledHSMs(["hsm-a", "hsm-b", "hsm-c"], try .find(bin: bin, provider: provider))
        var results = Results()
        do {
            try await hsms.start()
            for part in Part.allCases where parts.contains(part) {
                switch part {
                case .faults: try await strike(hsms, &results)
                case .scale: try await scale(hsms, &results)
                case .slow: try await slow(hsms, &results)
                case .many: try await many(hsms, &results)
                }
            }
        } catch {
            await hsms.end()
            throw error
        }
        await hsms.end()
        switch output {
        case .json: print(String(decoding: try JSONEncoder().encode(results), as: UTF8.self))
        case .table: print(results.text)
        }
        guard results.failures.isEmpty, results.wrong == 0 else { throw ExitCode.failure }
    }

    // MARK: - Faults

    /// What is done to one HSM while all are under load.
    private struct Fault {
        var name: String
        var strike: (ModelledHSM) async throws -> Void
    }

    private func pause(_ milliseconds: Int) async throws {
        try await Task.sleep(for: .milliseconds(milliseconds))
    }

    private var catalogue: [Fault] {
        [
            Fault(name: "token host killed (SIGKILL)") { hsm in
                hsm.signal(SIGKILL)
                try await hsm.ready()
            },
            Fault(name: "module crashes in an operation") { hsm in
                let process = hsm.process
                try hsm.order("operations crash once")
                for _ in 0..<500 where hsm.process == process { try await pause(10) }
                // The next process must not crash, too.
                try hsm.order("")
                hsm.signal(SIGKILL)
                try await hsm.ready()
            },
            Fault(name: "module freezes for 1.5 s") { hsm in
                try hsm.order("operations freeze")
                try await pause(1_500)
                try hsm.order("")
            },
            Fault(name: "token host stopped for 1.5 s (SIGSTOP)") { hsm in
                hsm.signal(SIGSTOP)
                try await pause(1_500)
                hsm.signal(SIGCONT)
                try await hsm.ready()
            },
            Fault(name: "HSM drops all sessions") { hsm in
                try hsm.order("C_SignInit drop once\nC_DeriveKey drop once")
                try await pause(500)
                try hsm.order("")
            },
            Fault(name: "HSM is busy for 1 s") { hsm in
                try hsm.order("operations busy")
                try await pause(1_000)
                try hsm.order("")
            },
            Fault(name: "every third operation fails for 1 s") { hsm in
                try hsm.order("operations 0x30 every=3")
                try await pause(1_000)
                try hsm.order("")
            },
        ]
    }

    private func strike(_ hsms: ModelledHSMs, _ results: inout Results) async throws {
        try hsms.publish()
        for (processes, threads) in [(1, 8), (4, 2)] {
            var windows: [(name: String, begin: Double, end: Double)] = []
            let report = try await hsms.load(processes: processes, threads: threads, work: .both) {
                try await pause(1_500)
                windows.append(("no fault", MonotonicClock.now - 1_000, MonotonicClock.now))
                for fault in catalogue where faults.isEmpty || fault.name.contains(faults) {
                    for hsm in hsms.hsms {
                        let begin = MonotonicClock.now
                        try await fault.strike(hsm)
                        try await pause(1_200)
                        windows.append((fault.name, begin, MonotonicClock.now))
                    }
                }
                for hsm in hsms.hsms where faults.isEmpty || "taken away".contains(faults) {
                    let begin = MonotonicClock.now
                    await hsm.stop()
                    try await pause(away * 1_000)
                    try await hsm.start()
                    try await pause(1_200)
                    windows.append(("taken away for \(away) s and brought back", begin, MonotonicClock.now))
                }
            }
            results.take(report) { time in
                windows.last { $0.begin <= time }?.name ?? "no fault"
            }
            let names = windows.map(\.name).reduce(into: [String]()) { if $0.last != $1 { $0.append($1) } }
            for name in names {
                let stalls = windows.filter { $0.name == name }.map { window in
                    report.slow.filter { $0.endedAt >= window.begin && $0.endedAt <= window.end }
                        .map(\.milliseconds).max() ?? 0
                }
                results.stalls.append(
                    Results.Stall(
                        load: processes == 1 ? "8 threads" : "4 processes", fault: name,
                        milliseconds: stalls.map { ($0 * 10).rounded() / 10 }))
            }
            results.loads.append(
                Results.Load(
                    name: processes == 1 ? "8 threads of one process" : "4 processes with 2 threads",
                    operations: report.operations, failed: report.failures.values.reduce(0, +),
                    wrong: report.wrong, perSecond: Double(report.operations) / report.seconds,
                    p50: report.percentile(0.5), p99: report.percentile(0.99)))
        }
    }

    // MARK: - Throughput

    private func measured(
        _ name: String, _ hsms: ModelledHSMs, _ results: inout Results, processes: Int = 1, threads: Int,
        work: LoadWorker.Work = .sign, label: String = ModelledHSM.keyLabel, sessions: Int = 0,
        objects: Int = 1
    ) async throws {
        let report = try await hsms.load(
            processes: processes, threads: threads, work: work, label: label, sessions: sessions,
            objects: objects
        ) { try await pause(seconds * 1_000) }
        results.take(report)
        results.loads.append(
            Results.Load(
                name: name, operations: report.operations, failed: report.failures.values.reduce(0, +),
                wrong: report.wrong, perSecond: Double(report.operations) / report.seconds,
                p50: report.percentile(0.5), p99: report.percentile(0.99)))
    }

    private func scale(_ hsms: ModelledHSMs, _ results: inout Results) async throws {
        for hsm in hsms.hsms { try hsm.order("latency 1\ncapacity 300 4") }
        for count in [1, 2, 3] {
            try hsms.publish(first: count)
            try await measured(
                "\(count) × (300 per second, 4 at a time, 1 ms latency), 24 threads", hsms, &results,
                threads: 24)
        }
        for hsm in hsms.hsms { try hsm.order("") }
    }

    private func slow(_ hsms: ModelledHSMs, _ results: inout Results) async throws {
        let healthy = "latency 1\ncapacity 400 4"
        for hsm in hsms.hsms { try hsm.order(healthy) }
        try hsms.publish()
        try await measured("three healthy HSMs (10 ms each), 6 threads", hsms, &results, threads: 6)
        try hsms.hsms[1].order("latency 1\ncapacity 40 4")
        try await measured("one of them ten times as slow", hsms, &results, threads: 6)
        try hsms.hsms[1].order("latency 20\ncapacity 400 4")
        try await measured("one of them three times as slow", hsms, &results, threads: 6)
        for hsm in hsms.hsms { try hsm.order("") }
    }

    private func many(_ hsms: ModelledHSMs, _ results: inout Results) async throws {
        try hsms.publish()
        try await measured("three HSMs at full SoftHSM speed, 2 threads", hsms, &results, threads: 2)
        try hsms.publish(absent: 21, objects: 10_000)
        try await measured(
            "the same with 24 endpoints, 21 of them down, 10,000 objects, 1,000 sessions", hsms, &results,
            threads: 2, sessions: 1_000)
        try await measured(
            "searching 10,000 objects by label, 1,000 sessions", hsms, &results, threads: 2, work: .search,
            label: "object", sessions: 1_000, objects: 10_000)
    }
}

/// All figures.
struct Results: Encodable {
    struct Load: Encodable {
        var name: String
        var operations: Int
        var failed: Int
        var wrong: Int
        var perSecond: Double
        var p50: Double
        var p99: Double
    }
    /// The longest call during a fault, for each HSM that it struck.
    struct Stall: Encodable {
        var load: String
        var fault: String
        var milliseconds: [Double]
    }
    var loads: [Load] = []
    var stalls: [Stall] = []
    var failures: [String: Int] = [:]
    var wrong = 0

    /// - Parameter occasion: What was going on at a time, in milliseconds of CLOCK_MONOTONIC.
    mutating func take(_ report: LoadReport, occasion: (Double) -> String? = { _ in nil }) {
        wrong += report.wrong
        var dated: [String: Int] = [:]
        for failed in report.failed {
            let name = occasion(failed.endedAt).map { "\(failed.error), while: \($0)" } ?? failed.error
            dated[name, default: 0] += 1
        }
        // Beyond the first thousand only their number is known.
        let rest = report.failures.values.reduce(0, +) - report.failed.count
        if rest > 0 { dated["further failures", default: 0] += rest }
        failures.merge(dated) { $0 + $1 }
    }

    var text: String {
        var lines: [String] = []
        if !stalls.isEmpty {
            lines += [
                "| fault, applied to hsm-a, hsm-b and hsm-c in sequence | load | longest calls, ms |",
                "|---|---|---|",
            ]
            lines += stalls.map { stall in
                "| \(stall.fault) | \(stall.load) | "
                    + stall.milliseconds.map { "\($0)" }.joined(separator: ", ") + " |"
            }
            lines.append("")
        }
        lines += [
            "| load | operations | failed | wrong | per second | p50 ms | p99 ms |",
            "|---|---|---|---|---|---|---|",
        ]
        lines += loads.map { load in
            let numbers = [load.p50, load.p99].map { String(format: "%.2f", $0) }
            return "| \(load.name) | \(load.operations) | \(load.failed) | \(load.wrong) | "
                + "\(Int(load.perSecond.rounded())) | \(numbers[0]) | \(numbers[1]) |"
        }
        for (failure, count) in failures.sorted(by: { $0.key < $1.key }) {
            lines.append("\nfailed \(count) times: \(failure)")
        }
        return lines.joined(separator: "\n")
    }
}
