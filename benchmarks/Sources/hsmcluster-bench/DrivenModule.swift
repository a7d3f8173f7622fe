import ChildProcess
import Foundation

// Each measurement loads its module in a new process, because modules keep their configuration and login per process.

/// A PKCS#11 module and how to use it.
struct DrivenModule {
    var name: String
    var module: String
    var environment: [String: String]
    var pinFile: String?
    /// The label of the key; nil for the one that `make-keys` generates.
    var key: String?
    var token: String?
    var labelPrefix: String?
    /// Further options of `drive`.
    var driveOptions: [String] = ["--warm-up", "0.2"]

    /// The provider opens a connection to a token host after about 32 calls on its route, and changes between equal
    /// routes every 100 ms. Slow processes therefore need a number of calls, and fast ones need time.
    static let remoteWarmUp: [String] = ["--warm-up-calls", "150", "--warm-up", "0.5"]

    private var arguments: [String] {
        [("--module", module), ("--token", token), ("--pin-file", pinFile), ("--label-prefix", labelPrefix)]
            .flatMap { (option: String, value: String?) -> [String] in value.map { [option, $0] } ?? [] }
    }

    /// Runs a subcommand on the module and returns its output. Ctrl-C does not reach it, because an interrupted
    /// generation would leave a key that appears only after the clean-up.
    @discardableResult func run(_ command: String, _ options: [String]) throws -> String {
        let (status, output) = try ChildProcess.run(
            BenchPrograms.own(), [command] + arguments + options,
            environment: ChildProcess.environment(adding: environment), ownGroup: true)
        guard status == 0 else { throw failure(output, status: status) }
        return output.trimmingCharacters(in: .whitespacesAndNewlines)
    }

    private func failure(_ output: String, status: Int32) -> BenchError {
        let text = output.trimmingCharacters(in: .whitespacesAndNewlines).replacing("Error: ", with: "")
        return BenchError(
            description: "\(name): \(text.isEmpty ? "the process exited with \(status)" : text)")
    }

    /// Logs in once and identifies the token.
    func describe() throws -> TokenDescription {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let path = folder.path + "/token"
        try run("describe", ["--json", path])
        return try JSONDecoder().decode(TokenDescription.self, from: Data(contentsOf: URL(filePath: path)))
    }

    /// Starts processes that are logged in and idle until they are run.
    func clients(_ count: Int, _ mix: String, seconds: Double) throws -> ClientProcesses {
        try ClientProcesses(
            count: count,
            arguments: ["drive"] + arguments + driveOptions + [
                "--operation", mix, "--seconds", "\(seconds)",
            ],
            environment: environment)
    }

    /// Measures an operation or a mix. Throws if any call fails or returns a wrong result.
    func drive(
        _ mix: String, seconds: Double, _ options: [String],
        whileRunning body: (ChildProcess) async throws -> Void
    ) async throws -> LatencyRecord {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let (path, log) = (folder.path + "/record", folder.path + "/log")
        var options =
            options + driveOptions + ["--operation", mix, "--seconds", "\(seconds)", "--record", path]
        if let key { options += ["--key", key] }
        let process = try ChildProcess(
            BenchPrograms.own(), ["drive"] + arguments + options,
            environment: ChildProcess.environment(adding: environment),
            output: .file(log), errorOutput: .file(log))
        try await body(process)
        let status = process.wait()
        let output = String(decoding: FileManager.default.contents(atPath: log) ?? Data(), as: UTF8.self)
        guard let data = FileManager.default.contents(atPath: path) else {
            throw failure(output, status: status)
        }
        printProgress(output)
        let record = try JSONDecoder().decode(LatencyRecord.self, from: data)
        guard record.failed + record.wrong == 0 else {
            let problems: [String] =
                record.failures.keys.sorted() + (record.wrong > 0 ? ["wrong results"] : [])
            let text = "\(name): \(problems.joined(separator: "; "))"
            throw BenchError(description: Remedy.appended(to: text, isCluster: record.transports != nil))
        }
        return record
    }
}
