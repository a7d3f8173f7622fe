import Foundation
import Glibc
import Testing

// Nodes that leave in order, come back without their databases, or were removed while they were away.

extension ClusterScenarios {
    @Suite struct HandoverTests {
        private struct NodeAnswer: Decodable {
            let id: Int
            let membership: String?
        }

        private func membership(_ cluster: LocalCluster, of node: Int, at asked: Int) async throws -> String?
        {
            let outcome = try await cluster.hsmcluster("nodes", "list", "--output", "json", at: asked)
            return try cluster.decode([NodeAnswer].self, from: outcome).first { $0.id == node }?.membership
        }

        @Test func aLeaderThatIsToldToStopHandsOverFirst() async throws {
            try await withCluster { cluster in
                for _ in 0..<3 {
                    let old = try await cluster.newLeader()
                    let other = old % 3 + 1
                    try cluster.signal(SIGTERM, toNode: old)
                    // Whoever is asked now, the write is taken.
                    let outcome = try await cluster.requestKey(at: other)
                    #expect(outcome.exitCode == 0, "\(outcome.everything)")
                    try await eventually("node \(old) has stopped") {
                        cluster.log(ofNode: old).contains("node stopped") ? true : nil
                    }
                    let log = cluster.log(ofNode: old)
                    let roles = log.split(separator: "\n").filter { $0.contains("role is now") }
                    #expect(roles.last?.contains("role is now follower") == true, "\(roles.suffix(3))")
                    try FileManager.default.removeItem(at: cluster.folder(ofNode: old).appending(path: "log"))
                    try await cluster.start("node", "\(old)")
                    try await cluster.allNodesLinked()
                }
            }
        }

        @Test func aRepeatedRequestHandsLeadershipOverOnce() async throws {
            try await withSharedCluster { cluster in
                let old = try await cluster.newLeader()
                let request = UUID().uuidString.lowercased()
                for node in [1, 2, 3, 1] {
                    let moved = try await cluster.hsmcluster(
                        "nodes", "transfer-leadership", "--request-id", request, at: node)
                    #expect(moved.exitCode == 0, "\(moved.everything)")
                }
                let new = try await cluster.newLeader(otherThan: old)
                let again = try await cluster.hsmcluster(
                    "nodes", "transfer-leadership", "--request-id", request, at: old)
                #expect(again.exitCode == 0, "\(again.everything)")
                #expect(try await cluster.status().leader == new)
            }
        }

        @Test func aNodeThatLostItsDatabasesRejoins() async throws {
            try await withCluster { cluster in
                let leader = try await cluster.newLeader()
                let victim = leader % 3 + 1
                try await cluster.kill("node", "\(victim)")
                let folder = cluster.folder(ofNode: victim)
                for name in try FileManager.default.contentsOfDirectory(atPath: folder.path)
                where name.contains(".sqlite") {
                    try FileManager.default.removeItem(at: folder.appending(path: name))
                }
                try await cluster.start("node", "\(victim)")
                try await eventually("node \(victim) votes again") {
                    let seen = try await membership(cluster, of: victim, at: leader)
                    let own = try await membership(cluster, of: victim, at: victim)
                    return seen == "voter" && own == "voter" ? true : nil
                }
                try await cluster.allNodesLinked()
                // Its vote counts: without one of the others there is a majority.
                try await cluster.kill("node", "\(6 - leader - victim)")
                #expect(try await cluster.generate(at: victim).isUsable)
                #expect(try await cluster.masterKeys(at: victim).map(\.label).contains("CMS MK 4099"))
            }
        }

        @Test func aNodeThatWasRemovedWhileItWasAwayIsTold() async throws {
            func prepare(_ cluster: LocalCluster) throws {
                for node in 1...4 {
                    let file = cluster.folder(ofNode: node).appending(path: "node.yaml")
                    var lines = try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map(
                        String.init)
                    if node == 4 {
                        lines.append("join: true")
                    } else {
                        lines.removeAll { $0.contains("{ id: 4,") }
                    }
                    try Data((lines.joined(separator: "\n") + "\n").utf8).write(to: file)
                }
            }
            try await withCluster(nodes: 4, prepare: prepare) { cluster in
                let added = try await cluster.hsmcluster(
                    "nodes", "add", "4", "--address", "127.0.0.1:\(cluster.basePort + 4)", "--api",
                    "https://127.0.0.1:\(cluster.basePort + 104)")
                #expect(added.exitCode == 0, "\(added.everything)")
                try await eventually("node 4 votes") {
                    try await cluster.hsmcluster("nodes", "promote", "4").exitCode == 0 ? true : nil
                }
                try await cluster.kill("node", "4")
                try await eventually("node 4 is removed") {
                    try await cluster.hsmcluster("nodes", "remove", "4").exitCode == 0 ? true : nil
                }
                // A restart must not make the others forget it.
                try await cluster.kill("node", "1")
                try await cluster.start("node", "1")
                try await cluster.start("node", "4")
                try await eventually("node 4 knows that it was removed") {
                    try await membership(cluster, of: 4, at: 4) == "removed" ? true : nil
                }
                let status = try await cluster.hsmcluster("status", at: 4)
                #expect(status.output.contains("was removed from the cluster"), "\(status.everything)")
            }
        }
    }
}

extension LocalCluster {
    /// Sends a signal to a node's process.
    func signal(_ number: Int32, toNode node: Int) throws {
        let file = folder(ofNode: node).appending(path: "node.yaml").path
        for name in try FileManager.default.contentsOfDirectory(atPath: "/proc") {
            guard let process = pid_t(name),
                let arguments = try? Data(contentsOf: URL(filePath: "/proc/\(process)/cmdline"))
            else { continue }
            let words = arguments.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
            guard words.first?.hasSuffix("hsmclusterd") == true, words.contains(file) else { continue }
            Glibc.kill(process, number)
            return
        }
        throw CommandError(description: "node \(node) does not run")
    }
}
