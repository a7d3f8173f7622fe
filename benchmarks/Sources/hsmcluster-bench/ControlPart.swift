// Our catalog beside etcd: three nodes of each on one machine, their data on one disk, both with TLS and client
// certificates, asked by the same program in turn.

import Foundation
import Glibc

struct ControlPart {
    let context: SuiteContext
    private var clientCounts: [Int] { context.scope == .gate ? [1, 16] : [1, 16, 64] }
    var failovers: Int { context.isQuick ? 3 : 15 }

    /// - Parameter cluster: A running local cluster.
    func measure(_ cluster: BenchCluster) async throws -> BenchReport.Section {
        var section = BenchReport.Section(
            name: "control", title: "The catalog compared with etcd",
            method: """
                Three members of each on the same disk, with TLS and client certificates; etcd with --pre-vote and its \
                other defaults, called through gRPC, the catalog through its HTTP API (including JSON, access control \
                and the audit log). A write is a new registered card, or a new key of the same size. Each client is a \
                thread with one connection, identical for both and minimal, because it shares the processors. The \
                first client calls the leader, and the next ones the other members. Median of \(context.rounds) \
                interleaved rounds. All reads are linearizable.
                """)
        guard EtcdCluster.program != nil else {
            section.method +=
                " etcd is not installed (package etcd-server), so there is nothing to compare with."
            return section
        }
        let etcd = try EtcdCluster(beside: cluster.directory, basePort: cluster.basePort + 60)
        defer { etcd.stop() }
        try await etcd.start()
        try await compare(&section, cluster, etcd)
        try await loseLeaders(&section, cluster, etcd)
        etcd.stop()
        // The comparison with etcd is kept if this fails.
        do { try await compareEngines(&section, builtin: cluster) } catch { section.fail(error) }
        return section
    }

    private func compare(
        _ section: inout BenchReport.Section, _ cluster: BenchCluster, _ etcd: EtcdCluster
    ) async throws {
        let preparation = try CatalogTarget(cluster.access(startingAt: 1))
        try await preparation.prepare()
        await preparation.shutdown()
        // The first client asks the leader, on both sides, and the next ones the others.
        let leaders = [try await cluster.settled(), try await etcd.leader()]
        func connect(_ side: Int, _ work: ControlLoad.Work) -> @Sendable (Int) throws -> any ControlClient {
            let accesses = (0..<3).map { offset in
                let member = (leaders[side] - 1 + offset) % 3 + 1
                return side == 0 ? cluster.access(startingAt: member) : etcd.access(toMember: member)
            }
            return { number in
                let access = accesses[number % 3]
                return side == 0 ? try CatalogClient(access) : try EtcdClient(access, work)
            }
        }
        var table = BenchReport.Table(columns: [
            "operation", "clients", "catalog, per second", "etcd, per second", "catalog p50 / p99 ms",
            "etcd p50 / p99 ms",
        ])
        var next = [0, 0]
        for (work, clients) in clientCounts.map({ (ControlLoad.Work.write, $0) }) + [(.read, 16)] {
            context.progress("\(work.rawValue)s by \(clients) clients")
            var records: [[LatencyRecord]] = [[], []]
            for _ in 0..<context.rounds {
                for index in 0..<2 {
                    let (record, end) = await ControlLoad.run(
                        work, clients: clients, seconds: context.seconds, first: next[index],
                        connect: connect(index, work))
                    guard record.failed == 0 else {
                        throw BenchError(description: "\(work.rawValue)s failed: \(record.failures)")
                    }
                    if work == .write { next[index] = end }
                    records[index].append(record)
                }
            }
            let speeds = records.map { $0.map(\.perSecond) }
            func times(_ records: [LatencyRecord]) -> String {
                [50.0, 99].map { percentile in figure(median(records.map { $0.percentile(percentile) })) }
                    .joined(separator: " / ")
            }
            table.rows.append(
                ["\(work.rawValue)s", "\(clients)"] + speeds.map { figure(median($0)) } + records.map(times))
            guard work == .read || clients != 16 else { continue }
            section.ratios.append(
                .init(
                    "\(work == .read ? "linearizable reads" : "writes"), \(clients) client\(clients == 1 ? "" : "s"): catalog / etcd",
                    of: zip(speeds[0], speeds[1]).map { $0 / $1 }))
        }
        section.tables.append(table)
    }

    // MARK: - The leader is killed

    private func loseLeaders(
        _ section: inout BenchReport.Section, _ cluster: BenchCluster, _ etcd: EtcdCluster
    ) async throws {
        var ours: [Double] = []
        var theirs: [Double] = []
        for round in 0..<failovers {
            context.progress("killing leaders, \(round + 1) of \(failovers)")
            let leader = try await cluster.settled()
            let process = try cluster.process(ofNode: leader)
            ours.append(
                try await missed(
                    CatalogTarget(cluster.access(startingAt: leader % cluster.nodes + 1, except: leader)),
                    round
                ) { kill(process, SIGKILL) })
            try await cluster.restart(leader)
            let other = try await etcd.leader()
            try await Task.sleep(for: .milliseconds(500))
            theirs.append(
                try await missed(EtcdTarget(etcd.access(toMember: other % 3 + 1)), round) { etcd.kill(other) }
            )
            try etcd.restart(other)
        }
        func row(_ name: String, _ times: [Double]) -> [String] {
            [name, figure(median(times)), figure(times.min() ?? 0), figure(times.max() ?? 0)]
        }
        section.tables.append(
            BenchReport.Table(
                columns: ["kill -9 of the leader to the next accepted write, ms", "median", "best", "worst"],
                rows: [row("catalog", ours), row("etcd", theirs)]))
        section.ratios.append(
            .init(
                "leader killed → next write: catalog / etcd", of: [median(ours) / median(theirs)],
                isMost: true))
    }

    /// Milliseconds until a write is accepted. A new one is sent every 20 ms, whatever became of those before: one that
    /// had reached the old leader may never be answered.
    func missed(
        _ target: some ControlTarget, _ round: Int, _ strike: () -> Void
    ) async throws -> Double {
        // The connection stands, and the next member is known to work.
        let base = 1_000_000_000 + round * 100_000
        try await target.write(base)
        let start = ThreadLoad.now()
        strike()
        let end = await withTaskGroup(of: Int64?.self) { group in
            for attempt in 1...3_000 {
                group.addTask {
                    do {
                        try await Task.sleep(for: .milliseconds(20 * (attempt - 1)))
                        try await target.write(base + attempt)
                        return ThreadLoad.now()
                    } catch { return nil }
                }
            }
            for await end in group {
                guard let end else { continue }
                group.cancelAll()
                return Int64?(end)
            }
            return nil
        }
        await target.shutdown()
        guard let end else { throw BenchError(description: "writes are no longer accepted") }
        return Double(end - start) / 1e6
    }
}
