import Foundation
import Glibc
import Testing

// What is left when disks, a majority or all nodes are lost: nothing that was acknowledged goes unless an operator
// gives it up.

extension ClusterScenarios {
    @Suite struct LineageTests {
        private func empty(_ node: Int, of cluster: LocalCluster) throws {
            let folder = cluster.folder(ofNode: node)
            for name in try FileManager.default.contentsOfDirectory(atPath: folder.path)
            where name.contains("sqlite") || name.hasPrefix("raft.") {
                try FileManager.default.removeItem(at: folder.appending(path: name))
            }
        }

        private func hsmclusterd(_ arguments: String..., node: Int, of cluster: LocalCluster) async throws
            -> Outcome
        {
            try await Command.run(
                cluster.version.programs.appending(path: "hsmclusterd").path,
                arguments + ["--config", cluster.folder(ofNode: node).appending(path: "node.yaml").path])
        }

        private func votersAre(_ voters: [Int], in cluster: LocalCluster, at node: Int) async throws {
            struct NodeAnswer: Decodable {
                let id: Int
                let membership: String?
            }
            try await eventually("\(voters) vote") {
                let outcome = try await cluster.hsmcluster("nodes", "list", "--output", "json", at: node)
                let nodes = try cluster.decode([NodeAnswer].self, from: outcome)
                return nodes.filter { $0.membership == "voter" }.map(\.id).sorted() == voters ? true : nil
            }
        }

        /// Node 3 knows an older state, node 1 none, and node 2 alone has the key.
        @Test func aKeyOutlivesAnEmptiedDiskUnderAnOldNumber() async throws {
            try await withCluster { cluster in
                try await cluster.kill("node", "3")
                let key = try await cluster.generate(at: 1)
                try await cluster.kill("node", "1")
                try await cluster.kill("node", "2")
                try empty(1, of: cluster)
                for node in ["1", "3"] { try await cluster.start("node", node) }
                try await eventually("node 1 knows what it has lost") {
                    cluster.log(ofNode: 1).contains("this node has lost its state") ? true : nil
                }
                #expect(try await cluster.status(at: 3).leader == nil)
                try await cluster.start("node", "2")
                try await votersAre([1, 2, 3], in: cluster, at: 2)
                for node in 1...3 {
                    try await eventually("the key at node \(node)") {
                        try await cluster.key(key.label, at: node).isUsable ? true : nil
                    }
                }
            }
        }

        @Test func aBackupBeginsAClusterThatTheOtherNodesFollow() async throws {
            try await withCluster { cluster in
                let keys = try await cluster.masterKeys()
                let file = cluster.directory.appending(path: "cluster.backup").path
                // One node alone can still give it.
                for node in ["2", "3"] { try await cluster.kill("node", node) }
                #expect(try await cluster.hsmcluster("backup", file, at: 1).exitCode == 3)
                let made = try await cluster.hsmcluster("backup", file, "--allow-stale", at: 1)
                #expect(made.exitCode == 0, "\(made.everything)")
                let refused = try await hsmclusterd("restore", file, node: 2, of: cluster)
                #expect(refused.exitCode == 74 && refused.errorOutput.contains("contains a node's state"))
                for node in ["2", "3"] { try await cluster.start("node", node) }
                let newer = try await eventually("a key newer than the backup") {
                    try await cluster.generate(at: 1)
                }
                // This generates the storage key, which the backup does not know either.
                let stored = try await cluster.tool(
                    "--write-object", cluster.providerConfiguration.path, "--type", "data", "--private",
                    "--label", "wallet")
                #expect(stored.exitCode == 0, "\(stored.everything)")
                for node in ["1", "2", "3"] { try await cluster.kill("node", node) }
                for node in 1...3 { try empty(node, of: cluster) }
                let restored = try await hsmclusterd("restore", file, node: 2, of: cluster)
                #expect(restored.exitCode == 0, "\(restored.everything)")
                #expect(restored.everything.contains("taken without a quorum"))
                for node in ["1", "2", "3"] { try await cluster.start("node", node) }
                try await votersAre([1, 2, 3], in: cluster, at: 2)
                #expect(try await cluster.masterKeys(at: 3).map(\.label) == keys.map(\.label))
                try await cluster.endpointsInService(at: 3)
                for _ in 1...2 {
                    let recovered = try await cluster.hsmcluster("masterkey", "recover", "--yes", at: 3)
                    #expect(recovered.exitCode == 0, "\(recovered.everything)")
                }
                let all = try await cluster.masterKeys(at: 3)
                #expect(all.map(\.label) == keys.map(\.label) + [newer.label])
                #expect(all.last?.kcv == newer.kcv)
                let listed = try await cluster.tool("--list-objects", "--type", "secrkey").output
                #expect(listed.ranges(of: "Secret Key Object").count == all.count, "\(listed)")
                let taken = try await cluster.hsmcluster("endpoints", "take-over", "--all", "--yes", at: 3)
                #expect(taken.exitCode == 0, "\(taken.everything)")
                #expect(try await cluster.generate(at: 3).isUsable)
            }
        }

        @Test func aSurvivorGoesOnAloneAndThoseLeftBehindTakeNoPartUntilTheyRejoin() async throws {
            try await withCluster { cluster in
                let keys = try await cluster.masterKeys()
                for node in ["1", "2", "3"] { try await cluster.kill("node", node) }
                let recovered = try await hsmclusterd("recover", "--yes", node: 1, of: cluster)
                #expect(recovered.exitCode == 0, "\(recovered.everything)")
                try await cluster.start("node", "1")
                try await votersAre([1], in: cluster, at: 1)
                #expect(try await cluster.masterKeys(at: 1).map(\.label) == keys.map(\.label))
                // The two are a majority of the cluster that was given up.
                for node in ["2", "3"] { try await cluster.start("node", node) }
                for node in [2, 3] {
                    try await eventually("node \(node) is left behind") {
                        cluster.log(ofNode: node).contains("its state is obsolete") ? true : nil
                    }
                    try await cluster.kill("node", "\(node)")
                    #expect(try await hsmclusterd(node: node, of: cluster).exitCode == 78)
                    #expect(try await hsmclusterd("rejoin", node: node, of: cluster).exitCode == 0)
                    try await cluster.start("node", "\(node)")
                }
                try await votersAre([1, 2, 3], in: cluster, at: 1)
            }
        }
    }
}
