import Foundation

// Most of a small test is the start of its cluster. Tests that leave a cluster as they have found it, but for more
// keys, work on the same one, one after the other.

/// The cluster of such tests: three nodes, three endpoints, and at least one master key.
actor SharedCluster {
    static let current = SharedCluster()

    private var cluster: LocalCluster?

    /// The cluster, with all its nodes and endpoints at work; a new one when the last test has spoiled it.
    func get() async throws -> LocalCluster {
        if let cluster {
            do {
                try await cluster.allNodesLinked(within: .seconds(30))
                try await cluster.endpointsInService()
                return cluster
            } catch {
                await end()
            }
        }
        let new = try LocalCluster.new()
        do {
            try await Materials.shared.place(in: new)
            try await new.up()
        } catch {
            _ = try? await new.script("down", ["--wipe"])
            throw error
        }
        cluster = new
        return new
    }

    func end() async {
        guard let cluster else { return }
        self.cluster = nil
        _ = try? await cluster.script("down", ["--wipe"])
    }
}

/// Runs a test on the shared cluster. It must bring back what it takes away; keys may become more.
func withSharedCluster(_ body: (LocalCluster) async throws -> Void) async throws {
    let cluster = try await SharedCluster.current.get()
    do {
        try await body(cluster)
    } catch {
        cluster.printLogs()
        await SharedCluster.current.end()
        throw error
    }
}
