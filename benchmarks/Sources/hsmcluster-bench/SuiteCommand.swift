// Everything that benchmarks/run measures, and the report.

import ArgumentParser
import ClusterModel
import Foundation
import Glibc
import ManagementModel
import NIOCore
import NIOPosix

struct SuiteCommand: AsyncParsableCommand {
    enum Part: String, ExpressibleByArgument, CaseIterable {
        case transactions, overload, stalls, changes, keys
        case path, provider, network, capacity, latency, scaling, control, derive, engine, idle
        /// Needs a running cluster.
        var needsCluster: Bool { [.provider, .network, .control, .derive, .engine, .idle].contains(self) }
    }

    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Run all benchmarks. Use benchmarks/run to build and start this command.")

    @Flag(help: "Take short measurements.")
    var quick = false
    @Flag(help: "Measure only what benchmarks/check compares.")
    var gate = false
    @Option(
        parsing: .upToNextOption,
        help: "Run only these parts: \(Part.allCases.map(\.rawValue).joined(separator: ", ")).")
    var only = Part.allCases
    @Option(help: "The repository whose cluster/local scripts create the cluster.")
    var repository = "."
    @Option(help: "The directory with the programs; default: the directory of this program.")
    var bin: String?
    @Option(help: "The provider, if it is not in --bin.")
    var provider: String?
    @Option(help: "The first of the cluster's ports.")
    var basePort = 7300
    @Option(help: "The directory of a running local cluster; default: a temporary cluster.")
    var cluster: String?
    @Option(help: "The file for the JSON report.")
    var json: String?
    @Option(help: "The file for the HTML report, with plots.")
    var html: String?
    @Option(help: "The file for the Markdown report; default: standard output.")
    var markdown: String?
    @Option(help: "The command line to show in the report.")
    var commandLine = "benchmarks/run"

    func run() async throws {
        // The clients of both control planes cost less so, and what is left of the difference is the servers'.
        NIOSingletons.unsafeTryInstallSingletonPosixEventLoopGroupAsConcurrencyGlobalExecutor()
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let programs = try BenchPrograms.find(bin: bin, provider: provider)
        let context = SuiteContext(
            programs: programs, repository: URL(filePath: repository).standardizedFileURL.path,
            bin: URL(filePath: programs.tokenHost).deletingLastPathComponent().path,
            scope: gate ? .gate : quick ? .quick : .full,
            folder: folder.path)
        var report = BenchReport(
            date: Date.now.formatted(.iso8601), commandLine: commandLine, machine: .present(),
            versions: versions(context))
        for part in Part.allCases where only.contains(part) && !part.needsCluster {
            await report.add(part) {
                switch part {
                case .transactions, .overload, .stalls, .changes, .keys:
                    try PythonPart(context: context, name: part.rawValue).measure(basePort: basePort)
                case .path: try await PathPart(context: context).measure(basePort: basePort)
                case .capacity: try await RemoteCapacityPart(context: context).measure(basePort: basePort)
                case .latency: try await LatencyPart(context: context).measure()
                default: try await ModelledPart(context: context).measure()
                }
            }
        }
        let parts = Part.allCases.filter { only.contains($0) && $0.needsCluster }
        if !parts.isEmpty {
            try await withCluster(context) { try await measure(parts, $0, context, &report) }
        }
        report.sections = Part.allCases.flatMap { part in report.sections.filter { $0.name == part.rawValue }
        }
        report.machine.end()
        try write(report)
        if report.sections.contains(where: \.hasFailed) { throw ExitCode.failure }
    }

    private func measure(
        _ parts: [Part], _ cluster: BenchCluster, _ context: SuiteContext, _ report: inout BenchReport
    ) async throws {
        // The idle cluster first, before anything has used memory.
        for part in [Part.idle, .provider, .network, .derive, .engine, .control] where parts.contains(part) {
            await report.add(part) {
                switch part {
                case .idle: try await ClusterPart(context: context).idle(cluster)
                case .provider: try await SideBySide(context: context).measure(cluster)
                case .network: try await NetworkPart(context: context).measure(cluster)
                case .derive: try await ClusterPart(context: context).derivations(cluster)
                case .engine: ClusterPart(context: context).engine(cluster)
                default: try await ControlPart(context: context).measure(cluster)
                }
            }
        }
    }

    private func withCluster(
        _ context: SuiteContext, _ body: (BenchCluster) async throws -> Void
    ) async throws {
        if let cluster {
            return try await body(try BenchCluster(directory: cluster, repository: context.repository))
        }
        try await context.withCluster(basePort: basePort, body)
    }

    private func versions(_ context: SuiteContext) -> [String: String] {
        var versions = ["HSMCluster": SoftwareVersion.current]
        for (name, package) in [
            ("SoftHSM", "softhsm2"), ("p11-kit", "p11-kit"), ("etcd", "etcd-server"), ("HAProxy", "haproxy"),
        ] {
            versions[name] = try? context.run("/usr/bin/dpkg-query", ["-W", "-f", "${Version}", package])
        }
        return versions
    }

    private func write(_ report: BenchReport) throws {
        if let json { try Data(BenchJSON.text(report).utf8).write(to: URL(filePath: json)) }
        if let html { try Data(report.html.utf8).write(to: URL(filePath: html)) }
        guard let markdown else { return print(report.markdown) }
        try Data(report.markdown.utf8).write(to: URL(filePath: markdown))
        print(report.goalLines.joined(separator: "\n"))
    }
}

extension BenchReport.Section {
    private static let failure = "Could not be measured: "

    fileprivate var hasFailed: Bool { method.contains(Self.failure) }

    mutating func fail(_ error: any Error) {
        FileHandle.standardError.write(Data("\(name) could not be measured: \(error)\n".utf8))
        method += (method.isEmpty ? "" : " ") + Self.failure + "\(error)"
    }
}

extension BenchReport {
    /// Adds what a part has measured; if it cannot, the others are not lost with it.
    fileprivate mutating func add(_ part: SuiteCommand.Part, _ measure: () async throws -> Section) async {
        do {
            sections.append(try await measure())
        } catch {
            var section = Section(name: part.rawValue, title: part.rawValue, method: "")
            section.fail(error)
            sections.append(section)
        }
    }
}

/// Holds the ratios of a report against thresholds.
struct CheckCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check", abstract: "Compare the ratios of a report with thresholds.",
        discussion: "The exit code is 1 if a ratio violates its threshold or was not measured.")

    @Argument(help: "The JSON report.")
    var report: String
    @Option(help: "A JSON file that maps ratio names to thresholds.")
    var thresholds: String

    func run() throws {
        let report = try JSONDecoder().decode(BenchReport.self, from: Data(contentsOf: URL(filePath: report)))
        let bounds = try JSONDecoder().decode(
            [String: Double].self, from: Data(contentsOf: URL(filePath: thresholds)))
        let ratios = Dictionary(report.ratios.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
        var isWell = true
        for (name, bound) in bounds.sorted(by: { $0.key < $1.key }) {
            guard let ratio = ratios[name] else {
                print("missing: \(name)")
                isWell = false
                continue
            }
            let holds = ratio.isMost ? ratio.value <= bound : ratio.value >= bound
            isWell = isWell && holds
            print(
                "\(holds ? "ok" : "WORSE"): \(name): \(figure(ratio.value)), \(ratio.isMost ? "at most" : "at least") \(figure(bound))"
            )
        }
        guard isWell else { throw ExitCode.failure }
    }
}
