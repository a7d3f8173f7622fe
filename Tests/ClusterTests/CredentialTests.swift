import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import Testing

// Cards with real processes, real tokens and a simulated card: registration, lists, updates, tickets, campaigns.

struct CredentialAnswer: Decodable, Sendable {
    let serial: String
    let status: [String]
    let masterKey: String?
    let updateNeeded: Bool
    let stuck: Bool
}

struct CredentialListAnswer: Decodable, Sendable {
    let credentials: [CredentialAnswer]
    let next: String?
    let inUse: Int
    let updateNeeded: Int
}

struct CampaignAnswer: Decodable, Sendable {
    let state: String
    let total: Int
    let done: Int
    let failed: Int
}

struct RegistrationAnswer: Decodable, Sendable {
    let added: Int
    let present: Int
}

extension LocalCluster {
    /// A client of the management API for all nodes.
    func client() throws -> ManagementClient {
        var configuration = ManagementClientConfiguration(
            nodes: (1...nodes).map { "https://127.0.0.1:\(basePort + 100 + $0)" },
            authorityFile: directory.appending(path: "ca/ca.pem").path,
            certificateFile: directory.appending(path: "client/admin.pem").path,
            keyFile: directory.appending(path: "client/admin.key").path)
        configuration.changePatience = .seconds(8)
        return try ManagementClient(configuration)
    }

    /// Runs `hsmcluster credentials …` until it is done; what invites to ask again is asked again.
    func credentials<Answer: Decodable & Sendable>(
        _ arguments: String..., as type: Answer.Type
    ) async throws -> Answer {
        try await eventually("credentials \(arguments)", within: .seconds(60)) {
            let outcome = try await Command.run(
                Place.programs.appending(path: "hsmcluster").path,
                ["credentials"] + arguments + ["--output", "json"],
                environment: ["HSMCLUSTER_CONFIG": try clientConfiguration(nil)])
            guard outcome.exitCode == 0 else { throw CommandError(description: outcome.everything) }
            return try decode(type, from: outcome)
        }
    }

    /// Gives a card its new key, however often it takes.
    func updated(
        _ name: CredentialName, _ card: inout SimulatedCard, ticket: String? = nil
    ) async throws -> CredentialInfo {
        let client = try client()
        var last: (any Error)?
        for _ in 0..<40 {
            card.insert()
            do {
                let info = try await client.update(name, card: &card, ticket: ticket)
                await client.shutdown()
                return info
            } catch {
                last = error
                // A ticket ends with its update, of which the client may not have heard.
                if ticket != nil, let info = try? await client.call(API.getCredential, name),
                    info.update == nil,
                    !info.updateNeeded
                {
                    await client.shutdown()
                    return info
                }
                try await Task.sleep(for: .milliseconds(300))
            }
        }
        await client.shutdown()
        throw CommandError(description: "the update does not come to its end: \(last.map { "\($0)" } ?? "")")
    }

    /// A type of cards and one of them with its factory key.
    func registerCard(_ family: CardFamily, _ kind: CardKeyKind) async throws -> (
        CredentialName, SimulatedCard
    ) {
        let type = "\(family.rawValue)-\(kind.rawValue)"
        _ = try await credentials(
            "types", "define", type, "--family", family.rawValue, "--card-key", kind.rawValue,
            as: CredentialTypeInfo.self)
        let serial = (family == .piv ? "0A1B" : "0A1C") + Hex.encode([kind.pivAlgorithm]).uppercased()
        _ = try await credentials(
            "register", type, serial, "--card-key", "factory", as: RegistrationAnswer.self)
        let card = SimulatedCard(family, kind, factory: family == .piv ? .counting : .zero)
        return (CredentialName(type: type, serial: serial), card)
    }
}

extension ClusterScenarios {
    @Suite struct CredentialTests {
        @Test func cardsOfEveryKindGetTheirKeysAndNeedNewOnesAfterANewMasterKey() async throws {
            try await withCluster { cluster in
                for (family, kind) in [
                    (CardFamily.minidriver, CardKeyKind.tripleDES), (.minidriver, .aes128),
                    (.piv, .tripleDES),
                    (.piv, .aes192), (.piv, .aes256),
                ] {
                    var (name, card) = try await cluster.registerCard(family, kind)
                    let factory = card.key
                    let first = try await cluster.updated(name, &card)
                    #expect(first.masterKey == "CMS MK 4099" && first.status.contains("Initiated"))
                    #expect(card.key != factory && !card.isBlocked)
                    // Once more is no change.
                    let derived = card.key
                    _ = try await cluster.updated(name, &card)
                    #expect(card.key == derived)
                }
                _ = try await cluster.generate(algorithm: "aes128")
                let needed = try await cluster.credentials(
                    "list", "--state", "Update needed", as: CredentialListAnswer.self)
                #expect(needed.credentials.count == 5 && needed.updateNeeded == 5)
            }
        }

        /// The card is pulled before and behind every step of its update, with and without telling its counter.
        @Test(arguments: [CardFamily.minidriver, .piv])
        func aCardThatIsPulledAtAnyStepIsNeverBlockedAndGetsItsKey(_ family: CardFamily) async throws {
            try await withCluster { cluster in
                var (name, card) = try await cluster.registerCard(family, .tripleDES)
                _ = try await cluster.updated(name, &card)
                let client = try cluster.client()
                for step in 0..<5 {
                    for isAfter in [false, true] {
                        _ = try await cluster.generate()
                        card.insert()
                        card.tellsTries = step % 2 == 0
                        card.pulled = (step, isAfter)
                        await #expect(throws: CardPulled.self) { try await client.update(name, card: &card) }
                        let before = card.left
                        let info = try await cluster.updated(name, &card)
                        #expect(!info.updateNeeded && !info.stuck)
                        #expect(before >= 2 && card.left == SimulatedCard.tries)
                    }
                }
                await client.shutdown()
            }
        }

        /// The leader dies between any two steps.
        @Test func anUpdateSurvivesTheLeaderAtEveryStep() async throws {
            try await withCluster { cluster in
                var (name, card) = try await cluster.registerCard(.piv, .aes256)
                _ = try await cluster.updated(name, &card)
                for step in 0..<5 {
                    _ = try await cluster.generate()
                    let leader = try await cluster.newLeader()
                    card.insert()
                    card.onStep = { now in
                        if now == step { try await cluster.kill("node", "\(leader)") }
                    }
                    let client = try cluster.client()
                    let result = try? await client.update(name, card: &card)
                    await client.shutdown()
                    if result == nil { _ = try await cluster.updated(name, &card) }
                    #expect(!card.isBlocked && card.left == SimulatedCard.tries)
                    let shown = try await cluster.credentials(
                        "show", name.type, name.serial, as: CredentialAnswer.self)
                    #expect(!shown.updateNeeded && !shown.stuck)
                    try await cluster.start("node", "\(leader)")
                    try await cluster.allNodesLinked()
                    try await cluster.endpointsInService()
                }
            }
        }

        @Test func aTicketLetsTheUsersClientUpdateItsCardOnceAndNoOther() async throws {
            try await withCluster { cluster in
                var (name, card) = try await cluster.registerCard(.minidriver, .tripleDES)
                let client = try cluster.client()
                let issued = try await cluster.credentials(
                    "ticket", name.type, name.serial, "--hours", "1", as: IssuedTicket.self)
                let other = CredentialName(type: name.type, serial: "0B")
                _ = try await cluster.credentials("register", name.type, "0B", as: RegistrationAnswer.self)
                await #expect(throws: ManagementClientError.self) {
                    try await client.call(
                        API.beginUpdate, other, ticket: issued.ticket, requestID: RequestID(high: 1, low: 1))
                }
                let info = try await client.update(name, card: &card, ticket: issued.ticket)
                #expect(info.masterKey == "CMS MK 4099")
                await #expect(throws: ManagementClientError.self) {
                    try await client.call(
                        API.beginUpdate, name, ticket: issued.ticket, requestID: RequestID(high: 1, low: 2))
                }
                await client.shutdown()
            }
        }

        /// The list is as another CMS exports it for Excel: UTF-16, titles, its own headings, serial numbers in groups.
        @Test func twoCommandsRegisterTheCardsOfAnotherCMSAndACampaignPreparesThemThoughLeadersDie()
            async throws
        {
            try await withCluster { cluster in
                let file = cluster.directory.appending(path: "export.csv")
                let lines = (0..<5_000).map { number in
                    let bytes = String(format: "%08X", number * 7)
                    let serial = stride(from: 0, to: 8, by: 2).map { bytes.dropFirst($0).prefix(2) }
                    return "\(number + 1);\(serial.joined(separator: " "));\"Jürgen; \(number)\";Issued;7"
                }
                let titles = [
                    "Smart Card Repository", "Exported 2026-12-01", "", "No.;CSN;Card Holder;States;Dept",
                ]
                let text = (titles + lines).joined(separator: "\r\n")
                try #require(text.data(using: .utf16)).write(to: file)
                _ = try await cluster.credentials(
                    "types", "define", "staff", "--family", "minidriver", as: CredentialTypeInfo.self)
                let columns = ["--column", "serial=CSN", "--column", "holder=Card Holder"]
                let first = try await cluster.credentials(
                    "import", file.path, "--type", "staff", "--card-key", "active", columns[0], columns[1],
                    columns[2], columns[3], as: RegistrationAnswer.self)
                #expect(first.added + first.present == 5_000)
                let again = try await cluster.credentials(
                    "import", file.path, "--type", "staff", "--card-key", "active", columns[0], columns[1],
                    columns[2], columns[3], as: RegistrationAnswer.self)
                #expect(again.added == 0 && again.present == 5_000)
                _ = try await cluster.generate()
                _ = try await cluster.credentials("campaign", "start", as: [CampaignAnswer].self)
                for _ in 0..<2 {
                    let leader = try await cluster.newLeader()
                    try await cluster.kill("node", "\(leader)")
                    try await cluster.newLeader(otherThan: leader)
                    try await cluster.start("node", "\(leader)")
                    try await cluster.allNodesLinked()
                }
                let finished = try await eventually("the campaign's end", within: .seconds(120)) {
                    let campaigns = try await cluster.credentials(
                        "campaign", "list", as: [CampaignAnswer].self)
                    return campaigns.first { $0.state == "finished" }
                }
                #expect(finished.total == 5_000 && finished.done == 5_000 && finished.failed == 0)
                let page = try await cluster.credentials(
                    "list", "--state", "Update under way", "--limit", "10", as: CredentialListAnswer.self)
                #expect(page.credentials.count == 10 && page.updateNeeded == 5_000)
            }
        }
    }
}
