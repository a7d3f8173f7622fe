import Foundation
import Glibc
import Testing

// What takes longest when a cluster starts for the first time is making the tokens' transport keys (RSA with 3,072
// bits) and the certificates. The clusters of one test run get copies of the same ones.

/// Tokens with their transport keys, certificates and passwords for the clusters of this run.
struct Materials {
    static let shared = Materials()
    private static let nodes = 4
    /// A folder that the processes of one run share. The runner removes it.
    private static let cache = ProcessInfo.processInfo.environment["HSMCLUSTER_TEST_CACHE"]

    private let folder =
        Self.cache.map { URL(filePath: $0) } ?? Place.clusters.appending(path: "hc-cache-\(UUID())")

    /// Puts copies where a new cluster expects its own; a cluster that needs others makes them itself.
    func place(in cluster: LocalCluster) async throws {
        guard cluster.nodes <= Self.nodes, Set(cluster.endpoints).isSubset(of: LocalCluster.usualEndpoints)
        else { return }
        try copy(from: try await originals(), to: cluster)
    }

    /// To be called when no cluster needs any more copies.
    func remove() {
        if Self.cache == nil { try? FileManager.default.removeItem(at: folder) }
    }

    /// The first process creates the files, while the others wait.
    private func originals() async throws -> LocalCluster {
        let files = FileManager.default
        try files.createDirectory(at: folder, withIntermediateDirectories: true)
        let lock = open(folder.appending(path: "materials.lock").path, O_CREAT | O_RDWR | O_CLOEXEC, 0o600)
        guard lock >= 0 else { throw CommandError(description: "cannot create a lock in \(folder.path)") }
        defer { close(lock) }
        while flock(lock, LOCK_EX | LOCK_NB) != 0 { try await Task.sleep(for: .milliseconds(100)) }
        let stored = LocalCluster(
            directory: folder.appending(path: "materials"), basePort: 0, nodes: Self.nodes,
            endpoints: LocalCluster.usualEndpoints)
        // The settings are written last.
        if !files.fileExists(atPath: stored.directory.appending(path: "settings").path) {
            try? files.removeItem(at: stored.directory)
            let made = try await Self.make()
            defer { try? files.removeItem(at: made.directory) }
            try copy(from: made, to: stored)
        }
        return stored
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
        Materials.shared.remove()
    }
}
