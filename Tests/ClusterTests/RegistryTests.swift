import Foundation
import Testing

// Endpoints that are added, drained, removed and enabled while real nodes work.

extension ClusterScenarios {
    @Suite struct RegistryTests {
        private struct CheckAnswer: Decodable {
            struct Step: Decodable {
                let name: String
                let outcome: String
                let detail: String
                let whatToDo: String?
            }
            struct Key: Decodable {
                let label: String
                let outcome: String
            }
            let node: Int
            let passed: Bool
            let steps: [Step]?
            let masterKeys: [Key]?
        }

        /// The nodes' files name no endpoint but these.
        private func keepOnly(_ names: [String], _ cluster: LocalCluster) throws {
            try cluster.editConfigurations { text in
                var isKept = true
                let lines = text.split(separator: "\n").filter { line in
                    if let start = line.firstRange(of: "- name: ") {
                        isKept = names.contains(String(line[start.upperBound...]))
                    } else if !line.hasPrefix("    ") {
                        isKept = true
                    }
                    return isKept
                }
                return lines.joined(separator: "\n") + "\n"
            }
        }

        private func add(
            _ name: String, _ cluster: LocalCluster, module: String = "/usr/lib/softhsm/libsofthsm2.so",
            requestID: String = UUID().uuidString.lowercased()
        ) async throws -> Outcome {
            let configuration = cluster.directory.appending(path: "\(name)/softhsm2.conf").path
            return try await cluster.hsmcluster(
                "endpoints", "add", name, "--module", module, "--token", "pkcs11:token=\(name)",
                "--pin-file", cluster.pinFile(name).path, "--environment", "SOFTHSM2_CONF=\(configuration)",
                "--request-id", requestID, "--output", "json")
        }

        private func done(_ cluster: LocalCluster, _ arguments: String...) async throws {
            let outcome = try await Command.run(
                Place.programs.appending(path: "hsmcluster").path, arguments,
                environment: [
                    "HSMCLUSTER_CONFIG": cluster.directory.appending(path: "client/client.yaml").path
                ])
            #expect(outcome.exitCode == 0, "\(outcome.everything)")
        }

        /// What pkcs11-tool sees on a token.
        private func labels(on endpoint: String, _ cluster: LocalCluster) async throws -> [String] {
            let outcome = try await Command.run(
                "pkcs11-tool",
                [
                    "--module", "/usr/lib/softhsm/libsofthsm2.so", "--token-label", endpoint, "--login",
                    "--pin", "env:TOKEN_PIN", "--list-objects", "--type", "secrkey",
                ], environment: try cluster.tokenEnvironment(endpoint))
            #expect(outcome.exitCode == 0, "\(outcome.everything)")
            return outcome.output.split(separator: "\n").compactMap { line in
                line.firstRange(of: "label:").map { start in
                    line[start.upperBound...].trimmingCharacters(in: .whitespaces)
                }
            }.sorted()
        }

        private func check(
            _ name: String, _ cluster: LocalCluster, exitCode: Int32 = 0
        ) async throws -> [CheckAnswer] {
            let outcome = try await cluster.hsmcluster("endpoints", "check", name, "--output", "json")
            #expect(outcome.exitCode == exitCode, "\(outcome.everything)")
            return try cluster.decode([CheckAnswer].self, from: outcome)
        }

        @Test func anEndpointIsAddedDrainedLostEnabledAndRemovedWithoutARestart() async throws {
            try await withCluster(firstKey: false, prepare: { try keepOnly(["hsm-a", "hsm-b"], $0) }) {
                cluster in
                try await done(cluster, "keystore", "add", "HSM Keystore")
                try await cluster.endpointsInService(["hsm-a", "hsm-b"])
                for _ in 0..<5 { try await cluster.generate() }
                let made = (4_099...4_103).map { "CMS MK \($0)" }

                let id = UUID().uuidString.lowercased()
                for _ in 0..<2 {
                    let added = try await add("hsm-c", cluster, requestID: id)
                    #expect(added.exitCode == 0, "\(added.everything)")
                }
                let again = try await add("hsm-c", cluster)
                #expect(again.exitCode == 2 && again.everything.contains("endpoint-exists"))
                try await eventually("hsm-c serves, with all keys") {
                    let status = try await cluster.status()
                    guard status.state(of: "hsm-c") == "in service" else { return nil as Bool? }
                    // It has them before it serves, not after.
                    let keys = try await cluster.masterKeys()
                    #expect(keys.allSatisfy { $0.verified == ["hsm-a", "hsm-b", "hsm-c"] })
                    return true
                }
                let onTheNewOne = try await labels(on: "hsm-c", cluster)
                #expect(onTheNewOne == made)
                let found = try await check("hsm-c", cluster)
                #expect(found.map(\.node) == [1, 2, 3] && found.allSatisfy(\.passed))
                #expect(found.allSatisfy { $0.masterKeys?.allSatisfy { $0.outcome == "verified" } == true })
                let details = found.flatMap { $0.steps ?? [] }.map(\.detail)
                #expect(details.filter { $0 == "server connection successfully established" }.count == 3)

                try await withdraw(cluster, made)
            }
        }

        private func withdraw(_ cluster: LocalCluster, _ made: [String]) async throws {
            try await done(cluster, "endpoints", "drain", "hsm-b")
            #expect(try await cluster.status().state(of: "hsm-b") == "drained")
            try await cluster.kill("endpoint", "hsm-b")
            let key = try await cluster.generate()
            #expect(key.verified == ["hsm-a", "hsm-c"])
            // Its replicas stand, but only three endpoints have them: two are the minimum.
            try await done(cluster, "endpoints", "enable", "hsm-b")
            try await cluster.start("endpoint", "hsm-b")
            try await cluster.endpointsInService(["hsm-a", "hsm-b", "hsm-c"])
            try await cluster.replicas(of: key.label, on: ["hsm-b"])
            #expect(try await labels(on: "hsm-b", cluster) == made + [key.label])

            let unasked = try await cluster.hsmcluster("endpoints", "remove", "hsm-b")
            #expect(unasked.exitCode == 64, "\(unasked.everything)")
            try await done(cluster, "endpoints", "remove", "hsm-b", "--yes")
            try await cluster.endpointsInService(["hsm-a", "hsm-c"])
            let needed = try await cluster.hsmcluster("endpoints", "remove", "hsm-a", "--yes")
            #expect(needed.exitCode == 2 && needed.everything.contains("CMS MK 4099"), "\(needed.everything)")
            // What lies on its token is not touched, and its token hosts are gone.
            #expect(try await labels(on: "hsm-b", cluster) == made + [key.label])
            try await eventually("no token host of hsm-b") {
                let outcome = try await Command.run("pgrep", ["-f", "\(cluster.directory.path).*hsm-b/conf"])
                return outcome.exitCode == 1 ? true : nil
            }
            // A restart changes nothing: the files still name hsm-b, and do not name hsm-c.
            for node in 1...cluster.nodes {
                try await cluster.kill("node", "\(node)")
                try await cluster.start("node", "\(node)")
            }
            try await cluster.newLeader()
            try await cluster.endpointsInService(["hsm-a", "hsm-c"])
            #expect(try await cluster.generate().verified == ["hsm-a", "hsm-c"])
            #expect(try await cluster.status().state(of: "hsm-b") == "removed")
            try await done(cluster, "endpoints", "enable", "hsm-b")
            try await cluster.endpointsInService()
            #expect(try await cluster.masterKeys().allSatisfy { $0.verified == ["hsm-a", "hsm-b", "hsm-c"] })
        }

        private struct StaleKeys: Decodable {
            let node: Int
            let asOf: Int
            let ageMilliseconds: Int?
            let value: [MasterKeyAnswer]
        }

        @Test func withoutAQuorumStaleReadsTellWhatTheNodeKnowsAndSinceWhen() async throws {
            try await withCluster { cluster in
                try await cluster.replicas(of: "CMS MK 4099")
                try await eventually("node 3 has the key") {
                    try await stale(cluster, at: 3).value.first?.verified.count == 3 ? true : nil
                }
                for node in [1, 2] { try await cluster.kill("node", "\(node)") }
                try await eventually("the default stays linearizable, and fails") {
                    let fresh = try await cluster.hsmcluster("masterkey", "list", at: 3)
                    return fresh.exitCode == 3 ? true : nil
                }
                let first = try await stale(cluster, at: 3)
                #expect(first.node == 3 && first.value.map(\.label) == ["CMS MK 4099"])
                let age = try #require(first.ageMilliseconds)
                let second = try await stale(cluster, at: 3)
                #expect(second.asOf == first.asOf)
                #expect(try #require(second.ageMilliseconds) > age)
                // After a restart without the others it is not known any more how old it is.
                try await cluster.kill("node", "3")
                try await cluster.start("node", "3")
                let third = try await eventually("node 3 answers") { try await stale(cluster, at: 3) }
                #expect(third.ageMilliseconds == nil && third.value == first.value)
            }
        }

        private func stale(_ cluster: LocalCluster, at node: Int) async throws -> StaleKeys {
            let outcome = try await cluster.hsmcluster(
                "masterkey", "list", "--stale", "--output", "json", at: node)
            return try cluster.decode(StaleKeys.self, from: outcome)
        }

        @Test func aNodeWithoutTheModuleSaysSoAndGoesOn() async throws {
            try await withCluster(firstKey: false, prepare: { try keepOnly(["hsm-a", "hsm-b"], $0) }) {
                cluster in
                try await done(cluster, "keystore", "add", "HSM Keystore")
                try await cluster.endpointsInService(["hsm-a", "hsm-b"])
                try await cluster.generate()
                let module = cluster.directory.appending(path: "vendor.so").path
                #expect(try await add("hsm-c", cluster, module: module).exitCode == 0)
                let failed = try await check("hsm-c", cluster, exitCode: 1)
                #expect(failed.count == 3 && failed.allSatisfy { !$0.passed })
                let step = try #require(failed.first?.steps?.first)
                #expect(step.name == "module" && step.outcome == "failed")
                #expect(step.detail.contains("vendor.so") && step.whatToDo?.contains("installed") == true)
                let status = try await cluster.status()
                #expect(status.endpoints.first { $0.name == "hsm-c" }?.error?.contains("vendor.so") == true)
                #expect(try await cluster.generate().verified == ["hsm-a", "hsm-b"])
                // Once the file is there, the nodes find it by themselves.
                let library = URL(filePath: "/usr/lib/softhsm/libsofthsm2.so").resolvingSymlinksInPath()
                // Renamed into place, as package managers do: a token host must not map a partial file.
                try FileManager.default.copyItem(atPath: library.path, toPath: module + ".new")
                try FileManager.default.moveItem(atPath: module + ".new", toPath: module)
                try await cluster.endpointsInService(["hsm-a", "hsm-b", "hsm-c"])
            }
        }

        @Test func aWrongPINOfANewEndpointIsTriedOnceAndCorrected() async throws {
            try await withCluster(firstKey: false, prepare: { try keepOnly(["hsm-a", "hsm-b"], $0) }) {
                cluster in
                try await cluster.endpointsInService(["hsm-a", "hsm-b"])
                let right = try Data(contentsOf: cluster.pinFile("hsm-c"))
                try Data("000000\n".utf8).write(to: cluster.pinFile("hsm-c"))
                #expect(try await add("hsm-c", cluster).exitCode == 0)
                let failed = try await eventually("the rejection is known to all") {
                    let answers = try await check("hsm-c", cluster, exitCode: 1)
                    let logins = answers.compactMap { $0.steps?.first { $0.name == "login" } }
                    let areRejected = logins.allSatisfy { $0.detail.contains("rejected") }
                    return logins.count == 3 && areRejected ? logins : nil
                }
                #expect(failed.allSatisfy { $0.whatToDo?.contains("retry-login") == true })
                // One try: the token would say that its counter is low after several.
                let flags = try await Command.run(
                    "pkcs11-tool", ["--module", "/usr/lib/softhsm/libsofthsm2.so", "--list-slots"],
                    environment: try cluster.tokenEnvironment("hsm-c"))
                #expect(!flags.output.contains("user PIN locked"))
                try right.write(to: cluster.pinFile("hsm-c"))
                try await done(cluster, "endpoints", "retry-login", "hsm-c")
                try await cluster.endpointsInService(["hsm-a", "hsm-b", "hsm-c"])
            }
        }
    }
}
