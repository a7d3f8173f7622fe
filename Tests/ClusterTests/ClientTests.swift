import Foundation
import Testing

// Programs that know nothing of the cluster, with their keys in it, through the PKCS#11 provider of this build: three
// nodes, three tokens, and one script for each client (Tests/clients).

extension ClusterScenarios {
    @Suite(.serialized, ClientCluster()) struct ClientTests {
        @Test func aForeignClientWorksWithKeysInTheCluster() async throws {
            try await check(client: "pkcs11-tool")
        }

        @Test(arguments: ["functions", "java", "openssl"])
        func clientsWorkWithKeysInTheCluster(client: String) async throws { try await check(client: client) }

        @Test(arguments: [
            "bind", "gnupg", "gnutls", "java-ca", "knot", "nginx", "nss", "opendnssec", "openssl-provider",
            "openvpn", "p11-kit", "p11tool-export",
            "python", "ssh", "ssh-ca", "strongswan", "stunnel",
        ])
        func furtherClientsWorkWithKeysInTheCluster(client: String) async throws {
            try await check(client: client)
        }

        private func check(client: String) async throws {
            let cluster = try #require(ClientCluster.current)
            let outcome = try await cluster.run(client: client)
            #expect(outcome.exitCode == 0, "\(outcome.everything)")
        }

        @Test func theCommandLineSignsVerifiesDerivesAndTellsWhoIsThere() async throws {
            let cluster = try #require(ClientCluster.current)
            let made = try await cluster.tool(
                "--keypairgen", "--key-type", "rsa:2048", "--label", "contract")
            #expect(made.exitCode == 0, "\(made.everything)")
            let file = cluster.directory.appending(path: "contract").path
            try Data("I agree.".utf8).write(to: URL(filePath: file))
            let key = ["--key", "contract", "--mechanism", "SHA256-RSA-PKCS", "--input", file]
            let sign = try await cluster.use(["sign"] + key + ["--signature", "\(file).sig"])
            #expect(sign.exitCode == 0, "\(sign.everything)")
            let right = try await cluster.use(
                ["verify"] + key + ["--signature", "\(file).sig", "--output", "json"])
            #expect(right.exitCode == 0 && right.output.contains("\"valid\" : true"), "\(right.everything)")
            try Data("I disagree.".utf8).write(to: URL(filePath: file))
            let wrong = try await cluster.use(["verify"] + key + ["--signature", "\(file).sig"])
            #expect(wrong.exitCode == 1, "\(wrong.everything)")

            let data = String(repeating: "00112233445566778899aabbccddeeff", count: 2)
            let derive = ["derive", "--key", "CMS MK 4099", "--data", data, "--length", "32"]
            let hidden = try await cluster.use(derive)
            #expect(hidden.exitCode == 0 && hidden.output.hasPrefix("KCV "), "\(hidden.everything)")
            let shown = try await cluster.use(derive + ["--show-value"])
            let expected = try await cluster.expectedDerivation(from: "CMS MK 4099", data: data)
            #expect(shown.output.hasPrefix(expected), "\(shown.everything)")
            let random = try await cluster.use(["random", "--bytes", "24"])
            #expect(random.exitCode == 0 && random.output.count == 49, "\(random.everything)")

            let missing = try await cluster.use([
                "sign", "--key", "nobody", "--mechanism", "ECDSA", "--input", file,
            ])
            #expect(missing.exitCode == 2, "\(missing.everything)")
            let nonsense = try await cluster.use(["sign", "--key", "contract", "--mechanism", "MAGIC"])
            #expect(nonsense.exitCode == 64, "\(nonsense.everything)")

            let run = cluster.folder(ofNode: 1).appending(path: "run").path
            let sessions = try await cluster.use(["sessions", "--run-directory", run])
            #expect(sessions.exitCode == 0, "\(sessions.everything)")
            let rows = sessions.output.split(separator: "\n").map {
                $0.split(separator: " ").joined(separator: " ")
            }
            for name in cluster.endpoints {
                #expect(rows.contains { $0.hasPrefix("\(name) in service serving ") })
            }
            let gone = try await cluster.tool("--delete-object", "--type", "privkey", "--label", "contract")
            #expect(gone.exitCode == 0, "\(gone.everything)")
            _ = try await cluster.tool("--delete-object", "--type", "pubkey", "--label", "contract")
        }

        @Test func aPasswordIsHashedFromStandardInput() async throws {
            let program = Place.programs.appending(path: "hsmcluster").path
            let outcome = try await Command.run(
                "/bin/sh", ["-c", "printf 'correct horse\\n' | \"$0\" users hash", program])
            #expect(outcome.exitCode == 0 && outcome.output.hasPrefix("$y$"), "\(outcome.everything)")
            let empty = try await Command.run(program, ["users", "hash"])
            #expect(empty.exitCode == 64 && empty.output.isEmpty)
        }

        @Test func aKeyIsUsableWhileOnlyOneTokenIsLeft() async throws {
            let cluster = try #require(ClientCluster.current)
            let make = try await cluster.tool(
                "--keypairgen", "--key-type", "EC:prime256v1", "--label", "last", "--id", "61")
            #expect(make.exitCode == 0, "\(make.everything)")
            for name in ["hsm-a", "hsm-b"] { try await cluster.kill("endpoint", name) }
            let digest = cluster.directory.appending(path: "digest")
            try Data(repeating: 7, count: 32).write(to: digest)
            try await eventually("a signature") {
                let sign = try await cluster.tool(
                    "--sign", "--mechanism", "ECDSA", "--id", "61", "--input-file", digest.path,
                    "--output-file", "\(digest.path).sig")
                return sign.exitCode == 0 ? true : nil
            }
            // Too few tokens are left for a new key: that is said, and nothing hangs.
            let refused = try await cluster.tool(
                "--keypairgen", "--key-type", "EC:prime256v1", "--label", "none")
            #expect(refused.exitCode != 0 && refused.everything.contains("CKR_DEVICE_ERROR"))
            try await eventually("a warning about new keys") {
                try await cluster.status().warnings.first {
                    $0.hasPrefix("keys cannot be created") && $0.hasSuffix("not 1; bring back hsm-a, hsm-b")
                }
            }
            for name in ["hsm-a", "hsm-b"] { try await cluster.start("endpoint", name) }
            try await cluster.endpointsInService()
            let gone = try await cluster.tool("--delete-object", "--type", "privkey", "--label", "last")
            #expect(gone.exitCode == 0, "\(gone.everything)")
        }
    }
}

/// One cluster with a user for applications, for all tests of a suite.
struct ClientCluster: SuiteTrait, TestScoping {
    @TaskLocal static var current: LocalCluster?

    func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
        try await withCluster { cluster in
            try await cluster.replicas(of: "CMS MK 4099")
            try await Self.$current.withValue(cluster) { try await function() }
        }
    }
}

extension LocalCluster {
    /// The user's name and password, as `cluster/local/up` has made them.
    var applicationPINFile: URL { directory.appending(path: "secrets/application.pin") }
    var providerConfiguration: URL { directory.appending(path: "client/provider.conf") }
    /// As on a machine without token hosts.
    var remoteConfiguration: URL { directory.appending(path: "client/provider-remote.conf") }

    func providerEnvironment(_ configuration: URL? = nil) throws -> [String: String] {
        let pin = try String(contentsOf: applicationPINFile, encoding: .utf8)
        return [
            "HSMCLUSTER_PROVIDER_CONF": (configuration ?? providerConfiguration).path,
            "APP_PIN": pin.trimmingCharacters(in: .newlines),
            "MODULE": Place.programs.appending(path: "libhsmcluster-pkcs11.so").path,
            "TOKEN": Place.tokenLabel,
        ]
    }

    /// Runs pkcs11-tool, logged in, with the provider.
    func tool(_ arguments: String..., configuration: URL? = nil) async throws -> Outcome {
        let module = Place.programs.appending(path: "libhsmcluster-pkcs11.so").path
        return try await Command.run(
            "pkcs11-tool",
            ["--module", module, "--token-label", Place.tokenLabel, "--login", "--pin", "env:APP_PIN"]
                + arguments,
            environment: try providerEnvironment(configuration))
    }

    /// Runs hsmcluster as an application would use the provider.
    func use(_ arguments: [String], _ configuration: URL? = nil) async throws -> Outcome {
        let isApplication = ["sign", "verify", "derive", "random"].contains(arguments.first)
        return try await Command.run(
            Place.programs.appending(path: "hsmcluster").path,
            arguments
                + (isApplication
                    ? ["--pin-file", applicationPINFile.path, "--token-label", Place.tokenLabel] : []),
            environment: try providerEnvironment(configuration))
    }

    /// Runs one of Tests/clients in a folder that other users can reach, as that of a cluster cannot.
    func run(client: String) async throws -> Outcome {
        let folder = FileManager.default.temporaryDirectory.appending(path: "hsmcluster-client-\(UUID())")
        try FileManager.default.createDirectory(
            at: folder, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o755])
        defer { try? FileManager.default.removeItem(at: folder) }
        var environment = try providerEnvironment()
        environment["PORT"] = "\(try FreePorts.base(nodes: 1) + 1)"
        let script = Place.repository.appending(path: "Tests/clients/run").path
        return try await Command.run(
            "/bin/sh", ["-c", "cd \"$0\" && exec \"$1\" \"$2\"", folder.path, script, client],
            environment: environment)
    }
}
