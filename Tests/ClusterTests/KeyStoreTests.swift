import Foundation
import Testing

// The seed's steps 4 to 7 with real processes and tokens: a cluster begins with a software key store, its keys are
// copied into the HSMs, the HSM key store takes over, and new keys are made there. The leader and an endpoint are lost
// on the way.

struct KeyStoreAnswer: Decodable, Sendable {
    struct Missing: Decodable, Sendable {
        let label: String
        let endpoint: String?
        let reason: String?
    }

    let name: String
    let active: Bool
    let kind: String
    let state: String
    let masterKeys: Int
    let replaced: String?
    let missing: [Missing]?
}

extension LocalCluster {
    /// Gives every node the passphrase of a software key store.
    func writePassphrase(_ text: String = UUID().uuidString + UUID().uuidString) throws {
        let file = directory.appending(path: "secrets/software-store.passphrase")
        try Data((text + "\n").utf8).write(to: file)
        try FileManager.default.setAttributes([.posixPermissions: 0o600], ofItemAtPath: file.path)
        try editConfigurations {
            $0 + "softwareStore: { passphrase: { file: ../secrets/software-store.passphrase } }\n"
        }
    }

    /// Asks until it is done: refusals that invite to ask again are fair while something is being replaced.
    func insist<Answer: Decodable & Sendable>(
        on type: Answer.Type, _ arguments: [String], requestID: UUID = UUID(), at node: Int? = nil
    ) async throws -> Answer {
        try await eventually("'\(arguments.joined(separator: " "))'", within: .seconds(120)) {
            let outcome = try await Command.run(
                Place.programs.appending(path: "hsmcluster").path,
                arguments + ["--request-id", requestID.uuidString.lowercased(), "--output", "json"],
                environment: ["HSMCLUSTER_CONFIG": try clientConfiguration(node)])
            guard outcome.exitCode == 0 else { throw CommandError(description: outcome.everything) }
            return try decode(type, from: outcome)
        }
    }

    func addStore(
        _ name: String, software: Bool = false, requestID: UUID = UUID(), at node: Int? = nil
    ) async throws -> KeyStoreAnswer {
        try await insist(
            on: KeyStoreAnswer.self, ["keystore", "add", name] + (software ? ["--software"] : []),
            requestID: requestID, at: node)
    }

    var stores: [KeyStoreAnswer] {
        get async throws {
            try decode(
                [KeyStoreAnswer].self, from: try await hsmcluster("keystore", "list", "--output", "json"))
        }
    }

    /// Whether some file below the node's state holds these bytes.
    fileprivate func holds(_ bytes: Data, node: Int) throws -> Bool {
        let folder = folder(ofNode: node)
        for name in try FileManager.default.subpathsOfDirectory(atPath: folder.path) {
            guard let content = try? Data(contentsOf: folder.appending(path: name)) else { continue }
            if content.range(of: bytes) != nil { return true }
        }
        return false
    }
}

extension ClusterScenarios {
    @Suite struct KeyStoreTests {
        private let master = "00112233445566778899AABBCCDDEEFF"
        private let published = "A8DD63A3B89D54B37CA802473FDA9175"
        private let input = "04782E21801D803042F54E585020416275"

        @Test func anHSMStoreTakesOverFromTheSoftwareStoreWhileLeaderAndEndpointAreLost() async throws {
            try await withCluster(firstKey: false, prepare: { try $0.writePassphrase() }) { cluster in
                let system = try await cluster.addStore("System Keystore", software: true)
                #expect(system.active && system.kind == "software")
                // One key from components, with published results, one triple DES key, one made by the vault.
                let file = try cluster.component(master, "FDE4FB")
                let known = try await cluster.imported("aes128", [file], at: 2)
                #expect(known.label == "CMS MK 00" && known.active && known.replicas.isEmpty)
                #expect(known.kcv == "FDE4FB")
                let old = try await cluster.generate(algorithm: "des-ede3")
                let last = try await cluster.generate()
                #expect(old.label == "CMS MK 01" && last.label == "CMS MK 02" && last.active)
                for node in 1...3 {
                    let derived = try await cluster.diversified(known.label, "an10922", input, at: node)
                    #expect(derived.key == published)
                }
                // Nothing of it is on any disk in clear.
                let clear = Data([0x00, 0x11, 0x22, 0x33, 0x44, 0x55, 0x66, 0x77, 0x88, 0x99, 0xAA, 0xBB])
                for node in 1...3 {
                    let isThere = try cluster.holds(clear, node: node)
                    #expect(!isThere)
                }
                for endpoint in cluster.endpoints {
                    let keys = try await cluster.keys(on: endpoint)
                    #expect(keys.isEmpty)
                }

                // The HSM key store is made through a follower; meanwhile an endpoint's token host and the leader die.
                let leader = try await cluster.newLeader()
                let other = leader == 1 ? 2 : 1
                async let pending = cluster.addStore("HSM Keystore", at: other)
                try await Task.sleep(for: .milliseconds(80))
                try await cluster.kill("tokenhost", "hsm-b", "\(other)")
                try await cluster.kill("node", "\(leader)")
                let store = try await pending
                #expect(store.active && store.replaced == "System Keystore")
                try await cluster.start("node", "\(leader)")
                let stores = try await cluster.stores
                #expect(stores.filter(\.active).map(\.name) == ["HSM Keystore"])
                for label in [known.label, old.label, last.label] { try await cluster.replicas(of: label) }
                for endpoint in cluster.endpoints {
                    let keys = try await eventually("three keys on \(endpoint)") {
                        let keys = try await cluster.keys(on: endpoint)
                        return keys.count == 3 ? keys : nil
                    }
                    #expect(keys.map(\.label) == ["CMS MK 00", "CMS MK 01", "CMS MK 02"])
                    #expect(keys.filter(\.sensitive).count == 3)
                    // Another program derives the same from the token.
                    let derived = try await cluster.derive(
                        on: endpoint, id: keys[0].id, data: "00000000000000000000000000000000")
                    #expect(derived.uppercased().hasPrefix("FDE4FB"))
                }
                // Step 5: a new key, made by the HSMs; no way back to an older one.
                let fresh = try await cluster.generate(at: other)
                #expect(fresh.label == "CMS MK 4099" && fresh.active)
                let back = try await cluster.hsmcluster("masterkey", "activate", last.label)
                #expect(
                    back.exitCode == 2 && back.everything.contains("cannot be reactivated"),
                    "\(back.everything)")
                let software = try await cluster.hsmcluster(
                    "keystore", "activate", "System Keystore", "--yes")
                #expect(software.exitCode == 2 && software.everything.contains("CMS MK 4099"))
                // The old key still works, inside the HSMs, also when the sealed form is gone.
                let removed = try await cluster.hsmcluster("keystore", "remove", "System Keystore", "--yes")
                #expect(removed.exitCode == 0, "\(removed.everything)")
                let derived = try await cluster.diversified(known.label, "an10922", input, at: other)
                #expect(derived.key == published)
            }
        }

        /// A node that lacks the new passphrase holds the change up, and nothing else; the leader dies meanwhile.
        @Test func theFirstMasterKeyMakesTheDefaultKeyStoreWhereNobodyHasMadeOne() async throws {
            try await withCluster(firstKey: false, prepare: { try $0.writePassphrase() }) { cluster in
                async let one = cluster.generate(at: 1)
                async let another = cluster.generate(at: 2)
                let labels = try await [one.label, another.label]
                #expect(labels.sorted() == ["CMS MK 00", "CMS MK 01"])
                let stores = try await cluster.stores
                #expect(stores.map(\.name) == ["System Keystore"])
                #expect(stores.first?.kind == "software" && stores.first?.active == true)
            }
        }

        @Test func theOldPassphraseOpensTheKeysUntilEveryNodeHasTheNewOne() async throws {
            let (old, new) = ("the old passphrase, long enough", "the new passphrase, longer still")
            func write(_ lines: String..., on nodes: [Int], _ cluster: LocalCluster) throws {
                for node in nodes {
                    let file = cluster.directory.appending(path: "secrets/software-store-\(node).passphrase")
                    try Data((lines.joined(separator: "\n") + "\n").utf8).write(to: file)
                    try FileManager.default.setAttributes(
                        [.posixPermissions: 0o600], ofItemAtPath: file.path)
                }
            }
            try await withCluster(
                firstKey: false,
                prepare: { cluster in
                    try cluster.writePassphrase()
                    try write(old, on: [1, 2, 3], cluster)
                    for node in 1...3 {
                        let file = cluster.folder(ofNode: node).appending(path: "node.yaml")
                        let text = try String(contentsOf: file, encoding: .utf8)
                            .replacing("software-store.passphrase", with: "software-store-\(node).passphrase")
                        try Data(text.utf8).write(to: file)
                    }
                }
            ) { cluster in
                _ = try await cluster.addStore("System Keystore", software: true)
                let key = try await cluster.generate()
                let before = try await cluster.diversified(key.label, "sp800-108-cmac", "00")
                try write(new, old, on: [1, 2], cluster)
                let waiting = try await cluster.hsmcluster(
                    "keystore", "change-passphrase", "System Keystore", "--patience", "3", at: 1)
                #expect(
                    waiting.exitCode == 4 && waiting.output.contains("node 3"), "\(waiting.everything)")
                // Everything goes on with the old one, also where the new one is not known.
                #expect(try await cluster.generate(at: 3).label == "CMS MK 01")
                let leader = try await cluster.newLeader()
                try await cluster.kill("node", "\(leader)")
                try await cluster.newLeader(otherThan: leader, at: leader == 1 ? 2 : 1)
                try await cluster.start("node", "\(leader)")
                try write(new, old, on: [3], cluster)
                try await eventually("the new passphrase has taken over") {
                    let list = try await cluster.hsmcluster("keystore", "list")
                    return list.exitCode == 0 && !list.output.contains("passphrase change pending")
                        ? true : nil
                }
                try write(new, on: [1, 2, 3], cluster)
                for node in 1...3 {
                    let derived = try await eventually("node \(node) opens the key") {
                        try await cluster.diversified(key.label, "sp800-108-cmac", "00", at: node)
                    }
                    #expect(derived.key == before.key)
                }
                #expect(try await cluster.generate().label == "CMS MK 02")
            }
        }

        @Test func aNodeWithAnotherPassphraseMakesNoKeysAndSaysSo() async throws {
            try await withCluster(firstKey: false, prepare: { try $0.writePassphrase() }) { cluster in
                _ = try await cluster.addStore("System Keystore", software: true)
                _ = try await cluster.generate(at: 1)
                let file = cluster.directory.appending(path: "secrets/software-store.passphrase")
                let old = try Data(contentsOf: file)
                try Data("something else altogether\n".utf8).write(to: file)
                let refused = try await cluster.requestKey(at: 1)
                #expect(
                    refused.exitCode == 3 && refused.everything.contains("passphrase"),
                    "\(refused.everything)")
                try old.write(to: file)
                let again = try await cluster.generate(at: 1)
                #expect(again.label == "CMS MK 01")
            }
        }
    }
}
