import Foundation
import Testing

// Nodes of a release are replaced one after the other by nodes of this version, while keys are made and cards are
// registered. Tests/release builds the release and says where it is.

extension LocalCluster.Version {
    /// The release whose sources are in HSMCLUSTER_RELEASE, and whose programs are in HSMCLUSTER_RELEASE_BIN.
    static let release: Self? = {
        let environment = ProcessInfo.processInfo.environment
        guard let sources = environment["HSMCLUSTER_RELEASE"],
            let programs = environment["HSMCLUSTER_RELEASE_BIN"]
        else { return nil }
        return Self(
            scripts: URL(filePath: sources).appending(path: "cluster/local"),
            programs: URL(filePath: programs))
    }()
}

extension ClusterScenarios {
    @Suite(.enabled(if: LocalCluster.Version.release != nil, "Tests/release runs it"))
    struct UpgradeTests {
        @Test func nodesAreUpgradedOneByOneAndNothingIsLostOrRefused() async throws {
            let release = try #require(LocalCluster.Version.release)
            try await withCluster(version: release) { old in
                var new = old
                new.version = .today
                _ = try await new.credentials(
                    "types", "define", "staff", "--family", "minidriver", as: Ignored.self)
                var labels = try await old.masterKeys().map(\.label)
                for node in 1...3 {
                    try await old.kill("node", "\(node)")
                    try await new.start("node", "\(node)")
                    try await old.allNodesLinked()
                    // A leader of either version, asked through nodes and by command lines of both.
                    for (leader, cluster) in [(1, old), (2, new), (3, old)] {
                        _ = try await new.hsmcluster("nodes", "transfer-leadership", "\(leader)")
                        let asked = leader % 3 + 1
                        labels.append(try await cluster.generate(at: asked).label)
                        let card = try await cluster.hsmcluster(
                            "credentials", "register", "staff", "0\(node)0\(leader)", at: asked)
                        #expect(card.exitCode == 0, "\(card.everything)")
                    }
                    for node in 1...3 {
                        try await eventually("node \(node) has every key") {
                            try await new.masterKeys(at: node).map(\.label) == labels ? true : nil
                        }
                    }
                }
                for label in labels { try await new.replicas(of: label) }
                let cards = try await new.credentials("list", as: CredentialListAnswer.self)
                #expect(cards.inUse == 9)
                // Applications that have the provider of before go on, too.
                let random = try await Command.run(
                    release.programs.appending(path: "hsmcluster").path,
                    ["random", "--bytes", "16", "--pin-file", old.applicationPINFile.path],
                    environment: try old.providerEnvironment())
                #expect(random.exitCode == 0 && random.output.count == 33, "\(random.everything)")
            }
        }

        private struct Ignored: Decodable, Sendable {}
    }
}
