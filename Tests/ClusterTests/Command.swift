import ChildProcess
import Foundation

// Runs programs for the tests: bounded in time, with both outputs.

/// What a program left behind.
struct Outcome: Sendable {
    /// The exit code; 128 and more: ended by a signal.
    let exitCode: Int32
    let output: String
    let errorOutput: String
    let command: String

    /// Both outputs, for messages.
    var everything: String { "\(command) ended with \(exitCode)\n\(output)\(errorOutput)" }
}

/// Why a program gave no outcome.
struct CommandError: Error, CustomStringConvertible {
    let description: String
}

enum Command {
    /// Runs a program to its end. It and its process group are killed when the time is over. The limit only ends a
    /// hang, so it allows for a machine that is slow and loaded by other tests.
    static func run(
        _ program: String, _ arguments: [String], environment: [String: String] = [:],
        limit: Duration = .seconds(420)
    ) async throws -> Outcome {
        let result = try await ChildProcess.run(
            program, arguments, environment: ChildProcess.environment(adding: environment), limit: limit)
        return Outcome(
            exitCode: result.status, output: result.output, errorOutput: result.errorOutput,
            command: ([program] + arguments).joined(separator: " "))
    }
}
