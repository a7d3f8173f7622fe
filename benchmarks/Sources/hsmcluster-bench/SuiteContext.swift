// What the parts of `run` share: programs, times, and how an application is started under load.

import ChildProcess
import Foundation
import Glibc

struct SuiteContext {
    let programs: BenchPrograms
    let repository: String
    let bin: String
    /// How much is measured.
    enum Scope { case full, quick, gate }
    let scope: Scope
    /// Where clusters and files are made.
    let folder: String

    /// How long one measurement lasts, and how often each is repeated, in turn with those it is compared with.
    var seconds: Double { scope == .full ? 1.5 : 0.4 }
    var rounds: Int { scope == .full ? 7 : 3 }
    var isQuick: Bool { scope != .full }

    func progress(_ text: String) { printProgress(text) }

    /// Drives a module from a process of its own.
    func drive(
        _ target: DrivenModule, _ mix: String, threads: Int = 1, processes: Int = 1, seconds: Double? = nil,
        rate: Double? = nil, trace: Bool = false, whileRunning body: () async throws -> Void = {}
    ) async throws -> LatencyRecord {
        var options: [String] = ["--threads", "\(threads)", "--processes", "\(processes)"]
        if let rate { options += ["--rate", "\(rate)"] }
        if trace { options.append("--trace") }
        return try await target.drive(mix, seconds: seconds ?? self.seconds, options) { _ in try await body()
        }
    }

    /// Runs `body` with a new local cluster.
    /// - Parameter configure: Edits the files in the cluster's folder before the nodes start.
    func withCluster<Value>(
        basePort: Int, topology: String = "shared", engine: String = "builtin",
        configure: (String) throws -> Void = { _ in },
        _ body: (BenchCluster) async throws -> Value
    ) async throws -> Value {
        let (directory, scripts) = (
            folder + (engine == "builtin" ? "/c" : "/e"), repository + "/cluster/local"
        )
        let options: [String] = ["--dir", directory, "--bin", bin, "--yes"]
        progress("starting a cluster")
        defer { _ = try? run(scripts + "/down", ["--wipe", "--dir", directory]) }
        try run(
            scripts + "/up",
            options + [
                "--no-start", "--base-port", "\(basePort)", "--topology", topology, "--control-plane", engine,
            ])
        try configure(directory)
        try run(scripts + "/up", options)
        return try await body(try BenchCluster(directory: directory, repository: repository))
    }

    /// Puts the fault module in front of the HSMs of a cluster that has not started yet.
    /// - Parameter variables: Returns the module's environment for the HSM with the given name.
    func useFaultModule(in directory: String, variables: (Substring) -> [String: String]) throws {
        for node in 1...3 {
            let file = URL(filePath: "\(directory)/node-\(node)/node.yaml")
            let text = try String(contentsOf: file, encoding: .utf8)
                .replacing(/module: .*/, with: "module: \(programs.faultyModule)")
                .replacing(/SOFTHSM2_CONF: \.\.\/([^\/]+)/) { match in
                    variables(match.1).map { "\($0.key): \"\($0.value)\", " }.joined()
                        + "FAULTY_MODULE_TARGET: \(programs.softHSM), \(match.0)"
                }
            try Data(text.utf8).write(to: file)
        }
    }

    /// The provider as configured on another machine, with keys for these operations.
    func remoteProvider(_ cluster: BenchCluster, for operations: [KeyOperation]) throws -> DrivenModule {
        let provider = DrivenModule(
            name: "network", module: programs.provider,
            environment: ["HSMCLUSTER_PROVIDER_CONF": cluster.directory + "/client/provider-remote.conf"],
            pinFile: cluster.directory + "/secrets/application.pin", driveOptions: DrivenModule.remoteWarmUp)
        try provider.run("make-keys", ["--operation", operations.map(\.rawValue).joined(separator: ",")])
        return provider
    }

    /// Runs a program to its end.
    @discardableResult
    func run(_ program: String, _ arguments: [String], environment: [String: String] = [:]) throws -> String {
        let (status, output) = try ChildProcess.run(
            program, arguments, environment: ChildProcess.environment(adding: environment))
        guard status == 0 else {
            throw BenchError(description: "\(program) failed: \(output)")
        }
        return output.trimmingCharacters(in: .whitespacesAndNewlines)
    }
}
