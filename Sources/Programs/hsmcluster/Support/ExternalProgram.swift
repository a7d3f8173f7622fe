// Runs another program. Its output goes to standard error, because standard output holds this command's result.

import Foundation

enum ExternalProgram {
    /// Returns nil on success, and otherwise what went wrong.
    static func run(_ command: [String], within limit: Duration) -> String? {
        let process = Process()
        // timeout(1) also ends the program's children.
        process.executableURL = URL(filePath: "/usr/bin/env")
        process.arguments = ["timeout", "--kill-after=10", "\(limit / .seconds(1))"] + command
        process.standardInput = FileHandle.nullDevice
        process.standardOutput = FileHandle.standardError
        let name = command.first ?? ""
        guard (try? process.run()) != nil else { return "\(name) cannot be started" }
        process.waitUntilExit()
        guard process.terminationReason == .exit else { return "\(name) was ended by a signal" }
        return switch process.terminationStatus {
        case 0: nil
        case 124: "\(name) did not finish within \(limit)"
        case let status: "\(name) failed with exit status \(status)"
        }
    }
}
