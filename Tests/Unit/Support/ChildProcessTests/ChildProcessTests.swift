import ChildProcess
import Glibc
import Testing

@Suite struct ChildProcessTests {
    @Test func statusAndBothStreamsAreCollected() throws {
        let result = try ChildProcess.run(
            "sh", ["-c", "echo a; echo $B >&2; exit 3"], environment: ["B": "b"])
        #expect(result.status == 3 && result.output == "a\nb\n")
    }

    @Test func descriptorsAreNotInherited() throws {
        let descriptor = fcntl(STDERR_FILENO, F_DUPFD, 100)
        try #require(descriptor >= 100)
        defer { close(descriptor) }
        #expect(try ChildProcess.run("test", ["-e", "/proc/self/fd/\(descriptor)"]).status == 1)
    }

    @Test func signalsAreNotBlocked() throws {
        let child = try ChildProcess("sleep", ["60"])
        child.send(SIGTERM)
        #expect(child.wait() == 128 + SIGTERM)
    }

    @Test func aProgramIsKilledAtItsLimit() async throws {
        let result = try await ChildProcess.run("sleep", ["3600"], limit: .milliseconds(10))
        #expect(result.status == 128 + SIGKILL)
    }

    @Test func aMissingProgramIsAnError() {
        #expect(throws: ChildProcess.StartError.self) { try ChildProcess("/nonexistent", []) }
    }
}
