import Foundation
import Testing

// An application that works while a test injects faults. Tests wait for its progress instead of assuming a speed.

extension LocalCluster {
    /// The load stops when this file exists.
    var loadEnd: URL { directory.appending(path: "load.end") }
    /// The number of operations that the load has finished.
    var loadProgress: URL { directory.appending(path: "load.progress") }

    /// Waits until the load has finished more than `count` further operations.
    func awaitOperations(_ count: Int) async throws {
        func finished() throws -> Int? { Int(try String(contentsOf: loadProgress, encoding: .utf8)) }
        let before = try await eventually("the load starts") { try finished() }
        try await eventually("\(count) more operations") { try finished() ?? 0 > before + count ? true : nil }
    }

    /// Runs `body` while the load makes progress, and then ends the load, also after an error.
    func duringLoad(_ body: () async throws -> Void) async throws {
        do {
            try await awaitOperations(50)
            try await body()
            try await awaitOperations(50)
        } catch {
            // The load's report may name the cause.
            Issue.record(error)
        }
        try Data().write(to: loadEnd)
    }

    /// Derives keys over TLS before, during and after `body`, and expects every result to be right.
    func whileDeriving(threads: Int, _ body: () async throws -> Void) async throws {
        struct Report: Decodable {
            var failures: [String: Int]
            var wrong: Int
        }
        let file = directory.appending(path: "load.report")
        async let load = Command.run(
            Place.programs.appending(path: "hsmcluster-bench").path,
            [
                "load", "--provider", Place.programs.appending(path: "libhsmcluster-pkcs11.so").path,
                "--token-label", Place.tokenLabel, "--label", "CMS MK 4099", "--work", "derive",
                "--threads", "\(threads)", "--unknown-key", "--pin-file", applicationPINFile.path,
                "--until", loadEnd.path, "--progress", loadProgress.path, "--report", file.path,
            ], environment: try providerEnvironment(remoteConfiguration))
        try await duringLoad(body)
        let outcome = try await load
        #expect(outcome.exitCode == 0, "\(outcome.everything)")
        let report = try JSONDecoder().decode(Report.self, from: Data(contentsOf: file))
        #expect(report.failures == [:])
        #expect(report.wrong == 0)
    }
}
