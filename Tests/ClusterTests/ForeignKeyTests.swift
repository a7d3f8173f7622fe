import Foundation
import Testing

// Keys of other programs with real processes and tokens: wrapped, found on a token, and with labels that read in two
// ways. The master key is the one of NXP AN10922, which RFC 3394 §4.1 happens to wrap.

private let master = "00112233445566778899AABBCCDDEEFF"
private let published = "A8DD63A3B89D54B37CA802473FDA9175"
private let input = "04782E21801D803042F54E585020416275"

private struct DiscoveryAnswer: Decodable, Sendable {
    struct Key: Decodable, Sendable {
        let endpoint: String
        let label: String
        let kcv: String?
        let reading: String
    }

    struct Unseen: Decodable, Sendable {
        let endpoint: String
        let reason: String
    }

    let keys: [Key]
    let numbering: String?
    let unseen: [Unseen]
}

extension LocalCluster {
    /// What is on all tokens. An endpoint is in service when most nodes can use it; the node that is asked may still be
    /// logging in, and says so.
    fileprivate func discovery() async throws -> DiscoveryAnswer {
        try await eventually("a look at every token") {
            let answer = try decode(
                DiscoveryAnswer.self, from: try await hsmcluster("masterkey", "discover", "--output", "json"))
            return answer.unseen.isEmpty ? answer : nil
        }
    }
}

extension ClusterScenarios {
    @Suite struct ForeignKeyTests {
        @Test func aWrappedMasterKeyIsUnwrappedInsideTheHSMThatHasItsWrappingKey() async throws {
            try await withCluster(
                prepare: { cluster in
                    try await cluster.token("hsm-b", "plant", "KEK", "000102030405060708090A0B0C0D0E0F")
                },
                { cluster in
                    let file = cluster.directory.appending(path: "wrapped.txt")
                    try Data("1FA68B0A8112B447 AEF34BD8FB5A7B82 9D3E862371D2CFE5\n".utf8).write(to: file)
                    let options = [
                        "masterkey", "import", "--algorithm", "aes128", "--wrapped", file.path,
                        "--wrapping-key",
                        "KEK", "--yes", "--output", "json", "--check-value",
                    ]
                    func run(_ value: String) async throws -> Outcome {
                        try await Command.run(
                            Place.programs.appending(path: "hsmcluster").path, options + [value],
                            environment: ["HSMCLUSTER_CONFIG": try cluster.clientConfiguration(nil)])
                    }
                    let refused = try await run("000000")
                    #expect(refused.exitCode == 2 && refused.everything.contains("check value"))
                    let outcome = try await run("FDE4FB")
                    #expect(outcome.exitCode == 0, "\(outcome.everything)")
                    let key = try cluster.decode(MasterKeyAnswer.self, from: outcome)
                    #expect(key.active && key.kcv == "FDE4FB")
                    try await cluster.replicas(of: key.label)
                    let derived = try await cluster.diversified(key.label, "an10922", input)
                    #expect(derived.key == published)
                })
        }

        @Test func aKeyThatStandsOnATokenIsFoundAdoptedAndCopied() async throws {
            try await withCluster(
                firstKey: false,
                prepare: { cluster in
                    try await cluster.token("hsm-b", "plant", "CMS MK 4100", master)
                    try await cluster.token("hsm-c", "make", "CMS MK 410A")
                },
                { cluster in
                    #expect(try await cluster.hsmcluster("keystore", "add", "HSM Keystore").exitCode == 0)
                    try await cluster.endpointsInService()
                    let found = try await cluster.discovery()
                    #expect(found.keys.map(\.label) == ["CMS MK 4100", "CMS MK 410A"])
                    #expect(found.keys.map(\.reading) == ["generated", "ambiguous"])
                    #expect(found.keys.first?.kcv == "FDE4FB")
                    // Nothing is made before somebody has decided.
                    #expect(try await cluster.requestKey().exitCode == 2)
                    let decided = try await cluster.hsmcluster(
                        "masterkey", "numbering", "--hexadecimal", "--yes")
                    #expect(decided.exitCode == 0, "\(decided.everything)")
                    let wrong = try await cluster.hsmcluster(
                        "masterkey", "adopt", "CMS MK 4100", "--endpoint", "hsm-b", "--check-value", "000000",
                        "--yes")
                    #expect(wrong.exitCode == 2 && wrong.everything.contains("FDE4FB"))
                    let outcome = try await cluster.hsmcluster(
                        "masterkey", "adopt", "CMS MK 4100", "--endpoint", "hsm-b", "--check-value", "FDE4FB",
                        "--comment", "of the old CMS", "--yes", "--output", "json")
                    #expect(outcome.exitCode == 0, "\(outcome.everything)")
                    let key = try cluster.decode(MasterKeyAnswer.self, from: outcome)
                    #expect(key.label == "CMS MK 4100" && key.active)
                    try await cluster.replicas(of: key.label)
                    let derived = try await cluster.diversified(key.label, "an10922", input)
                    #expect(derived.key == published)
                    let after = try await cluster.discovery()
                    #expect(after.keys.map(\.reading) == ["adopted", "generated"])
                    #expect(after.numbering == "hexadecimal")
                    let next = try await cluster.generate()
                    #expect(next.label == "CMS MK 410B")
                })
        }
    }
}
