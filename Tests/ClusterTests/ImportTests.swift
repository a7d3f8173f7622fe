import Foundation
import Testing

// Key ceremonies and derived keys with real processes and tokens, as an operator sees them. The values are published:
// NXP AN10922, CAVP, and GlobalPlatform tools.

struct DiversifiedAnswer: Decodable, Sendable {
    let master: String
    let method: String
    let bits: Int
    let key: String?
    let kcv: String?
}

extension LocalCluster {
    /// Writes a component file; its path.
    func component(_ lines: String...) throws -> String {
        let file = directory.appending(path: "component-\(UUID().uuidString).txt")
        try Data((lines.joined(separator: "\n") + "\n").utf8).write(to: file)
        try FileManager.default.setAttributes([.posixPermissions: 0o600], ofItemAtPath: file.path)
        return file.path
    }

    func importKey(
        _ algorithm: String, _ files: [String], requestID: UUID = UUID(), at node: Int? = nil
    ) async throws -> Outcome {
        let components = files.flatMap { ["--component", $0] }
        let id = requestID.uuidString.lowercased()
        return try await Command.run(
            Place.programs.appending(path: "hsmcluster").path,
            ["masterkey", "import", "--algorithm", algorithm] + components
                + ["--request-id", id, "--yes", "--output", "json"],
            environment: ["HSMCLUSTER_CONFIG": try clientConfiguration(node)])
    }

    /// Imports until it is done: refusals that invite to ask again are fair while something is being replaced.
    func imported(
        _ algorithm: String, _ files: [String], requestID: UUID = UUID(), at node: Int? = nil
    ) async throws -> MasterKeyAnswer {
        try await eventually("the import of an \(algorithm) key", within: .seconds(90)) {
            let outcome = try await importKey(algorithm, files, requestID: requestID, at: node)
            guard outcome.exitCode == 0 else { throw CommandError(description: outcome.everything) }
            return try decode(MasterKeyAnswer.self, from: outcome)
        }
    }

    func diversified(
        _ label: String, _ method: String, _ input: String, bits: Int? = nil, at node: Int? = nil
    ) async throws -> DiversifiedAnswer {
        let size = bits.map { ["--bits", "\($0)"] } ?? []
        let outcome = try await Command.run(
            Place.programs.appending(path: "hsmcluster").path,
            [
                "diversify", "--master", label, "--method", method, "--input", input, "--reveal", "--output",
                "json",
            ]
                + size,
            environment: ["HSMCLUSTER_CONFIG": try clientConfiguration(node)])
        guard outcome.exitCode == 0 else { throw CommandError(description: outcome.everything) }
        return try decode(DiversifiedAnswer.self, from: outcome)
    }
}

extension LocalCluster {
    /// Every tenth card of the list is the published one.
    fileprivate func deriveAList(from label: String, whileKillingNode node: Int) async throws {
        let inputs = (0..<1_500).map {
            $0 % 10 == 0 ? "04782E21801D803042F54E585020416275" : String(format: "%08X", $0)
        }
        let (cards, keys) = (directory.appending(path: "cards.csv"), directory.appending(path: "keys.json"))
        try Data(("input\n" + inputs.joined(separator: "\n")).utf8).write(to: cards)
        async let running = hsmcluster(
            "diversify", "--master", label, "--method", "an10922", "--from", cards.path, "--to", keys.path,
            "--reveal", "--output", "json")
        try await Task.sleep(for: .milliseconds(300))
        try await kill("node", "\(node)")
        let outcome = try await running
        try #require(outcome.exitCode == 0, "\(outcome.everything)")
        let derived = try JSONDecoder().decode([DiversifiedAnswer].self, from: Data(contentsOf: keys))
        #expect(derived.count == inputs.count)
        #expect(
            derived.enumerated().allSatisfy { place, answer in
                (answer.key == "A8DD63A3B89D54B37CA802473FDA9175") == (place % 10 == 0)
            })
        let alone = try await diversified(label, "an10922", inputs[1_499], at: node % 3 + 1)
        #expect(alone.key == derived.last?.key)
    }
}

extension ClusterScenarios {
    @Suite struct ImportTests {
        @Test func importedMasterKeysGiveThePublishedKeysThroughEveryNode() async throws {
            try await withCluster { cluster in
                // The AN10922 master 00112233…EEFF as two components, whose check values were computed elsewhere.
                let first = try cluster.component("0F0E0D0C 0B0A0908 07060504 03020100", "E53113")
                let second = try cluster.component("0F1F2F3F4F5F6F7F8F9FAFBFCFDFEFFF", "2AE161")
                let key = try await cluster.imported("AES128", [first, second], at: 1)
                #expect(key.label == "CMS MK 4100" && key.active && key.algorithm == "AES128")
                #expect(key.kcv == "FDE4FB")
                try await cluster.replicas(of: key.label)
                for node in 1...3 {
                    let derived = try await cluster.diversified(
                        key.label, "an10922", "04782E21801D803042F54E585020416275", at: node)
                    #expect(derived.key == "A8DD63A3B89D54B37CA802473FDA9175")
                }
                try await cluster.deriveAList(from: key.label, whileKillingNode: 1)
                // Two-key triple DES under its usual name, and a key set of GlobalPlatform.
                let card = try cluster.component("404142434445464748494A4B4C4D4E4F", "8BAF47")
                let cardKey = try await cluster.imported("DES-EDE3", [card], at: 2)
                #expect(cardKey.algorithm == "DES-EDE2")
                let visa2 = try await cluster.diversified(
                    cardKey.label, "visa2", "00010203040506070809", at: 3)
                #expect(visa2.key == "8510FC973208218CA86888BCEC203635" && visa2.kcv == "2BE598")
            }
        }

        @Test func componentsAreRefusedWithTheReasonAndLeaveNothing() async throws {
            try await withSharedCluster { cluster in
                let before = try await cluster.masterKeys()
                let value = "000102030405060708090A0B0C0D0E0F"
                let cases: [([String], String)] = [
                    ([try cluster.component(value, "000000")], "does not match its check value"),
                    ([try cluster.component(value.dropLast(2) + "", "C6A13B")], "has 15 bytes"),
                    ([try cluster.component(value)], "two lines"),
                    ([try cluster.component("secret words", "C6A13B")], "hexadecimal"),
                    (
                        [try cluster.component(value, "C6A13B"), try cluster.component(value, "C6A13B")],
                        "cancel each other out"
                    ),
                ]
                for (files, reason) in cases {
                    let outcome = try await cluster.importKey("aes128", files)
                    #expect([2, 64].contains(outcome.exitCode), "\(outcome.everything)")
                    #expect(outcome.everything.contains(reason), "\(outcome.everything)")
                    #expect(!outcome.everything.contains("0102030405"))
                }
                #expect(try await cluster.masterKeys() == before)
                for node in 1...3 {
                    // Other tests use these digits as card data, which the audit records name.
                    let lines = cluster.log(ofNode: node).split(separator: "\n")
                    #expect(
                        lines.filter { $0.contains("0102030405") && !$0.contains("card-key.reveal") }.isEmpty)
                }
            }
        }

        @Test func aKilledLeaderDoesNotLoseAnImport() async throws {
            try await withCluster { cluster in
                let file = try cluster.component("F3F9377698707B688EAF84ABE39E3791", "6704A3")
                let leader = try await cluster.newLeader()
                let other = leader == 1 ? 2 : 1
                async let pending = cluster.imported("aes128", [file], at: other)
                try await Task.sleep(for: .milliseconds(60))
                try await cluster.kill("node", "\(leader)")
                let key = try await pending
                let derived = try await cluster.diversified(
                    key.label, "an10922", "04DEADBEEFFEED", at: other)
                #expect(derived.key == "0BB408BAFF98B6EE9F2E1585777F6A51")
            }
        }

        @Test func derivedKeysAreShownOnlyToThoseWhoMaySeeThem() async throws {
            try await withCluster(
                prepare: { cluster in
                    try cluster.editConfigurations {
                        $0.replacingOccurrences(of: "revealDerivedKeys: [admin]", with: "")
                    }
                },
                { cluster in
                    let label = "CMS MK 4099"
                    let refused = try await cluster.hsmcluster(
                        "diversify", "--master", label, "--method", "an10922", "--input", "04", "--reveal")
                    #expect(refused.exitCode == 77, "\(refused.everything)")
                    #expect(refused.everything.contains("revealDerivedKeys"))
                    let hidden = try await cluster.hsmcluster(
                        "diversify", "--master", label, "--method", "an10922", "--input", "04", "--output",
                        "json")
                    #expect(hidden.exitCode == 0, "\(hidden.everything)")
                    let answer = try cluster.decode(DiversifiedAnswer.self, from: hidden)
                    #expect(answer.key == nil && answer.kcv?.utf8.count == 6)
                })
        }
    }
}
