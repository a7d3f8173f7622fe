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
        let text = output.trimmingCharacters(in: .whitespacesAndNewlines)
        guard status == 0 else {
            throw BenchError(description: "\(name): \(text.replacingOccurrences(of: "Error: ", with: ""))")
        }
        return text
    }

    /// Runs `body` while this many processes are logged in and do nothing.
    func withIdleClients<Value>(_ count: Int, _ body: () throws -> Value) throws -> Value {
        let folder = try TemporaryFolder()
        let barrier = try StartBarrier(in: folder.path)
        barrier.close()
        var clients: [ChildProcess] = []
        defer {
            for client in clients { client.send(SIGTERM) }
            for client in clients { client.wait() }
            withExtendedLifetime(barrier) { folder.remove() }
        }
        for _ in 0..<count {
            let client = try ChildProcess(
                BenchPrograms.own(),
                ["drive"] + arguments + ["--operation", "random", "--barrier", folder.path],
                environment: ChildProcess.environment(adding: environment))
            clients.append(client)
            while barrier.arrivals < clients.count {
                guard client.isRunning else { throw BenchError(description: "a client could not log in") }
                usleep(1_000)
            }
        }
        return try body()
    }

    /// Measures an operation or a mix. Throws if any call fails or returns a wrong result.
    func drive(
        _ mix: String, seconds: Double, _ options: [String], whileRunning body: () async throws -> Void = {}
    ) async throws -> LatencyRecord {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let path = folder.path + "/record"
        var options =
            options + ["--operation", mix, "--seconds", "\(seconds)", "--warm-up", "0.2", "--record", path]
        if let key { options += ["--key", key] }
        let process = try ChildProcess(
            BenchPrograms.own(), ["drive"] + arguments + options,
            environment: ChildProcess.environment(adding: environment))
        try await body()
        process.wait()
        guard let data = FileManager.default.contents(atPath: path) else {
            throw BenchError(description: "\(name) could not be measured with \(mix)")
        }
        let record = try JSONDecoder().decode(LatencyRecord.self, from: data)
        guard record.failed + record.wrong == 0 else {
            let problems: [String] =
                record.failures.keys.sorted() + (record.wrong > 0 ? ["wrong results"] : [])
            throw BenchError(description: "\(name), \(mix): \(problems.joined(separator: "; "))")
        }
        return record
    }
}
