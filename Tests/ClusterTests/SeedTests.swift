import ClusterModel
import Foundation
import ManagementModel
import Testing

// The whole way that a CMS goes with an HSM, as Versasec's and Securosys' instructions describe it in seven steps:
// connect the HSM, check the connection, make it the key store, generate a master key, update the cards. Before every
// step the machine of the leader and an HSM are lost, and come back only when the step is done.

extension LocalCluster {
    /// Loses the leader's machine and an HSM, lets `step` go on without them, and brings both back.
    fileprivate func afterLosing<Value>(
        _ endpoint: String, _ step: () async throws -> Value
    ) async throws -> Value {
        let leader = try await newLeader()
        try await kill("node", "\(leader)")
        try await kill("endpoint", endpoint)
        let value = try await step()
        try await start("endpoint", endpoint)
        try await start("node", "\(leader)")
        try await allNodesLinked()
        try await endpointsInService()
        return value
    }

    /// The nodes' files do not name the endpoint.
    fileprivate func forget(_ endpoint: String) throws {
        try editConfigurations { text in
            var isKept = true
            let lines = text.split(separator: "\n").filter { line in
                if line.contains("- name: ") {
                    isKept = !line.hasSuffix("- name: \(endpoint)")
                } else if !line.hasPrefix("    ") {
                    isKept = true
                }
                return isKept
            }
            return lines.joined(separator: "\n") + "\n"
        }
    }
}

extension ClusterScenarios {
    @Suite struct SeedTests {
        private static let connected = "server connection successfully established"
        private static let verified = "keys successfully verified"

        @Test func everyStepOfTheWayToUpdatedCardsSurvivesTheLossOfTheLeaderAndAnHSM() async throws {
            try await withCluster(
                firstKey: false,
                prepare: {
                    try $0.writePassphrase()
                    try $0.forget("hsm-c")
                }
            ) { cluster in
                try await connect(cluster)
                var cards = try await issueCards(cluster)
                try await moveToTheHSMs(cluster)
                let key = try await generate(cluster)
                try await update(&cards, key, cluster)
            }
        }

        /// Steps 1 to 3: a template, the token that it finds, and a check.
        private func connect(_ cluster: LocalCluster) async throws {
            let settings = "SOFTHSM2_CONF=\(cluster.directory.appending(path: "hsm-c/softhsm2.conf").path)"
            let found = try await cluster.hsmcluster(
                "connections", "scan", "--template", "softhsm", "--environment", settings)
            #expect(found.exitCode == 0 && found.output.contains("hsm-c"), "\(found.everything)")
            try await cluster.endpointsInService(["hsm-a", "hsm-b"])
            let added = try await cluster.hsmcluster(
                "connections", "add", "hsm-c", "--template", "softhsm", "--label", "hsm-c", "--environment",
                settings, "--pin-file", cluster.pinFile("hsm-c").path)
            #expect(added.exitCode == 0, "\(added.everything)")
            try await cluster.endpointsInService()
            try await cluster.afterLosing("hsm-c") {}
            let report = try await cluster.checked()
            for endpoint in cluster.endpoints {
                #expect(report.contains("\(endpoint): \(Self.connected)\n"), "\(report)")
            }
            #expect(!report.contains(Self.verified))
        }

        /// What a CMS has before it knows an HSM: its own key store, old master keys, and cards with keys of the last
        /// one.
        private func issueCards(
            _ cluster: LocalCluster
        ) async throws -> [(name: CredentialName, card: SimulatedCard)] {
            let system = try await cluster.afterLosing("hsm-a") {
                try await cluster.addStore("System Keystore", software: true)
            }
            #expect(system.active && system.kind == "software")
            let demo = try cluster.component("404142434445464748494A4B4C4D4E4F", "8BAF47")
            #expect(try await cluster.imported("des-ede2", [demo]).label == "CMS MK 00")
            #expect(try await cluster.generate(algorithm: "des-ede3").label == "CMS MK 01")
            var cards: [(name: CredentialName, card: SimulatedCard)] = []
            for (family, kind) in [(CardFamily.minidriver, CardKeyKind.tripleDES), (.piv, .aes256)] {
                var (name, card) = try await cluster.registerCard(family, kind)
                // No HSM has the master key: the vault answers the card.
                let info = try await cluster.updated(name, &card)
                #expect(info.masterKey == "CMS MK 01" && !info.updateNeeded)
                cards.append((name, card))
            }
            return cards
        }

        /// Step 4: the HSMs become the key store, and the check finds the keys.
        private func moveToTheHSMs(_ cluster: LocalCluster) async throws {
            let store = try await cluster.afterLosing("hsm-b") { try await cluster.addStore("HSM Keystore") }
            #expect(store.active && store.replaced == "System Keystore")
            for label in ["CMS MK 00", "CMS MK 01"] { try await cluster.replicas(of: label) }
            let report = try await cluster.checked()
            for endpoint in cluster.endpoints {
                #expect(report.contains("\(endpoint): \(Self.connected); \(Self.verified)\n"), "\(report)")
            }
        }

        /// Steps 5 to 7: a new master key, made by the HSMs, which is the one in use for good.
        private func generate(_ cluster: LocalCluster) async throws -> MasterKeyAnswer {
            let unasked = try await cluster.hsmcluster("masterkey", "generate", "--algorithm", "aes256")
            #expect(unasked.exitCode == 64, "\(unasked.everything)")
            let key = try await cluster.afterLosing("hsm-c") { try await cluster.generate() }
            #expect(key.label == "CMS MK 4099" && key.active && key.algorithm == "AES256")
            let listed = try await cluster.hsmcluster("masterkey", "list")
            #expect(listed.output.contains("CMS MK 4099 *"), "\(listed.everything)")
            let back = try await cluster.hsmcluster("masterkey", "activate", "CMS MK 01", "--yes")
            #expect(
                back.exitCode == 2 && back.everything.contains("cannot be reactivated"), "\(back.everything)")
            return key
        }

        /// Step 7: the cards need an update, and get it in an administrator's session and with a ticket.
        private func update(
            _ cards: inout [(name: CredentialName, card: SimulatedCard)], _ key: MasterKeyAnswer,
            _ cluster: LocalCluster
        ) async throws {
            func outdated() async throws -> [String] {
                try await cluster.credentials(
                    "list", "--state", "Update needed", as: CredentialListAnswer.self
                ).credentials.map(\.serial)
            }
            #expect(try await outdated().count == cards.count)
            let before = cards.map(\.card.key)
            var (name, card) = cards[0]
            let administrators = try await cluster.afterLosing("hsm-a") {
                try await cluster.updated(name, &card)
            }
            cards[0].card = card
            let ticket = try await cluster.credentials(
                "ticket", cards[1].name.type, cards[1].name.serial, as: IssuedTicket.self
            ).ticket
            (name, card) = cards[1]
            let users = try await cluster.afterLosing("hsm-b") {
                try await cluster.updated(name, &card, ticket: ticket)
            }
            cards[1].card = card
            for info in [administrators, users] {
                #expect(info.masterKey == key.label && !info.updateNeeded && !info.stuck)
            }
            for (old, now) in zip(before, cards.map(\.card)) {
                #expect(now.key != old && now.left == SimulatedCard.tries)
            }
            #expect(try await outdated() == [])
        }
    }
}
