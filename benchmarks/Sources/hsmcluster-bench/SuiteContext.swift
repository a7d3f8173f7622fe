// What the parts of `run` share: programs, times, and how an application is started under load.

import ChildProcess
import Foundation
import Glibc

/// A PKCS#11 module as an application is told of it.
struct DrivenModule {
    var name: String
    var module: String
    var environment: [String: String]
    var pinFile: String?
    /// The label of the key that is used; nil for the one that the benchmarks make.
    var key: String?
}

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

    func progress(_ text: String) { FileHandle.standardError.write(Data("\(text)\n".utf8)) }

    /// Drives a module from a process of its own.
    func drive(
        _ target: DrivenModule, _ mix: String, threads: Int = 1, processes: Int = 1, seconds: Double? = nil,
        rate: Double? = nil, trace: Bool = false, whileRunning body: () async throws -> Void = {}
    ) async throws -> LatencyRecord {
        let path = "\(folder)/record"
        unlink(path)
        var arguments = [
            "drive", "--module", target.module, "--operation", mix, "--threads", "\(threads)", "--processes",
            "\(processes)", "--seconds", "\(seconds ?? self.seconds)", "--warm-up", "0.2", "--record", path,
        ]
        if let pin = target.pinFile { arguments += ["--pin-file", pin] }
        if let key = target.key { arguments += ["--key", key] }
        if let rate { arguments += ["--rate", "\(rate)"] }
        if trace { arguments.append("--trace") }
        let process = try ChildProcess(
            BenchPrograms.own(), arguments, environment: ChildProcess.environment(adding: target.environment))
        try await body()
        process.wait()
        guard let data = FileManager.default.contents(atPath: path) else {
            throw BenchError(description: "\(target.name) could not be measured with \(mix)")
        }
        let record = try JSONDecoder().decode(LatencyRecord.self, from: data)
        guard record.failed + record.wrong == 0 else {
            throw BenchError(
                description: "\(target.name), \(mix): \(record.wrong) wrong, failed: \(record.failures)")
        }
        return record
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
