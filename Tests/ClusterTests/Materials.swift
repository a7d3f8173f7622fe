import Foundation
import Testing

// What takes longest when a cluster starts for the first time is making the tokens' transport keys (RSA with 3,072
// bits) and the certificates. The clusters of one test process get copies of the same ones.

/// Tokens with their transport keys, certificates and passwords for the clusters of this process.
actor Materials {
    static let shared = Materials()
    private static let nodes = 4

    private var making: Task<LocalCluster, any Error>?

    /// Puts copies where a new cluster expects its own; a cluster that needs others makes them itself.
    func place(in cluster: LocalCluster) async throws {
        guard cluster.nodes <= Self.nodes, Set(cluster.endpoints).isSubset(of: LocalCluster.usualEndpoints)
        else { return }
        let making = self.making ?? Task { try await Self.make() }
        self.making = making
        do {
            try copy(from: try await making.value, to: cluster)
        } catch {
            self.making = nil
            throw error
        }
    }

    /// To be called when no cluster needs any more copies.
    func remove() async {
        guard let making else { return }
        self.making = nil
        _ = try? await (try? making.value)?.script("down", ["--wipe"])
    }

    private static func make() async throws -> LocalCluster {
        let cluster = try LocalCluster.new(nodes: nodes)
        do {
            try await cluster.up("--no-key")
            // An endpoint is enrolled with its transport key, and has a serial number from then on.
            try await eventually("the endpoints are enrolled") {
                let outcome = try await cluster.hsmcluster("endpoints", "list", "--output", "json")
                return outcome.output.ranges(of: "\"serialNumber\"").count == cluster.endpoints.count
                    ? true : nil
            }
            try await cluster.script("down", [])
            // Otherwise the copies would be read-only for every other cluster.
            for endpoint in cluster.endpoints { try await cluster.token(endpoint, "disown") }
            return cluster
        } catch {
            _ = try? await cluster.script("down", ["--wipe"])
            throw error
        }
    }

    private func copy(from source: LocalCluster, to cluster: LocalCluster) throws {
        let files = FileManager.default
        let paths =
            ["ca", "secrets"]
            + ["admin", "application"].flatMap { ["client/\($0).pem", "client/\($0).key"] }
            + (1...cluster.nodes).flatMap { ["node-\($0)/node.pem", "node-\($0)/node.key"] }
            + cluster.endpoints
        for path in paths {
            let target = cluster.directory.appending(path: path)
            try files.createDirectory(
                at: target.deletingLastPathComponent(), withIntermediateDirectories: true,
                attributes: [.posixPermissions: 0o700])
            try files.copyItem(at: source.directory.appending(path: path), to: target)
        }
        for endpoint in cluster.endpoints {
            let file = cluster.directory.appending(path: "\(endpoint)/softhsm2.conf")
            let text = try String(contentsOf: file, encoding: .utf8)
            try Data(text.replacing(source.directory.path, with: cluster.directory.path).utf8).write(to: file)
        }
        try cluster.writeSettings()
    }
}

/// Ends with a suite what its tests have shared.
struct SharedThings: SuiteTrait, TestScoping {
    func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
        do {
            try await function()
        } catch {
            await end()
            throw error
        }
        await end()
    }

    private func end() async {
        await SharedCluster.current.end()
        await Materials.shared.remove()
    }
}
