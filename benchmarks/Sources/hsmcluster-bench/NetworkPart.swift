import Foundation
import Glibc

// What remote clients cost as their number grows. `SideBySide` compares their throughput with SoftHSM.

struct NetworkPart {
    let context: SuiteContext

    private static let operation: String = KeyOperation.cmac.rawValue
    private static let clients: Int = 200
    private static let logins: Int = 2_000

    func measure(_ cluster: BenchCluster) async throws -> BenchReport.Section {
        var section = BenchReport.Section(
            name: "network", title: "Remote clients",
            method: """
                AES-CMAC over TLS on loopback, median and range of \(context.rounds) rounds. The echo returns 128 bytes \
                over TLS between two blocking threads, which no remote call can beat. A connection's memory is the \
                growth of the proportional set size of all nodes and token hosts, per node, for \(Self.clients) clients \
                that are logged in and idle. A login's CPU time includes the client, the whole cluster and the logout.
                """)
        let provider = try context.remoteProvider(cluster, for: [.cmac])
        let processes: [pid_t] = try cluster.processes(of: "hsmclusterd") + cluster.processes(of: "hsmtokend")
        // The first login on each token host computes the password hash.
        for _ in 0..<20 { try provider.run("logins", []) }
        let memory = try idleMemory(provider, processes) / Double(cluster.nodes)
        section.ratios = [
            .init("idle connection: KiB per node", of: [memory], goal: 256, isMost: true),
            .init(
                "repeated login: ms of CPU", of: try loginCosts(provider, processes), goal: 1, isMost: true),
        ]
        let loads: [(name: String, threads: Int, processes: Int)] = [
            ("1 thread", 1, 1), ("8 threads", 8, 1), ("64 threads", 64, 1),
            ("\(Self.clients) processes", 1, Self.clients),
        ]
        var speeds = [[Double]](repeating: [], count: loads.count)
        var echoes: [Double] = []
        for round in 1...context.rounds {
            context.progress("remote clients, round \(round) of \(context.rounds)")
            echoes.append(try TLSEcho.perSecond(in: cluster, seconds: context.seconds))
            for (index, load) in loads.enumerated() {
                speeds[index].append(
                    try await context.drive(
                        provider, Self.operation, threads: load.threads, processes: load.processes
                    )
                    .perSecond)
            }
        }
        section.tables = [
            .init(
                columns: ["load", "operations per second"],
                rows: [["bare TLS echo, 1 thread", figureWithRange(echoes)]]
                    + zip(loads, speeds).map { [$0.name, figureWithRange($1)] })
        ]
        for (more, fewer) in [(1, 0), (2, 1), (3, 0)] {
            section.ratios.append(
                .init(
                    "network: \(loads[more].name) / \(loads[fewer].name)",
                    of: zip(speeds[more], speeds[fewer]).map(/),
                    goal: 1))
        }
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

    /// KiB for each client.
    private func idleMemory(_ provider: DrivenModule, _ processes: [pid_t]) throws -> Double {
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
        return try provider.withIdleClients(Self.clients) {
            (try kibibytes() - before) / Double(Self.clients)
        }
    }
}
