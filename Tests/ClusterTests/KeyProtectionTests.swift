import Foundation
import Testing

// The PKCS#11 calls are in Tests/Support/key-protection.

extension ClusterScenarios {
    @Suite struct KeyProtectionTests {
        @Test func keysStayProtectedAndSessionKeysFailOver() async throws {
            try await withCluster { cluster in
                try await run(
                    cluster, "attributes", "always_authenticate", "master_keys", "private_data",
                    "session_keys")
            }
        }

        @Test func masterKeyRulesApplyToEveryInterface() async throws {
            try await withCluster(
                nodes: 1,
                prepare: { cluster in
                    try cluster.editConfigurations {
                        $0.replacingOccurrences(
                            of: "revealDerivedKeys: [admin]", with: "importMasterKeys: [admin]")
                    }
                },
                { cluster in
                    try await run(cluster, "import_denied")
                    #expect(try await sign(with: "ordinary", cluster).hasSuffix(" 200"))
                    let denied = try await sign(with: "CMS MK 4200", cluster)
                    #expect(denied.hasSuffix(" 403") && denied.contains("revealDerivedKeys"), "\(denied)")
                })
        }

        private func run(_ cluster: LocalCluster, _ scenarios: String...) async throws {
            let outcome = try await Command.run(
                Place.repository.appending(path: "Tests/Support/key-protection").path,
                [cluster.directory.path] + scenarios,
                environment: try cluster.providerEnvironment(cluster.remoteConfiguration))
            #expect(outcome.exitCode == 0, "\(outcome.everything)")
        }

        /// The response body and the status code.
        private func sign(with label: String, _ cluster: LocalCluster) async throws -> String {
            let folder = cluster.directory.path
            return try await Command.run(
                "/usr/bin/curl",
                [
                    "--silent", "--noproxy", "*", "--write-out", " %{http_code}", "--cacert",
                    "\(folder)/ca/ca.pem",
                    "--cert", "\(folder)/client/admin.pem", "--key", "\(folder)/client/admin.key", "--json",
                    #"{"key": "\#(label)", "mechanism": "AES_CMAC", "data": "01"}"#,
                    "https://127.0.0.1:\(cluster.basePort + 101)/v1/keys/sign",
                ]
            ).output
        }
    }
}
