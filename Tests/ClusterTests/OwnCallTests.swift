import Foundation
import Testing

// What a node asks its own token hosts for: the router passes over one that is frozen or gone.

extension ClusterScenarios {
    @Suite struct OwnCallTests {
        @Test func aCardsKeyIsDerivedWhileAnEndpointIsFrozenOrGone() async throws {
            try await withCluster(nodes: 1, endpoints: ["hsm-a", "hsm-b"]) { cluster in
                let key = try await cluster.replicas(of: "CMS MK 4099")
                func derive() async throws -> DiversifiedAnswer {
                    try await cluster.diversified(key.label, "an10922", "04782E21801D80")
                }
                func recovered() async throws {
                    try await cluster.checked()
                    try await cluster.endpointsInService()
                }
                let wanted = try await derive()
                for name in cluster.endpoints {
                    try await cluster.pause("endpoint", name)
                    for _ in 0..<3 { #expect(try await derive().key == wanted.key) }
                    try await cluster.resume("endpoint", name)
                    try await recovered()
                }
                for name in cluster.endpoints {
                    try await cluster.kill("endpoint", name)
                    for _ in 0..<3 { #expect(try await derive().key == wanted.key) }
                    try await cluster.start("endpoint", name)
                    try await recovered()
                }
                // Afterwards a key that nobody has says so, and names who was asked.
                let unknown = try await cluster.hsmcluster(
                    "diversify", "--master", "CMS MK 1", "--method", "an10922", "--input", "04")
                #expect(unknown.exitCode != 0)
            }
        }
    }
}
