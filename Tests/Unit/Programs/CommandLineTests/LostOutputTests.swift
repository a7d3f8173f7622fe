// An answer that nobody gets is no success.

import ManagementFixture
import Testing

@Suite struct LostOutputTests {
    private func run(_ line: CommandLine, _ arguments: String, _ redirection: String) async throws
        -> CommandResult
    {
        try await Command.run(
            "/bin/sh", ["-c", "'\(CommandLine.program)' \(arguments) \(redirection)"],
            environment: line.environment)
    }

    @Test func anAnswerThatGetsLostOnAFullDiskIsAnError() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            for arguments in [
                "credentials list --output json", "status", "--help", "--version", "completion bash",
            ] {
                let full = try await run(line, arguments, ">/dev/full")
                #expect(
                    full.status == 1 && full.standardError.contains("No space left on device"), "\(arguments)"
                )
                let closed = try await run(line, arguments, ">&-")
                #expect(
                    closed.status == 1 && closed.standardError.contains("Bad file descriptor"), "\(arguments)"
                )
            }
        }
    }

    @Test func aTokenThatNobodyGotIsNamedSoThatItCanBeRevoked() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            _ = try await line.run("access", "add", "cms", "--role", "front-end")
            let lost = try await run(line, "access token cms", ">/dev/full")
            #expect(lost.status == 1 && lost.standardError.contains("hsmcluster accounts revoke cms "))
        }
    }

    @Test func withoutStandardErrorEverythingGoesOn() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            let list = try await run(line, "credentials list", "2>&-")
            #expect(list.status == 0 && list.standardOutput == "No matching cards.\n")
            #expect(try await run(line, "credentials show staff 0A", "2>&-").status == 2)
            #expect(try await run(line, "credentials show", "2>/dev/full").status == 64)
        }
    }
}
