import Foundation
import Testing

// Front ends behind the real HAProxy, with the configuration that the project ships.

extension ClusterScenarios {
    @Suite struct LoadBalancerTests {
        @Test func noRequestThatMayBeRepeatedFailsWhileNodesDie() async throws {
            try await withCluster(endpoints: ["hsm-a", "hsm-b"], prepare: { try $0.addLatency() }) {
                cluster in
                try await cluster.replicas(of: "CMS MK 4099")
                let outcome = try await Command.run(
                    Place.repository.appending(path: "benchmarks/front-ends").path,
                    [
                        "--dir", cluster.directory.path, "--clients", "16", "--seconds", "40", "--every", "8",
                        "--port", "\(cluster.basePort + 151)",
                    ])
                #expect(outcome.exitCode == 0, "\(outcome.everything)")
                #expect(outcome.output.contains("failed 0,"), "\(outcome.everything)")
            }
        }
    }
}
