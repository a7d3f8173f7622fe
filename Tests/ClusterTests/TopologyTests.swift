import ClusterModel
import Foundation
import ManagementModel
import Testing

// Key management in each topology of cluster/local/up.

extension ClusterScenarios {
    @Suite struct TopologyTests {
        @Test func sharedALeaderCutOffFromItsHSMsUsesOtherNodes() async throws {
            try await withTopology("shared") { cluster in
                try await cluster.kill("node", "3")
                let file = cluster.folder(ofNode: 3).appending(path: "node.yaml")
                let text = try String(contentsOf: file, encoding: .utf8).replacing(
                    "token=hsm-", with: "token=absent-")
                try Data(text.utf8).write(to: file)
                try await cluster.start("node", "3")
                try await lead(3, in: cluster)
                try await cluster.replicas(of: cluster.generate(at: 3).label)
                #expect(try await readiness(of: 3, in: cluster) == "200")
                #expect(try await cluster.hsmcluster("doctor").output.contains("hsm-a on node 3: token"))
                try await cluster.kill("node", "1")
                try await cluster.kill("node", "2")
                try await eventually("node 3 not ready") {
                    try await readiness(of: 3, in: cluster) == "503" ? true : nil
                }
            }
        }

        @Test func attachedHSMsReceiveEveryKey() async throws {
            try await withTopology("attached") { cluster in
                try await cluster.replicas(of: "CMS MK 4099")
                let status = try cluster.decode(
                    ClusterStatus.self, from: await cluster.hsmcluster("status", "--output", "json"))
                #expect(status.endpoints.map { $0.nodes?.map(\.rawValue) } == [[1], [2], [3]])
                let check = try await cluster.hsmcluster("endpoints", "check", "hsm-b")
                #expect(check.exitCode == 0 && check.output.contains("through node 2"), "\(check.everything)")
                try await cluster.kill("node", "2")
                try await cluster.endpointsInService(["hsm-a", "hsm-c"])
                let key = try await cluster.generate()
                try await cluster.start("node", "2")
                try await cluster.replicas(of: key.label)
                #expect(try await cluster.keys(on: "hsm-b").map(\.label) == ["CMS MK 4099", key.label])
            }
        }

        @Test func twoSitesNeedBothUnlessOneIsDeclaredDown() async throws {
            try await withTopology("two-sites", endpoints: ["hsm-a", "hsm-b", "hsm-c", "hsm-d"]) { cluster in
                // The XOR is the key of FIPS 197, appendix C.1.
                let components = try [
                    cluster.component("101112131415161718191a1b1c1d1e1f", "EDA330"),
                    cluster.component("10101010101010101010101010101010", "1E9F9E"),
                ]
                let imported = try await cluster.imported("aes128", components, at: 2)
                #expect(imported.kcv == "C6A13B")
                try await cluster.replicas(of: imported.label)
                try await cluster.kill("node", "2")
                try await cluster.endpointsInService(["hsm-a", "hsm-b"])
                let refused = try await cluster.requestKey()
                #expect(
                    refused.exitCode == 3 && refused.everything.contains("sites down west"),
                    "\(refused.everything)")
                let misspelt = try await cluster.hsmcluster(
                    "endpoints", "add", "hsm-e", "--module", "/usr/lib/softhsm/libsofthsm2.so", "--token",
                    "pkcs11:token=hsm-e",
                    "--pin-file", cluster.pinFile("hsm-a").path, "--nodes", "1", "--site", "eats")
                #expect(misspelt.everything.contains("all in site east"), "\(misspelt.everything)")
                #expect(try await cluster.hsmcluster("sites", "down", "north").exitCode == 2)
                #expect(try await cluster.hsmcluster("sites", "down", "west").exitCode == 0)
                let key = try await cluster.generate()
                #expect(key.verified == ["hsm-a", "hsm-b"])
                try await cluster.start("node", "2")
                try await cluster.replicas(of: key.label)
                let west = try await cluster.keys(on: "hsm-c") + cluster.keys(on: "hsm-d")
                #expect(
                    west.filter(\.extractable).map(\.label).sorted() == [
                        "CMS MK 4099", imported.label, key.label,
                    ])
                #expect(try await cluster.hsmcluster("sites", "up", "west").exitCode == 0)
                let audit = try await cluster.hsmcluster("audit", "list").output
                #expect(audit.contains("site.down") && audit.contains("site.up"))
            }
        }

        private func withTopology(
            _ name: String, endpoints: [String] = LocalCluster.usualEndpoints,
            _ body: (LocalCluster) async throws -> Void
        ) async throws {
            var cluster = try LocalCluster.new(endpoints: endpoints)
            cluster.topology = name
            do {
                try await Materials.shared.place(in: cluster)
                try await cluster.up("--topology", name)
                try await body(cluster)
            } catch {
                cluster.printLogs()
                Issue.record(error)
            }
            try await cluster.script("down", ["--wipe"])
        }

        private func lead(_ node: Int, in cluster: LocalCluster) async throws {
            try await eventually("node \(node) leads") {
                try await cluster.hsmcluster("nodes", "transfer-leadership", "\(node)").exitCode == 0
                    ? true : nil
            }
        }

        private func readiness(of node: Int, in cluster: LocalCluster) async throws -> String {
            let url = "https://127.0.0.1:\(cluster.basePort + 100 + node)/healthz/ready"
            let authority = cluster.directory.appending(path: "ca/ca.pem").path
            return try await Command.run(
                "curl", ["-s", "-o", "/dev/null", "-w", "%{http_code}", "--cacert", authority, url]
            ).output
        }
    }
}
