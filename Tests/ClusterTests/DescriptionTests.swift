import Foundation
import Testing

// The API's description against a real node: schemathesis (PyPI) asks for every resource, at the bounds of what is
// allowed and beyond, with names that it has read from earlier answers.

extension ClusterScenarios {
    @Suite struct DescriptionTests {
        @Test func everyAnswerIsAsTheDescriptionSays() async throws {
            // Three endpoints, since it drains and removes some. The only node cannot be removed.
            try await withCluster(nodes: 1) { cluster in
                let outcome = try await Command.run(
                    Place.repository.appending(path: "Tests/Support/schemathesis").path,
                    ["--dir", cluster.directory.path, "--fixed"])
                #expect(outcome.exitCode == 0, "\(outcome.everything)")
                #expect(outcome.output.contains("No issues found"), "\(outcome.everything)")
                // Whatever it did, the node goes on.
                #expect(try await cluster.status().quorum)
            }
        }

        @Test func aGeneratedClientDoesWhatFrontEndsDo() async throws {
            try await withCluster { cluster in try await use(cluster, "tasks") }
        }

        @Test func everyExampleRunsAsItStandsThere() async throws {
            try await withCluster { cluster in
                let key = try await cluster.tool(
                    "--keypairgen", "--key-type", "EC:prime256v1", "--label", "contract", "--id", "61")
                #expect(key.exitCode == 0, "\(key.everything)")
                try await use(cluster, "examples")
            }
        }

        private func use(_ cluster: LocalCluster, _ what: String) async throws {
            let run = Place.repository.appending(path: "Tests/api/run").path
            let outcome = try await Command.run(
                run, ["--dir", cluster.directory.path, what])
            #expect(outcome.exitCode == 0, "\(outcome.everything)")
        }

        @Test func theClientOnTheAPIPageGoesOnWhenANodeIsLost() async throws {
            let page = try String(
                contentsOf: Place.repository.appending(path: "docs/API.md"), encoding: .utf8)
            let begin = try #require(page.range(of: "```python\n"))
            let end = try #require(page.range(of: "```", range: begin.upperBound..<page.endIndex))
            var program = String(page[begin.upperBound..<end.lowerBound])
            try await withCluster { cluster in
                for node in 1...3 {
                    program.replace("10.0.0.\(node):7200", with: "127.0.0.1:\(cluster.basePort + 100 + node)")
                }
                let folder = cluster.directory
                program.replace("\"ca.pem\"", with: "\"\(folder.path)/ca/ca.pem\"")
                program.replace("\"client.", with: "\"\(folder.path)/client/admin.")
                try await cluster.kill("node", "1")
                let outcome = try await Command.run(
                    "/usr/bin/env", ["python3", "-c", program])
                #expect(outcome.exitCode == 0, "\(outcome.everything)")
                #expect(outcome.output.hasPrefix("CMS MK 4100 "), "\(outcome.everything)")
            }
        }
    }
}
