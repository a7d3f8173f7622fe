// The shell functions in Tests/Support that Tests/run, Tests/packaged and Tests/release share.

import ChildProcess
import Repository
import Testing

@Suite struct TestRunnerTests {
    private func run(_ script: String) async throws -> (status: Int32, output: String, errorOutput: String) {
        let prelude = """
            source "$1/cluster/local/lib.sh"
            source "$1/cluster/local/packages.sh"
            source "$1/Tests/Support/tally.sh"
            source "$1/Tests/Support/testing.sh"

            """
        // A background job ignores SIGINT, and a shell cannot trap a signal that was ignored at its start.
        return try await ChildProcess.run(
            "env", ["--default-signal=INT", "bash", "-c", prelude + script, "script", Repository.root.path],
            limit: .seconds(120))
    }

    @Test func aFailedStepIsCountedAndTheNextOneRuns() async throws {
        let result = try await run("tally first false; tally second echo '3 passed, 0 failed'; report_tally")
        #expect(result.status == 1)
        #expect(result.output.hasSuffix("\n3 passed, 1 failed\n"))
    }

    @Test func aPassedCheckDoesNotHideThatNoTestRan() async throws {
        let result = try await run("tally check true; tally tests echo '0 passed, 0 failed'; report_tally")
        #expect(result.status == 1)
        #expect(result.errorOutput.hasPrefix("script: no test ran"))
        #expect(try await run("tally check true; report_tally").status == 0)
    }

    @Test func anUnknownPackageListEndsTheRun() async throws {
        let result = try await run("install_for_tests no 'a.py::test_a (needs tokn)'; echo continued")
        #expect(result.status == 1)
        #expect(result.output.isEmpty)
        #expect(result.errorOutput.contains("has no list TOKN_PACKAGES"))
    }

    @Test func anInterruptionEndsTheRunAfterTheCurrentStepHasCleanedUp() async throws {
        let result = try await run(
            """
            trap 'echo script cleaned up' EXIT
            interrupted() {
                # The shell defers the trap only once it has started the whole pipeline and waits for it.
                echo started
                until [[ -s $tally_log && $(cut -d " " -f 3 /proc/$$/stat) == S ]]; do sleep 0.01; done
                kill -INT $$; echo step cleaned up; return 2
            }
            tally first interrupted
            tally second true
            """)
        #expect(result.status == 130)
        #expect(result.output == "==> first\nstarted\nstep cleaned up\nscript cleaned up\n")
        #expect(result.errorOutput == "script: interrupted\n")
    }

    @Test func aMissingBuildIsReportedInOneLine() async throws {
        let result = try await run("require_build absent; echo continued")
        #expect(result.status == 1)
        #expect(result.output.isEmpty)
        #expect(result.errorOutput == "script: the tests are not built in .build/absent; omit --skip-build\n")
    }
}
