import Foundation
import Glibc

// The same cluster on both engines: write rate, failover, and the space that cards take in etcd.

extension ControlPart {
    private static let quotaBytes = Double(2 << 30)
    private static let quotaCards = 200_000
    /// Above the numbers of the cards that the other measurements have registered.
    private static let firstCard = 100_000_000

    func compareEngines(_ section: inout BenchReport.Section, builtin: BenchCluster) async throws {
        section.method +=
            " The last table compares two clusters of three nodes, one on each engine. Its etcd has three members on the same machine and is never compacted."
        try await context.withCluster(basePort: builtin.basePort + 20, engine: "etcd") { external in
            let preparation = try CatalogTarget(external.access(startingAt: 1))
            try await preparation.prepare()
            await preparation.shutdown()
            let clusters = [builtin, external]
            let leaders = [try await builtin.settled(), try await external.settled()]
            var next = [Self.firstCard, Self.firstCard]
            var table = BenchReport.Table(columns: ["control plane", "built-in engine", "etcd engine"])
            for clients in [1, 16] {
                context.progress("both engines, writes by \(clients) clients")
                var rates: [[Double]] = [[], []]
                for side in (0..<2 * context.rounds).map({ $0 % 2 }) {
                    rates[side].append(
                        try await write(to: clusters[side], leaders[side], clients: clients, &next[side]))
                }
                table.rows.append(
                    ["writes per second, \(clients) client\(clients == 1 ? "" : "s")"]
                        + rates.map { figure(median($0)) })
                guard clients == 16 else { continue }
                section.ratios.append(
                    .init(
                        "writes, 16 clients: etcd engine / built-in engine",
                        of: zip(rates[1], rates[0]).map { $0 / $1 }))
            }
            let gaps = [try await failoverTimes(builtin), try await failoverTimes(external)]
            table.rows.append(
                ["leader killed to next write, median / worst ms"]
                    + gaps.map { "\(figure(median($0))) / \(figure($0.max() ?? 0))" })
            section.ratios.append(
                .init(
                    "leader killed → next write on the etcd engine, seconds", of: gaps[1].map { $0 / 1_000 },
                    isMost: true))
            if !context.isQuick {
                context.progress("registering \(Self.quotaCards) cards on etcd")
                let leader = try await external.settled()
                while next[1] - Self.firstCard < Self.quotaCards {
                    _ = try await write(to: external, leader, clients: 64, &next[1])
                }
            }
            let database = try FileManager.default.attributesOfItem(
                atPath: external.directory + "/etcd/member-1/member/snap/db")
            let bytes = (database[.size] as? NSNumber)?.doubleValue ?? .infinity
            table.rows.append([
                "etcd database after \(next[1] - Self.firstCard) cards, one per request, MiB", "",
                figure(bytes / Double(1 << 20)),
            ])
            if !context.isQuick {
                section.ratios.append(
                    .init(
                        "200,000 cards: etcd database / default quota", of: [bytes / Self.quotaBytes],
                        isMost: true))
            }
            section.tables.append(table)
        }
    }

    /// Returns the writes per second.
    private func write(to cluster: BenchCluster, _ leader: Int, clients: Int, _ next: inout Int) async throws
        -> Double
    {
        let (record, end) = await ControlLoad.run(
            .write, clients: clients, seconds: context.seconds, first: next
        ) {
            try CatalogClient(cluster.access(startingAt: (leader - 1 + $0) % cluster.nodes + 1))
        }
        guard record.failed == 0 else { throw BenchError(description: "writes failed: \(record.failures)") }
        next = end
        return record.perSecond
    }

    private func failoverTimes(_ cluster: BenchCluster) async throws -> [Double] {
        var times: [Double] = []
        for round in 0..<min(failovers, 5) {
            let leader = try await cluster.settled()
            let process = try cluster.process(ofNode: leader)
            let target = try CatalogTarget(
                cluster.access(startingAt: leader % cluster.nodes + 1, except: leader))
            times.append(try await missed(target, failovers + round) { kill(process, SIGKILL) })
            try await cluster.restart(leader)
        }
        return times
    }
}
