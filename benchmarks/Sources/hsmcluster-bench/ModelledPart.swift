// Network HSMs of a known speed, modelled by the fault module: what more of them give, and what a slow or flapping one
// costs.

import Foundation
import Glibc

struct ModelledPart {
    let context: SuiteContext

    /// A small HSM, so that twelve of them fit into what two processors can pass on: 100 operations a second, 2 at
    /// once, 1 ms away.
    private static let capacity = 100.0
    private static let operation = KeyOperation.ecb
    private static let model = "latency 1\ncapacity 100 2"

    func measure() async throws -> BenchReport.Section {
        let seconds = context.isQuick ? 2.0 : 6
        var section = BenchReport.Section(
            name: "scaling", title: "Several HSMs",
            method: """
                HSMs modelled by the fault module: 100 operations per second, 2 at a time, 1 ms latency. Published figures for real \
                HSMs are 10 to 100 times higher; this test measures how evenly the load is distributed. Each row is \
                \(figure(seconds)) s of AES-CMAC with 4 threads per HSM.
                """)
        let names = (1...(context.scope == .gate ? 3 : 12)).map { "hsm-\($0 < 10 ? "0" : "")\($0)" }
        let hsms = try ModelledHSMs(names, context.programs) { try $0.makeKeys(for: [Self.operation]) }
        do {
            try await hsms.start()
            for hsm in hsms.hsms { try hsm.order(Self.model) }
            try await scale(&section, hsms, seconds)
            if context.scope != .gate { try await disturb(&section, hsms, seconds) }
        } catch {
            await hsms.end()
            throw error
        }
        await hsms.end()
        return section
    }

    private func provider(_ hsms: ModelledHSMs) -> DrivenModule {
        DrivenModule(
            name: "provider", module: context.programs.provider,
            environment: ["HSMCLUSTER_PROVIDER_CONF": hsms.folder + "/provider.conf"])
    }

    private func scale(
        _ section: inout BenchReport.Section, _ hsms: ModelledHSMs, _ seconds: Double
    ) async throws {
        var table = BenchReport.Table(columns: [
            "HSMs", "per second", "share of capacity", "p50 ms", "p99 ms",
        ])
        var speeds: [Int: Double] = [:]
        let counts = [SuiteContext.Scope.gate: [1, 3], .quick: [1, 3, 12], .full: [1, 2, 3, 6, 12]]
        for count in counts[context.scope] ?? [] {
            context.progress("\(count) modelled HSMs")
            try hsms.publish(first: count, operations: [Self.operation])
            let record = try await context.drive(
                provider(hsms), Self.operation.rawValue, threads: 4 * count, seconds: seconds)
            speeds[count] = record.perSecond
            table.rows.append([
                "\(count)", figure(record.perSecond),
                figure(record.perSecond / Self.capacity / Double(count)),
                figure(record.percentile(50)), figure(record.percentile(99)),
            ])
        }
        section.tables.append(table)
        let one = speeds[1] ?? 1
        for (count, goal) in [(3, 0.97), (12, 0.95)] where speeds[count] != nil {
            section.ratios.append(
                .init(
                    "\(count) modelled HSMs / \(count) × one",
                    of: [(speeds[count] ?? 0) / one / Double(count)], goal: goal))
        }
        let points = speeds.sorted { $0.key < $1.key }.map { [Double($0.key), $0.value] }
        section.plots.append(
            .init(
                title: "Throughput by number of HSMs", x: "HSMs", y: "operations per second",
                series: [
                    .init(name: "measured", points: [[0, 0]] + points),
                    .init(name: "linear", points: [[0, 0], [12, 12 * one]]),
                ]))
    }

    private func disturb(
        _ section: inout BenchReport.Section, _ hsms: ModelledHSMs, _ seconds: Double
    ) async throws {
        try hsms.publish(first: 3, operations: [Self.operation])
        var table = BenchReport.Table(columns: [
            "three HSMs (10 ms per operation), 6 threads", "per second", "p50 ms", "p99 ms",
        ])
        let healthy = "latency 1\ncapacity 400 4"
        for hsm in hsms.hsms.prefix(3) { try hsm.order(healthy) }
        let second = hsms.hsms[1]
        var tails: [Double] = []
        func row(_ name: String, _ body: () async throws -> Void = {}) async throws {
            context.progress("three HSMs: \(name)")
            let record = try await context.drive(
                provider(hsms), Self.operation.rawValue, threads: 6, seconds: seconds, whileRunning: body)
            tails.append(record.percentile(99))
            table.rows.append([
                name, figure(record.perSecond), figure(record.percentile(50)), figure(record.percentile(99)),
            ])
        }
        try await row("all healthy")
        try second.order("latency 1\ncapacity 40 4")
        try await row("one ten times as slow")
        try second.order("latency 20\ncapacity 400 4")
        try await row("one three times as slow")
        try second.order(healthy)
        try await row("one flapping: every third operation fails for 0.3 s, then none for 0.3 s") {
            for _ in 0..<Int(seconds / 0.6) {
                try second.order("\(healthy)\noperations 0x30 every=3")
                try await Task.sleep(for: .milliseconds(300))
                try second.order(healthy)
                try await Task.sleep(for: .milliseconds(300))
            }
        }
        section.tables.append(table)
        for (index, name) in [(1, "ten"), (2, "three")] {
            section.ratios.append(
                .init(
                    "p99 with one of three HSMs \(name) times as slow / all healthy",
                    of: [tails[index] / tails[0]],
                    isMost: true))
        }
    }
}
