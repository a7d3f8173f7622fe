import Foundation
import Testing

// Endpoints of different makers in one cluster. SoftHSM does everything, NSS everything as well though it lists less,
// opencryptoki encrypts with master keys where others derive, and no key ever comes to a TPM or leaves it
// (docs/reference/hsm-compatibility.md).

extension ClusterScenarios {
    @Suite struct UnlikeEndpointTests {
        private struct Load: Decodable {
            let operations: Int
            let failures: [String: Int]
        }

        @Test func endpointsOfThreeMakersHoldTheSameKeysAndServeForEachOther() async throws {
            try await withThreeMakers { cluster in
                let profiles = try await cluster.profiles()
                #expect(profiles == ["hsm-a": "derives", "hsm-b": "derives", "hsm-c": "encrypts"])

                var made: [MasterKeyAnswer] = []
                for algorithm in ["aes128", "aes256", "des-ede3"] {
                    made.append(try await cluster.generate(algorithm: algorithm))
                }
                let component = try cluster.component("00112233445566778899AABBCCDDEEFF", "FDE4FB")
                made.append(try await cluster.imported("aes128", [component]))
                for key in made { try await cluster.replicas(of: key.label) }
                for name in cluster.endpoints {
                    let check = try await cluster.hsmcluster("endpoints", "check", name)
                    #expect(check.exitCode == 0, "\(check.everything)")
                }
                try await expectTheSameCardKeys(cluster, made)

                let pair = try await cluster.tool(
                    "--keypairgen", "--key-type", "rsa:2048", "--label", "contract")
                #expect(pair.exitCode == 0, "\(pair.everything)")
                let secret = try await cluster.tool("--keygen", "--key-type", "AES:32", "--label", "archive")
                #expect(secret.exitCode == 0, "\(secret.everything)")
                try await expectCurveKeysOnTwoOfThem(cluster)
                try await eventually("copies wherever they can be") {
                    let lacking = try await cluster.status().warnings.filter { $0.contains("lacks") }
                    return lacking.isEmpty ? true : nil
                }
                try await expectSignaturesWhileHostsDie(cluster)
            }
        }

        /// opencryptoki knows no elliptic curves, and lacks no such key: it is made and used where it can be.
        private func expectCurveKeysOnTwoOfThem(_ cluster: LocalCluster) async throws {
            let pair = try await cluster.tool(
                "--keypairgen", "--key-type", "EC:prime256v1", "--label", "badge")
            #expect(pair.exitCode == 0, "\(pair.everything)")
            let digest = cluster.directory.appending(path: "digest").path
            try Data(repeating: 7, count: 32).write(to: URL(filePath: digest))
            for _ in 0..<6 {
                let sign = try await cluster.use(
                    [
                        "sign", "--key", "badge", "--mechanism", "ECDSA", "--input", digest, "--signature",
                        "\(digest).sig",
                    ])
                #expect(sign.exitCode == 0, "\(sign.everything)")
            }
        }

        /// Each endpoint alone derives the keys of the same card.
        private func expectTheSameCardKeys(_ cluster: LocalCluster, _ keys: [MasterKeyAnswer]) async throws {
            var derived: [String: Set<String>] = [:]
            for name in cluster.endpoints {
                let others = cluster.endpoints.filter { $0 != name }
                for other in others { _ = try await cluster.hsmcluster("endpoints", "drain", other, "--yes") }
                try await cluster.endpointsInService([name])
                for key in keys {
                    let card = try await eventually("a key from \(key.label) on \(name)") {
                        try await cluster.diversified(key.label, "an10922", "04782E21801D80").key
                    }
                    derived[key.label, default: []].insert(card)
                }
                for other in others { _ = try await cluster.hsmcluster("endpoints", "enable", other) }
                try await cluster.endpointsInService()
            }
            #expect(derived.count == keys.count && derived.values.allSatisfy { $0.count == 1 })
        }

        private func expectSignaturesWhileHostsDie(_ cluster: LocalCluster) async throws {
            let environment = try cluster.providerEnvironment()
            async let load = Command.run(
                Place.repository.appending(path: "Tests/Support/sign-until").path,
                [
                    try #require(environment["MODULE"]), "contract", cluster.loadEnd.path,
                    cluster.loadProgress.path,
                ], environment: environment)
            try await cluster.duringLoad {
                for name in cluster.endpoints {
                    try await cluster.kill("tokenhost", name)
                    try await cluster.checked()
                    try await cluster.endpointsInService()
                    try await cluster.awaitOperations(50)
                }
            }
            let outcome = try await load
            let report = try cluster.decode(Load.self, from: outcome)
            #expect(report.operations > 100 && report.failures == [:], "\(outcome.everything)")
        }

        @Test func aTPMIsRefusedForMasterKeysInOneSentenceAndSignsForApplications() async throws {
            let folder = Place.clusters.appending(path: "tpm-\(UUID().uuidString.prefix(8).lowercased())")
            let port = try FreePorts.base(nodes: 1) + 1
            let variables = try await Stack.run("tpm2", "start", folder.path, "hsm-a", "\(port)")
            try await withCluster(
                nodes: 1, endpoints: ["hsm-a"], firstKey: false,
                prepare: {
                    try $0.replaceToken(
                        "hsm-a", module: "/usr/lib/x86_64-linux-gnu/pkcs11/libtpm2_pkcs11.so", variables)
                },
                release: { _ in
                    _ = try? await Stack.run("tpm2", "stop", folder.path)
                    try? FileManager.default.removeItem(at: folder)
                }
            ) { cluster in
                try await cluster.endpointsInService()
                #expect(try await cluster.profiles() == ["hsm-a": "keeps"])
                _ = try await cluster.hsmcluster("keystore", "add", "HSM Keystore")
                let refused = try await cluster.requestKey()
                #expect(refused.exitCode != 0)
                #expect(refused.everything.contains("hsm-a keeps: only signing keys"))
                let pair = try await cluster.tool(
                    "--keypairgen", "--key-type", "rsa:2048", "--label", "contract", "--usage-sign")
                #expect(pair.exitCode == 0, "\(pair.everything)")
                let file = cluster.directory.appending(path: "contract").path
                try Data("I agree.".utf8).write(to: URL(filePath: file))
                let key = ["--key", "contract", "--mechanism", "SHA256-RSA-PKCS", "--input", file]
                let sign = try await cluster.use(["sign"] + key + ["--signature", "\(file).sig"])
                #expect(sign.exitCode == 0, "\(sign.everything)")
            }
        }

        /// hsm-a is SoftHSM, hsm-b NSS and hsm-c opencryptoki.
        private func withThreeMakers(_ body: (LocalCluster) async throws -> Void) async throws {
            let folder = Place.clusters.appending(path: "st-\(UUID().uuidString.prefix(8).lowercased())")
            let tokens = folder.appending(path: "opencryptoki").path
            try await Stack.run("opencryptoki", "start", tokens, "hsm-c")
            let nss = try await Stack.run("nss", folder.appending(path: "nss").path, "hsm-b")
            // Whatever loads opencryptoki's module has to run in its namespace: the nodes do, by these scripts.
            let scripts = folder.appending(path: "scripts")
            try FileManager.default.createDirectory(at: scripts, withIntermediateDirectories: true)
            for name in ["up", "down", "start", "kill", "pause", "resume"] {
                let words = [
                    Stack.script("opencryptoki"), "run", tokens,
                    Place.repository.appending(path: "cluster/local/\(name)").path,
                ]
                let file = scripts.appending(path: name)
                try Data("#!/bin/sh\nexec \(words.joined(separator: " ")) \"$@\"\n".utf8).write(to: file)
                try FileManager.default.setAttributes([.posixPermissions: 0o700], ofItemAtPath: file.path)
            }
            defer { try? FileManager.default.removeItem(at: folder) }
            do {
                try await withCluster(
                    version: .init(scripts: scripts, programs: Place.programs),
                    prepare: { cluster in
                        try cluster.replaceToken(
                            "hsm-b", module: "/usr/lib/x86_64-linux-gnu/libsoftokn3.so",
                            nss + Stack.nssVariables.map { "\($0)=\($1)\n" }.joined())
                        try cluster.replaceToken(
                            "hsm-c", module: "/usr/lib/x86_64-linux-gnu/pkcs11/libopencryptoki.so", "")
                    }, body)
            } catch {
                _ = try? await Stack.run("opencryptoki", "stop", tokens)
                throw error
            }
            try await Stack.run("opencryptoki", "stop", tokens)
        }
    }
}

/// The scripts that make tokens of other makers (Tests/Support/stacks).
private enum Stack {
    /// By default, NSS runs 10,000 rounds of PBKDF2 for each use of a stored key, and misses deadlines under load.
    static let nssVariables = ["NSS_MAX_MP_PBE_ITERATION_COUNT": "1"]

    static func script(_ name: String) -> String {
        Place.repository.appending(path: "Tests/Support/stacks/\(name)").path
    }

    /// What the script prints: the variables of an endpoint.
    @discardableResult
    static func run(_ name: String, _ arguments: String...) async throws -> String {
        let outcome = try await Command.run(script(name), arguments, environment: nssVariables)
        guard outcome.exitCode == 0 else { throw CommandError(description: outcome.everything) }
        return outcome.output
    }
}

extension LocalCluster {
    /// Puts another token in the place of a SoftHSM one. `variables` has a line `NAME=VALUE` for each.
    fileprivate func replaceToken(_ endpoint: String, module: String, _ variables: String) throws {
        try Data("12345678\n".utf8).write(to: pinFile(endpoint))
        let environment = variables.split(separator: "\n").map { line in
            let parts = line.split(separator: "=", maxSplits: 1)
            return "\(parts[0]): \"\(parts[1])\""
        }
        try editConfigurations { text in
            let softHSM = "environment: { SOFTHSM2_CONF: ../\(endpoint)/softhsm2.conf }"
            guard let start = text.range(of: "  - name: \(endpoint)\n")?.upperBound,
                let end = text.range(of: softHSM)?.upperBound
            else { return text }
            var entry = String(text[start..<end])
            entry = entry.replacing("/usr/lib/softhsm/libsofthsm2.so", with: module)
            entry = entry.replacing(
                softHSM,
                with: environment.isEmpty ? "" : "environment: { \(environment.joined(separator: ", ")) }")
            return text.replacingCharacters(in: start..<end, with: entry)
        }
    }

    /// What each endpoint does for keys.
    fileprivate func profiles() async throws -> [String: String] {
        struct Endpoint: Decodable {
            let name: String
            let profile: String?
        }
        let outcome = try await hsmcluster("endpoints", "list", "--output", "json")
        let endpoints = try decode([Endpoint].self, from: outcome)
        return Dictionary(uniqueKeysWithValues: endpoints.map { ($0.name, $0.profile ?? "-") })
    }
}
