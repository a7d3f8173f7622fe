import ArgumentParser
import ClusterModel
import Foundation
import Glibc
import ManagementModel
import Synchronization

// The benchmark for an existing installation. It needs nothing but the two PKCS#11 modules, and uses only keys that it
// has generated itself.

struct CompareCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compare", abstract: "Compare an HSM used directly with the cluster.",
        discussion: """
            Generates temporary token keys on both sides, measures them in alternating rounds, destroys the keys and \
            writes an HTML report. The load competes with other applications. The provider reads provider.conf, or \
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
    @Option(help: "The cluster's token, if it has several partitions, as a PKCS#11 URI.")
    var clusterToken: String?
    @Option(help: "A file with 'user:password' of an application user who may generate keys.")
    var clusterPinFile: String?
    @Option(parsing: .upToNextOption, help: "The operations to measure, separated by spaces.")
    var operations: [KeyOperation] = [.rsa2048, .p256, .cmac, .derive]
    @Option(parsing: .upToNextOption, help: "The thread counts to measure, 1 to 1024, separated by spaces.")
    var threads: [Int] = [1, 8]
    @Option(help: "The number of rounds, 1 to 100.")
    var rounds: Int = 5
    @Option(help: "The duration of each measurement in seconds, 0.1 to 3600.")
    var seconds: Double = 1.5
    @Option(help: "The file for the HTML report.")
    var html: String = "hsmcluster-benchmark.html"
    @Option(help: "The format of standard output: table or json.")
    var output: DriveCommand.Output = .table

    private static let isInterrupted = Atomic<Bool>(false)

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
        let sides: [DrivenModule] = [
            DrivenModule(
                name: "HSM", module: module, environment: [:], pinFile: pinFile, token: token,
                labelPrefix: prefix + "-direct-"),
            DrivenModule(
                name: "cluster", module: try provider ?? Self.installedProvider(), environment: [:],
                pinFile: clusterPinFile, token: clusterToken, labelPrefix: prefix + "-cluster-"),
        ]
        // A wrong PIN ends the run after one attempt.
        for side in sides { try side.run("logins", []) }
        for number in [SIGINT, SIGTERM, SIGHUP] {
            signal(number) { _ in CompareCommand.isInterrupted.store(true, ordering: .relaxed) }
        }
        // A token URI may contain a PIN, so the report does not repeat the arguments.
        var report = BenchReport(
            date: Date.now.formatted(.iso8601), commandLine: "hsmcluster-bench compare", machine: .present(),
            versions: ["HSMCluster": SoftwareVersion.current])
        var result = Comparison()
        for operation in operations {
            do { try await measure(operation, sides, into: &result) } catch {
                let isOver = Self.isInterrupted.load(ordering: .relaxed)
                result.problems.append(
                    isOver ? "interrupted" : "\(operation.rawValue) was not measured: \(error)")
                if isOver || "\(error)".contains("CKR_PIN_") { break }
            }
        }
        for side in sides { removeKeys(side, &result) }
        report.sections = [result.section(module: module, rounds: rounds, seconds: seconds)]
        if result.problems.contains(where: { $0.contains("CKR_USER_NOT_LOGGED_IN") }) {
            result.problems.append("a login is required; give both --pin-file and --cluster-pin-file")
        }
        for problem in result.problems { progress(problem) }
        if output == .json { print(try BenchJSON.text(result)) }
        // An earlier report is worth more than an empty one.
        guard !result.rows.isEmpty else { throw ExitCode.failure }
        if output == .table { print(result.table.lines.joined(separator: "\n")) }
        try Data(report.html.utf8).write(to: URL(filePath: html))
        progress("The report is in \(html).")
        guard result.problems.isEmpty else { throw ExitCode.failure }
    }

    private func measure(_ operation: KeyOperation, _ sides: [DrivenModule], into result: inout Comparison)
        async throws
    {
        for side in sides { progress(try side.run("make-keys", ["--operation", operation.rawValue])) }
        for count in threads {
            progress("measuring \(operation.rawValue), threads: \(count)")
            var row = Comparison.Row(operation: operation, threads: count)
            func round(_ side: DrivenModule) async throws -> LatencySummary {
                if Self.isInterrupted.load(ordering: .relaxed) { throw CancellationError() }
                return try await side.drive(operation.rawValue, seconds: seconds, ["--threads", "\(count)"])
                    .summary
            }
            for _ in 0..<rounds {
                row.direct.append(try await round(sides[0]))
                row.cluster.append(try await round(sides[1]))
            }
            result.rows.append(row)
        }
    }

    private func removeKeys(_ side: DrivenModule, _ result: inout Comparison) {
        let remedy =
            "run 'hsmcluster-bench remove-keys --module \(side.module) --label-prefix \(side.labelPrefix ?? "")' "
            + "with the --token and --pin-file of the \(side.name)"
        guard !result.problems.contains(where: { $0.contains("CKR_PIN_") }) else {
            return result.problems.append("the keys were not removed; \(remedy)")
        }
        do { progress(try side.run("remove-keys", [])) } catch {
            result.problems.append("the keys were not removed (\(error)); \(remedy)")
        }
    }

    private func progress(_ text: String) {
        if !text.isEmpty { FileHandle.standardError.write(Data("\(text)\n".utf8)) }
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
