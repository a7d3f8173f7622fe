import Foundation
import Testing

// Applications of a machine without token hosts: their provider knows a list of nodes and nothing else. Real
// nodes, which are killed under load.

extension ClusterScenarios {
    @Suite struct RemoteApplicationTests {
        @Test func theCommandLineWorksFromAMachineWithoutTokenHosts() async throws {
            try await withSharedCluster { cluster in
                try await cluster.replicas(of: "CMS MK 4099")
                let remote = cluster.remoteConfiguration
                let random = try await cluster.use(["random", "--bytes", "16"], remote)
                #expect(random.exitCode == 0 && random.output.count == 33, "\(random.everything)")
                let data = String(repeating: "00112233445566778899aabbccddeeff", count: 2)
                let derive = ["derive", "--key", "CMS MK 4099", "--data", data, "--length", "32"]
                let derived = try await cluster.use(derive + ["--show-value"], remote)
                let expected = try await cluster.expectedDerivation(from: "CMS MK 4099", data: data)
                #expect(derived.output.hasPrefix(expected), "\(derived.everything)")

                // A pair is made through the cluster, signs, and verifies, also while node 1 is away.
                let made = try await cluster.tool(
                    "--keypairgen", "--key-type", "rsa:2048", "--label", "remote", configuration: remote)
                #expect(made.exitCode == 0, "\(made.everything)")
                try await cluster.kill("node", "1")
                let file = cluster.directory.appending(path: "text").path
                try Data("from afar".utf8).write(to: URL(filePath: file))
                let key = ["--key", "remote", "--mechanism", "SHA256-RSA-PKCS", "--input", file]
                let sign = try await cluster.use(["sign"] + key + ["--signature", "\(file).sig"], remote)
                #expect(sign.exitCode == 0, "\(sign.everything)")
                let verify = try await cluster.use(["verify"] + key + ["--signature", "\(file).sig"], remote)
                #expect(verify.exitCode == 0, "\(verify.everything)")

                // So do applications of node 1's own machine, whose token hosts are gone with it.
                let beside = try await cluster.use(["random", "--bytes", "16"])
                #expect(beside.exitCode == 0 && beside.output.count == 33, "\(beside.everything)")

                try await cluster.start("node", "1")

                // A wrong password is refused there, too.
                let pin = cluster.directory.appending(path: "wrong.pin")
                try Data("app:wrong\n".utf8).write(to: pin)
                let wrong = try await Command.run(
                    Place.programs.appending(path: "hsmcluster").path,
                    ["sign"] + key + [
                        "--signature", "\(file).no", "--pin-file", pin.path, "--token-label",
                        Place.tokenLabel,
                    ],
                    environment: try cluster.providerEnvironment(remote))
                #expect(wrong.exitCode != 0, "\(wrong.everything)")
            }
        }

        @Test func nodesAreKilledUnderLoadAndNoOperationFails() async throws {
            try await withCluster(prepare: { try $0.addLatency() }) { cluster in
                try await cluster.replicas(of: "CMS MK 4099")
                func servingNode(among nodes: [Int]) async throws -> Int {
                    try await eventually("the application is seen on a node") { () -> Int? in
                        for node in nodes {
                            let run = cluster.folder(ofNode: node).appending(path: "run").path
                            let sessions = try await cluster.use(["sessions", "--run-directory", run])
                            if sessions.output.contains("client application, process ") { return node }
                        }
                        return nil
                    }
                }
                try await cluster.whileDeriving(threads: 4) {
                    // A slow login also reaches nodes that the application does not use, and would not return to.
                    let node = try await cluster.busiestNode()
                    try await cluster.kill("node", "\(node)")
                    try await cluster.awaitOperations(20)
                    #expect(try await servingNode(among: [1, 2, 3]) != node)
                    // The application returns to this node, so the next faults hit it as well.
                    try await cluster.start("node", "\(node)")
                    try await cluster.allNodesLinked()
                    _ = try await servingNode(among: [node])
                    try await cluster.awaitOperations(20)
                    // Both faults outlast the heartbeats of the application's links.
                    try await cluster.pause("node", "\(node)")
                    try await Task.sleep(for: .seconds(3))
                    try await cluster.resume("node", "\(node)")
                    try await cluster.kill("node", "\(node)", "--process-only")
                    try await Task.sleep(for: .seconds(3))
                }
            }
        }
    }
}

extension LocalCluster {
    /// The node that has received the most requests of the remote application.
    fileprivate func busiestNode() async throws -> Int {
        struct Application: Decodable {
            var requests: Int
            var remote: String?
        }
        struct Host: Decodable { var applications: [Application] }
        var busiest = (requests: 0, node: 1)
        for node in 1...3 {
            let run = folder(ofNode: node).appending(path: "run").path
            let sessions = try await use(["sessions", "--run-directory", run, "--output", "json"])
            let requests = try JSONDecoder().decode([Host].self, from: Data(sessions.output.utf8))
                .flatMap(\.applications).filter { $0.remote?.hasPrefix("client application") == true }.reduce(
                    0
                ) { $0 + $1.requests }
            if requests > busiest.requests { busiest = (requests, node) }
        }
        #expect(busiest.requests > 0)
        return busiest.node
    }
}
