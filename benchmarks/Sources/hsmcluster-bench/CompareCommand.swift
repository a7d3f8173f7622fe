import ArgumentParser
import ClusterModel
import Foundation
import Glibc
import ManagementModel
import PKCS11

// The benchmark for an existing installation. It needs nothing but the two PKCS#11 modules, and uses only keys that it
// has generated itself.

struct CompareCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compare", abstract: "Compare an HSM used directly with the cluster.",
        discussion: """
            Generates temporary token keys on both sides, measures them in alternating rounds, destroys the keys and \
            writes an HTML report that charts throughput and latency against the number of threads. \
            The load competes with other applications. The provider reads provider.conf, or \
            the file named by HSMCLUSTER_PROVIDER_CONF. The exit code is 1 if anything could not be measured or removed.
            """)

    @Option(help: "The path of the HSM vendor's PKCS#11 module.")
    var module: String
    @Option(help: "The HSM's token, if the module has several, such as 'pkcs11:token=hsm-a'.")
    var token: String?
    @Option(help: "A file with the HSM's PIN.")
    var pinFile: String?
    @Option(help: "The path of the cluster's PKCS#11 provider. (default: the installed one)")
    var provider: String?
    @Option(help: "The cluster's partition as a PKCS#11 URI. (default: the one that accepts the PIN)")
    var clusterToken: String?
    @Option(help: "A file with 'user:password' of an application user who may generate keys.")
    var clusterPinFile: String?
    @Option(parsing: .upToNextOption, help: "The operations to measure, separated by spaces.")
    var operations: [KeyOperation] = [.rsa2048, .p256, .cmac, .derive, .card]
    @Option(parsing: .upToNextOption, help: "The thread counts to measure, 1 to 1024, separated by spaces.")
    var threads: [Int] = [1, 2, 4, 8, 16, 32, 64]
    @Option(help: "The number of rounds, 1 to 100.")
    var rounds: Int = 3
    @Option(help: "The duration of each measurement in seconds, 0.1 to 3600.")
    var seconds: Double = 1
    @Option(help: "The file for the HTML report.")
    var html: String = "hsmcluster-benchmark.html"
    @Option(help: "The format of standard output: table or json.")
    var output: DriveCommand.Output = .table

    func validate() throws {
        guard threads.allSatisfy((1...1_024).contains) else {
            throw ValidationError("--threads must be 1 to 1024.")
        }
        guard (1...100).contains(rounds) else { throw ValidationError("--rounds must be 1 to 100.") }
        guard (0.1...3_600).contains(seconds) else { throw ValidationError("--seconds must be 0.1 to 3600.") }
        try validateOutputFile(html, option: "--html")
    }

    func run() async throws {
        let prefix = String(UInt32.random(in: 0x1000_0000 ... .max), radix: 16)
        // The provider rejects the initialization string of the HSM's module.
        let parameters = ProcessInfo.processInfo.environment.filter { $0.key == Module.parametersVariable }
        unsetenv(Module.parametersVariable)
        let direct = try ComparedToken(
            DrivenModule(
                name: "HSM", module: module, environment: parameters, pinFile: pinFile, token: token,
                labelPrefix: prefix + "-direct-"), isCluster: false)
        let cluster = try ComparedToken(
            DrivenModule(
                name: "cluster", module: try provider ?? Self.installedProvider(), environment: [:],
                pinFile: clusterPinFile, token: clusterToken, labelPrefix: prefix + "-cluster-",
                driveOptions: DrivenModule.remoteWarmUp), isCluster: true)
        Interruption.catchSignals()
        // A token URI may contain a PIN, so the report does not repeat the arguments.
        var report = BenchReport(
            date: Date.now.formatted(.iso8601), commandLine: "hsmcluster-bench compare", machine: .present(),
            versions: ["HSMCluster": SoftwareVersion.current])
        var result = Comparison(hsm: direct.token, cluster: cluster.token)
        await measure(direct, cluster, into: &result)
        result.problems += [direct, cluster].compactMap { $0.removeKeys() }
        for problem in result.problems { printProgress(problem) }
        if output == .json { print(try BenchJSON.text(result)) }
        // An earlier report is worth more than an empty one.
        guard !result.rows.isEmpty else { throw ExitCode.failure }
        if output == .table { print(result.text) }
        report.sections = result.sections(rounds: rounds, seconds: seconds)
        try Data(report.html.utf8).write(to: URL(filePath: html))
        printProgress("The report is in \(html).")
        guard result.problems.isEmpty else { throw ExitCode.failure }
    }

    private func measure(_ direct: ComparedToken, _ cluster: ComparedToken, into result: inout Comparison)
        async
    {
        let counts = Set(threads).sorted()
        let operations = operations.reduce(into: [KeyOperation]()) { if !$0.contains($1) { $0.append($1) } }
        let steps = operations.count * counts.count * rounds
        var durations: [Double] = []
        for (index, operation) in operations.enumerated() {
            var step = index * counts.count * rounds
            var load = operation.rawValue
            var rows: [Comparison.Row] = []
            defer { result.add(rows) }
            do {
                for side in [cluster, direct] { try side.makeKey(for: operation) }
                for count in counts {
                    load = "\(operation.rawValue) with \(threadCount(count))"
                    var row = Comparison.Row(operation: operation, threads: count)
                    for round in 1...rounds {
                        let left = Int(
                            (max(median(durations), 2 * seconds + 1) * Double(steps - step)).rounded())
                        step += 1
                        printProgress("[\(step)/\(steps)] \(load), round \(round); about \(left) s left")
                        let start = MonotonicClock.now
                        row.add(
                            direct: try await direct.measure(operation, threads: count, seconds: seconds),
                            cluster: try await cluster.measure(operation, threads: count, seconds: seconds))
                        durations.append((MonotonicClock.now - start) / 1_000)
                    }
                    rows.append(row)
                }
            } catch {
                if Interruption.isRequested { return result.problems.append("interrupted") }
                result.problems.append("\(load) was not measured: \(error)")
                if direct.isPINRejected || cluster.isPINRejected { return }
            }
        }
    }

    private static func installedProvider() throws -> String {
        let beside = try URL(filePath: BenchPrograms.own()).deletingLastPathComponent().path
        let folders: [String] =
            [beside] + ["x86_64", "aarch64"].map { "\(beside)/../lib/\($0)-linux-gnu/pkcs11" }
        guard
            let path = folders.map({ $0 + "/libhsmcluster-pkcs11.so" }).first(where: { access($0, R_OK) == 0 }
            )
        else {
            throw BenchError(description: "libhsmcluster-pkcs11.so is not installed; name it with --provider")
        }
        return URL(filePath: path).standardized.path
    }
}
