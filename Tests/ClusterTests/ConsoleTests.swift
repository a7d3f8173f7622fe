import Foundation
import Testing

// The web console in a real Chromium, before real nodes (Tests/console). Each scenario prints what it saw.

extension ClusterScenarios {
    @Suite(.serialized) struct ConsoleTests {
        /// The scenarios sign in with tokens of accounts; without accounts, there is nothing to sign in with.
        @Sendable private static func areThereAccounts() async throws -> Bool {
            let program = Place.programs.appending(path: "hsmcluster").path
            return try await Command.run(program, ["--help"]).output.contains("\n  access ")
        }

        @Test(
            .enabled("hsmcluster has no accounts yet", areThereAccounts),
            arguments: [
                "workflow", "losses", "connection", "approval", "ceremony", "people", "desk", "keys",
                "recovery", "helpdesk",
                "safety",
                "accessibility",
            ])
        func theConsoleServesAnOperator(scenario: String) async throws {
            try await withCluster(
                firstKey: false, prepare: { cluster in try cluster.writePassphrase() },
                { cluster in
                    let run = Place.repository.appending(path: "Tests/console/run").path
                    let outcome = try await Command.run(
                        run, [scenario, "--dir", cluster.directory.path, "--bin", Place.programs.path])
                    print(outcome.output)
                    #expect(outcome.exitCode == 0, "\(outcome.everything)")
                })
        }
    }
}
