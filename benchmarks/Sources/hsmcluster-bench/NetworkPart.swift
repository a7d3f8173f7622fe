import Foundation
import Glibc

// What remote clients cost as their number grows. `SideBySide` compares their throughput with SoftHSM.

struct NetworkPart {
    let context: SuiteContext

    private static let operation: String = KeyOperation.cmac.rawValue
    private static let clients: Int = 200
    private static let logins: Int = 500

    /// One long measurement, because the warm-up of all processes is too slow to repeat.
    private var clientSeconds: Double { context.isQuick ? 4 : 15 }

    func measure(_ cluster: BenchCluster) async throws -> BenchReport.Section {
        var section = BenchReport.Section(
            name: "network", title: "Remote clients",
            method: """
                AES-CMAC over TLS on loopback, median and range of \(context.rounds) rounds. The \
                \(Self.clients) processes are measured once, for \(figure(clientSeconds)) s, and compared \
                with each round. Each first makes 150 calls, for at most 60 s, so that its connections are \
                open. A client's memory is the growth of the proportional set size of all nodes and token \
                hosts, per node, for \(Self.clients) idle clients: after their login, and again after their \
                calls. A login's CPU time includes the client, the whole cluster and the logout.
                """)
        let provider = try context.remoteProvider(cluster, for: [.cmac])
        let processes: [pid_t] = try cluster.processes(of: "hsmclusterd") + cluster.processes(of: "hsmtokend")
        // The first login on each token host computes the password hash.
        for _ in 0..<20 { try provider.run("logins", []) }
        context.progress("\(Self.clients) client processes")
        let many = try measureClients(provider, processes)
        let memory = many.kibibytes.map { $0 / Double(cluster.nodes) }
        section.ratios = [
            .init("idle connection: KiB per node", of: [memory[0]], goal: 256, isMost: true),
            .init("idle connection after calls: KiB per node", of: [memory[1]], goal: 256, isMost: true),
        ]
        let threads: [Int] = [1, 8, 64]
        var speeds = [[Double]](repeating: [], count: threads.count)
        for round in 1...context.rounds {
            context.progress("remote clients, round \(round) of \(context.rounds)")
            for (index, count) in threads.enumerated() {
                speeds[index].append(
                    try await context.drive(provider, Self.operation, threads: count).perSecond)
            }
        }
        section.tables = [
            .init(
                columns: ["load", "operations per second"],
                rows: zip(threads, speeds).map { [threadCount($0), figureWithRange($1)] }
                    + [["\(Self.clients) processes", figure(many.perSecond)]])
        ]
        section.ratios += [
            .init("network: 8 threads / 1 thread", of: zip(speeds[1], speeds[0]).map(/)),
            .init("network: 64 threads / 8 threads", of: zip(speeds[2], speeds[1]).map(/), goal: 1),
            .init(
                "network: \(Self.clients) processes / 1 thread", of: speeds[0].map { many.perSecond / $0 },
                goal: 1),
            .init("repeated login: ms of CPU", of: try loginCosts(provider, processes), isMost: true),
        ]
        return section
    }

    private func loginCosts(_ provider: DrivenModule, _ processes: [pid_t]) throws -> [Double] {
        func seconds() -> Double { processes.reduce(0) { $0 + (ProcessCost(of: $1)?.processor ?? .nan) } }
        return try (0..<context.rounds).map { _ in
            let before = seconds()
            let client = Double(try provider.run("logins", ["--count", "\(Self.logins)"])) ?? .nan
            return (client + seconds() - before) * 1_000 / Double(Self.logins)
        }
    }

    /// The throughput of all clients, and the memory for each after the login and after calls.
    private func measureClients(_ provider: DrivenModule, _ processes: [pid_t]) throws
        -> (perSecond: Double, kibibytes: [Double])
    {
        func kibibytes() throws -> Double {
            try processes.reduce(0) { sum, process in
                let words = try String(contentsOfFile: "/proc/\(process)/smaps_rollup", encoding: .utf8)
                    .split(whereSeparator: \.isWhitespace)
                // File pages are left out: their share shrinks as clients map the same libraries.
                return zip(words, words.dropFirst()).filter { ["Pss_Anon:", "Pss_Shmem:"].contains($0.0) }
                    .reduce(sum) { $0 + (Double($1.1) ?? .nan) }
            }
        }
        let before = try kibibytes()
        let clients = try provider.clients(Self.clients, Self.operation, seconds: clientSeconds)
        let loggedIn = try kibibytes()
        try clients.run(warmUp: 0.5)
        let used = try kibibytes()
        let record = try clients.results()
        guard record.failed + record.wrong == 0 else {
            throw BenchError(description: "\(record.wrong) wrong results; failed calls: \(record.failures)")
        }
        return (record.perSecond, [loggedIn, used].map { ($0 - before) / Double(Self.clients) })
    }
}
