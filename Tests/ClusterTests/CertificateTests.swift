import Foundation
import Testing

// Certificates come to their end while the cluster works for years. What is done about it is done to real nodes, with
// the commands of docs/operate/certificates.md.

extension ClusterScenarios {
    @Suite struct CertificateTests {
        private static let inUse = "loaded the renewed certificate"

        /// The commands below a heading of the page, one block after the other.
        private func commands(under heading: String) throws -> [String] {
            let page = Place.repository.appending(path: "docs/operate/certificates.md")
            let text = try String(contentsOf: page, encoding: .utf8)
            let section = text.components(separatedBy: "\n## ").first { $0.hasPrefix(heading + "\n") }
            return try #require(section).matches(of: /```sh\n([^`]*)```/).map {
                String($0.output.1).replacing("production", with: "local")
            }
        }

        /// A folder like the one of whoever keeps the authority.
        private struct Desk {
            let cluster: LocalCluster
            var folder: URL { cluster.directory.appending(path: "desk") }

            /// The certificates on the desk, and where they are used.
            var certificates: [(String, URL)] {
                let client = cluster.directory.appending(path: "client")
                return (1...cluster.nodes).map {
                    ("node-\($0).pem", cluster.folder(ofNode: $0).appending(path: "node.pem"))
                } + [
                    ("payments.pem", client.appending(path: "application.pem")),
                    ("admin.pem", client.appending(path: "admin.pem")),
                ]
            }
            var authority: URL { cluster.directory.appending(path: "ca/ca.pem") }

            init(_ cluster: LocalCluster) throws {
                self.cluster = cluster
                try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
                let secret = authority.deletingLastPathComponent().appending(path: "ca.key")
                for (name, place) in certificates + [("ca.pem", authority), ("ca.key", secret)] {
                    try FileManager.default.copyItem(at: place, to: folder.appending(path: name))
                }
            }

            func run(_ commands: String) async throws {
                let path = ProcessInfo.processInfo.environment["PATH"] ?? "/usr/bin:/bin"
                let outcome = try await Command.run(
                    "/bin/bash", ["-euc", "cd '\(folder.path)'; " + commands],
                    environment: ["PATH": "\(Place.programs.path):\(path)"])
                guard outcome.exitCode == 0 else { throw CommandError(description: outcome.everything) }
            }

            /// Copies a file over the one that is used.
            func bring(_ name: String, to place: URL) throws {
                try Data(contentsOf: folder.appending(path: name)).write(to: place)
            }

            /// Copies all certificates to their places, and waits until every node uses its own.
            func bringCertificates() async throws {
                try await following { for (name, place) in certificates { try bring(name, to: place) } }
            }

            /// Does something to the files, and waits until every node has taken it up.
            func following(_ change: () throws -> Void) async throws {
                let before = (1...cluster.nodes).map(renewals)
                try change()
                for node in 1...cluster.nodes {
                    try await eventually("node \(node) uses the new files") {
                        renewals(node) > before[node - 1] ? true : nil
                    }
                }
            }

            private func renewals(_ node: Int) -> Int {
                cluster.log(ofNode: node).ranges(of: CertificateTests.inUse).count
            }
        }

        @Test func renewedCertificatesAreTakenUpWithoutARestart() async throws {
            try await withCluster(firstKey: false) { cluster in
                let desk = try Desk(cluster)
                func served(by node: Int) async throws -> String {
                    let port = cluster.basePort + 100 + node
                    let outcome = try await Command.run(
                        "/bin/bash",
                        [
                            "-c",
                            "openssl s_client -connect 127.0.0.1:\(port) </dev/null | openssl x509 -noout -serial",
                        ])
                    return outcome.output
                }
                let old = try await served(by: 2)
                #expect(old.hasPrefix("serial="))
                try await desk.run(
                    "\(try commands(under: "Renew certificates").joined())\nhsmcluster certificates renew admin.pem"
                )
                try await desk.bringCertificates()
                let new = try await served(by: 2)
                #expect(new.hasPrefix("serial=") && new != old)
                // New links use the new certificates.
                try await cluster.kill("node", "2")
                try await cluster.start("node", "2")
                try await cluster.allNodesLinked()
                #expect(try await cluster.status().warnings.allSatisfy { !$0.contains("certificate") })
            }
        }

        @Test func theAuthorityIsChangedWhileApplicationsWork() async throws {
            try await withCluster(prepare: { try $0.addLatency() }) { cluster in
                try await cluster.replicas(of: "CMS MK 4099")
                let desk = try Desk(cluster)
                try await cluster.whileDeriving(threads: 2) {
                    let steps = try commands(under: "Rotate the CA")
                    #expect(steps.count == 2)
                    try await desk.run(steps[0])
                    try await desk.following { try desk.bring("both.pem", to: desk.authority) }
                    try await desk.run(steps[1] + "\nhsmcluster certificates renew --authority new admin.pem")
                    try await desk.bringCertificates()
                    try await desk.following { try desk.bring("new/ca.pem", to: desk.authority) }

                    // Every link is made anew, the applications' included.
                    for node in 1...3 {
                        try await cluster.kill("node", "\(node)")
                        try await cluster.start("node", "\(node)")
                        try await cluster.allNodesLinked()
                    }
                    #expect(try await cluster.generate().isUsable)
                }

                // The old authority counts for nothing any more.
                try await desk.run("hsmcluster certificates client stranger")
                let files = ["--cert", "stranger.pem", "--key", "stranger.key"].map {
                    $0.hasPrefix("--") ? $0 : desk.folder.appending(path: $0).path
                }
                let refused = try await cluster.hsmcluster("status", files[0], files[1], files[2], files[3])
                #expect(refused.exitCode == 77, "\(refused.everything)")
            }
        }

        /// Nodes that trust no certificate; `up` could not even ask them for their status.
        private func withClosedCluster(_ body: (LocalCluster) async throws -> Void) async throws {
            let cluster = try LocalCluster.new()
            var failure: (any Error)?
            do {
                try await Materials.shared.place(in: cluster)
                try await cluster.up("--no-start")
                try cluster.editConfigurations { $0.replacing("access: { bootstrap: [admin] }\n", with: "") }
                for node in 1...cluster.nodes { try await cluster.start("node", "\(node)") }
                try await body(cluster)
            } catch {
                failure = error
                cluster.printLogs()
            }
            try await cluster.script("down", ["--wipe"])
            if let failure { throw failure }
        }

        @Test func theFirstAdministratorNeedsNoClientConfiguration() async throws {
            try await withClosedCluster { cluster in
                let token = cluster.directory.appending(path: "anna.token").path
                // On the leader's machine, which has the configuration of a node and nothing else.
                func run(_ arguments: String..., on node: Int) async throws -> Outcome {
                    try await Command.run(
                        Place.programs.appending(path: "hsmcluster").path, arguments,
                        environment: [
                            "HSMCLUSTER_CONFIG": cluster.folder(ofNode: node).appending(path: "node.yaml")
                                .path
                        ])
                }
                let leader = try await eventually("an enrolment token") {
                    (1...3).first {
                        FileManager.default.fileExists(
                            atPath: cluster.folder(ofNode: $0).appending(path: "enrolment-token").path)
                    }
                }
                let file = cluster.folder(ofNode: leader).appending(path: "enrolment-token").path
                let enrolled = try await run(
                    "access", "enrol", "anna", "--enrolment-file", file, "--to", token, on: leader)
                #expect(enrolled.exitCode == 0, "\(enrolled.everything)")
                for node in 1...3 {
                    let status = try await run("status", "--token-file", token, on: node)
                    #expect(status.exitCode == 0, "\(status.everything)")
                }
            }
        }
    }
}
