// Runs programs for tests: with standard input, a bounded time, and both outputs collected.

import ChildProcess
import Foundation

/// A program that could not be run.
package struct CommandError: Error, CustomStringConvertible {
    /// What it said.
    package var text: String

    /// Wraps what it said.
    package init(text: String) { self.text = text }

    /// What it said.
    package var description: String { text }
}

/// What a program did.
package struct CommandResult: Sendable {
    /// The exit status; 128 and more after a signal.
    package var status: Int32
    /// What it wrote to standard output.
    package var standardOutput: String
    /// What it wrote to standard error.
    package var standardError: String
}

/// Runs programs.
package enum Command {
    /// How long any program may run before it is killed.
    package static let longest = Duration.seconds(60)

    /// The path of a program of this build: it lies beside the test bundle.
    package static func built(_ name: String) -> String {
        let own = (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")) ?? ""
        let beside = URL(fileURLWithPath: own).deletingLastPathComponent().appendingPathComponent(name).path
        guard !FileManager.default.isExecutableFile(atPath: beside) else { return beside }
        // The test runner of the toolchain loads the bundle from elsewhere; its path is an argument.
        let bundle = ProcessInfo.processInfo.arguments.first { $0.contains(".xctest") } ?? ""
        let path = bundle.hasPrefix("/") ? bundle : FileManager.default.currentDirectoryPath + "/" + bundle
        return URL(fileURLWithPath: path).deletingLastPathComponent().appendingPathComponent(name).path
    }

    /// Runs a program to its end.
    package static func run(
        _ path: String, _ arguments: [String], environment: [String: String]? = nil, input: String? = nil,
        longest: Duration = longest
    ) async throws -> CommandResult {
        let result = try await ChildProcess.run(
            path, arguments, environment: environment ?? ChildProcess.environment(), input: input ?? "",
            limit: longest)
        return CommandResult(
            status: result.status, standardOutput: result.output, standardError: result.errorOutput)
    }
}
