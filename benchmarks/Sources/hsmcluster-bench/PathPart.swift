import Foundation
import Glibc

// The cost of reaching an HSM, measured on one that responds at once.

struct PathPart {
    let context: SuiteContext

    private enum Path: String, CaseIterable {
        case tls = "TLS"
        case sharedMemory = "shared memory"
        case p11Kit = "p11-kit server"
        case echo = "bare TLS echo"
    }

    /// The rounds for each path and thread count.
    private typealias Results = [Path: [Int: [LatencyRecord]]]

    private static let operation = KeyOperation.hmac
    private static let threads: [Int] = [1, 8, 64]
    private static let instant: [String: String] = ["FAULTY_MODULE_INSTANT": "1"]

    /// The kernel reports CPU time in ticks of 10 ms, which is too coarse for shorter measurements.
    private var seconds: Double { max(1, context.seconds) }

    func measure(basePort: Int) async throws -> BenchReport.Section {
        let hsm = try ModelledHSM("path", in: context.folder, context.programs)
        try hsm.makeKeys(for: [Self.operation])
        var environment = hsm.environment.merging(Self.instant) { $1 }
        environment["FAULTY_MODULE_TARGET"] = context.programs.softHSM
        let socket = hsm.folder + "/p11-kit"
        let server = try P11KitServer.start(
            at: socket, module: context.programs.faultyModule, environment: environment)
        defer {
            server.send(SIGTERM)
            server.wait()
        }
        func configure(_ directory: String) throws {
            try context.useFaultModule(in: directory) { _ in Self.instant }
        }
        return try await context.withCluster(basePort: basePort, configure: configure) {
            section(try await measure($0, p11Kit: P11KitServer.client(of: socket, pinFile: hsm.pinFile)))
        }
    }

    private func measure(_ cluster: BenchCluster, p11Kit: DrivenModule) async throws -> Results {
        let remote = try context.remoteProvider(cluster, for: [Self.operation])
        let local = DrivenModule(
            name: "shared memory", module: remote.module,
            environment: ["HSMCLUSTER_PROVIDER_CONF": cluster.directory + "/client/provider.conf"],
            pinFile: remote.pinFile)
        // The first login on each token host computes the password hash.
        for _ in 0..<20 { try remote.run("logins", []) }
        var results = Results()
        for round in 1...context.rounds {
            context.progress("the path alone, round \(round) of \(context.rounds)")
            results[.echo, default: [:]][1, default: []].append(
                try TLSEcho.measure(in: cluster, seconds: seconds))
            for count in Self.threads {
                for (path, module) in [(Path.tls, remote), (.p11Kit, p11Kit), (.sharedMemory, local)] {
                    results[path, default: [:]][count, default: []].append(
                        try await context.drive(
                            module, Self.operation.rawValue, threads: count, seconds: seconds))
                }
            }
        }
        return results
    }

    private func section(_ results: Results) -> BenchReport.Section {
        func rounds(_ path: Path, _ threads: Int) -> [LatencyRecord] { results[path]?[threads] ?? [] }
        func table(_ title: String, _ value: (LatencyRecord) -> Double) -> BenchReport.Table {
            BenchReport.Table(
                columns: [title] + Self.threads.map(threadCount),
                rows: Path.allCases.map { path in
                    [path.rawValue] + Self.threads.map { figureWithRange(rounds(path, $0).map(value)) }
                })
        }
        func ratio(_ name: String, _ first: [LatencyRecord], _ second: [LatencyRecord], goal: Double?)
            -> BenchReport.Ratio
        {
            .init(
                "instant HSM, \(name)", of: zip(first, second).map { $0.perSecond / $1.perSecond }, goal: goal
            )
        }
        return BenchReport.Section(
            name: "path", title: "The path alone",
            method: """
                HMACs on a modelled HSM that responds at once, through three nodes with default settings and \
                through p11-kit's server (two round trips on a Unix socket, no TLS). The model also responds \
                at once to the C_GetAttributeValue with which the token host verifies the key's handle after \
                each call. A real HSM takes time for that read, and p11-kit does not make it. The echo \
                returns 128 bytes over TLS between two blocking threads, which is the floor for a remote \
                call without polling. CPU time is that of the whole machine, including the client. Median \
                and range of \(context.rounds) interleaved rounds of \(figure(seconds)) s, after a warm-up.
                """,
            tables: [
                table("calls per second") { $0.perSecond },
                table("CPU time per call, µs") { ($0.busyProcessors ?? .nan) / $0.perSecond * 1e6 },
            ],
            ratios: [
                ratio("1 thread: TLS / p11-kit", rounds(.tls, 1), rounds(.p11Kit, 1), goal: 1.25),
                ratio("8 threads: TLS / p11-kit", rounds(.tls, 8), rounds(.p11Kit, 8), goal: 4),
                ratio("1 thread: TLS / bare TLS echo", rounds(.tls, 1), rounds(.echo, 1), goal: nil),
            ]
                + [Path.tls, .sharedMemory].map {
                    ratio("\($0.rawValue): 64 threads / 8 threads", rounds($0, 64), rounds($0, 8), goal: 1)
                })
    }
}
