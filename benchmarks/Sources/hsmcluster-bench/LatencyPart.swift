// How long calls take at a given load (open loop: calls are due at random times, whether earlier ones have ended or
// not), and what an application notices when a token host is killed under it.

import Foundation
import Glibc

struct LatencyPart {
    let context: SuiteContext
    private static let operation = KeyOperation.p256

    func measure() async throws -> BenchReport.Section {
        var section = BenchReport.Section(
            name: "latency", title: "Latency under load and when a token host is killed",
            method: """
                ECDSA P-256, 8 threads. Calls are scheduled at random times. A call that waits for its thread is timed from \
                its scheduled start.
                """)
        let hsms = try ModelledHSMs(["hsm-a", "hsm-b", "hsm-c"], context.programs, isModelled: false) {
            try $0.makeKeys(for: [Self.operation])
        }
        do {
            try await hsms.start()
            try hsms.publish(operations: [Self.operation])
            let most = try await context.drive(targets(hsms)[0], Self.operation.rawValue, threads: 8)
                .perSecond
            try await sweep(&section, hsms, most)
            try await strike(&section, hsms, rate: (most / 5 / 100).rounded(.up) * 100)
        } catch {
            await hsms.end()
            throw error
        }
        await hsms.end()
        return section
    }

    private func targets(_ hsms: ModelledHSMs) -> [DrivenModule] {
        let direct = hsms.hsms[0]
        return [
            DrivenModule(
                name: "SoftHSM directly", module: context.programs.softHSM, environment: direct.environment,
                pinFile: direct.pinFile),
            DrivenModule(
                name: "provider, 3 token hosts", module: context.programs.provider,
                environment: ["HSMCLUSTER_PROVIDER_CONF": hsms.folder + "/provider.conf"]),
        ]
    }

    private func sweep(
        _ section: inout BenchReport.Section, _ hsms: ModelledHSMs, _ most: Double
    ) async throws {
        let targets = targets(hsms)
        var table = BenchReport.Table(
            columns: ["scheduled calls per second"] + targets.flatMap { ["\($0.name): p50 ms", "p99 ms"] })
        var series = targets.flatMap { target in
            ["p50", "p99"].map { BenchReport.Plot.Series(name: "\(target.name), \($0)", points: []) }
        }
        for share in context.isQuick ? [0.2, 0.6] : [0.05, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8] {
            let rate = (most * share / 100).rounded() * 100
            context.progress("\(Int(rate)) calls per second")
            var row = [figure(rate)]
            for (index, target) in targets.enumerated() {
                let record = try await context.drive(
                    target, Self.operation.rawValue, threads: 8, seconds: context.seconds * 2, rate: rate)
                for (offset, percentile) in [50.0, 99].enumerated() {
                    let time = record.percentile(percentile)
                    row.append(figure(time))
                    series[index * 2 + offset].points.append([rate, time])
                }
            }
            table.rows.append(row)
        }
        section.tables.append(table)
        section.plots.append(
            .init(
                title: "Latency by load", x: "scheduled calls per second", y: "ms", isLogarithmic: true,
                series: series))
    }

    private func strike(
        _ section: inout BenchReport.Section, _ hsms: ModelledHSMs, rate: Double
    ) async throws {
        context.progress("killing a token host under load")
        var marks: [Double] = []
        let record = try await context.drive(
            targets(hsms)[1], Self.operation.rawValue, threads: 8, seconds: 6, rate: rate, trace: true
        ) {
            try await Task.sleep(for: .seconds(2))
            for hsm in hsms.hsms.prefix(2) {
                marks.append(MonotonicClock.now)
                hsm.signal(SIGKILL)
                try await Task.sleep(for: .seconds(2))
            }
        }
        let dots = (record.dots ?? []).sorted { $0[0] < $1[0] }
        let begin = dots.first?[0] ?? 0
        // All long calls, and of the others as many as a picture needs.
        let shown = dots.enumerated().filter { $0.element[1] > 5 || $0.offset % 8 == 0 }.map {
            [(($0.element[0] - begin) / 1_000).rounded(toPlaces: 4), $0.element[1].rounded(toPlaces: 4)]
        }
        section.plots.append(
            .init(
                title: "Two token hosts killed, \(figure(rate)) scheduled calls per second", x: "seconds",
                y: "ms per call",
                isLogarithmic: true, series: [.init(name: "calls", points: shown, isDots: true)],
                marks: marks.map { .init(x: (($0 - begin) / 1_000).rounded(toPlaces: 3), text: "kill -9") }))
    }
}
