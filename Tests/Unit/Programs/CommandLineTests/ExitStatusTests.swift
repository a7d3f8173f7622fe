// A command exits with 0 only if it did its job, and rejects an option that it would ignore.

import ClusterModel
import Foundation
import ManagementFixture
import ManagementModel
import Testing

@Suite(.serialized) struct ExitStatusTests {
    /// Runs a command with JSON output in a folder that has `cards.csv` and the empty file `empty`. The card type
    /// `staff` exists.
    private func run(_ command: String, stub: (inout ClusterService) -> Void = { _ in }) async throws
        -> CommandResult
    {
        let cluster = ScriptedCluster()
        _ = try await cluster.defineCredentialType(
            DefineCredentialType(name: "staff", family: .minidriver), requestID: RequestID(high: 1, low: 1))
        var result: CommandResult?
        try await RunningServer.with(cluster, stub: stub) { server, certificates in
            let line = try CommandLine(nodes: [server.url], certificates.client)
            defer { line.remove() }
            try Data("serial\n0A1B\n".utf8).write(to: URL(filePath: line.folder + "/cards.csv"))
            try Data().write(to: URL(filePath: line.folder + "/empty"))
            result = try await Command.run(
                "/bin/sh", ["-c", "cd && '\(CommandLine.program)' \(command) --output json"],
                environment: line.environment)
        }
        return try #require(result)
    }

    private func expect(_ result: CommandResult, status: Int32, code: String, mentioning text: String) throws
    {
        let failure = try result.failure()
        #expect(result.status == status && failure["exitStatus"]?.text == "\(status)")
        #expect(failure["code"]?.text == code)
        #expect(failure["detail"]?.text.contains(text) == true, "\(result.standardError)")
    }

    @Test(arguments: [
        ("keys generate k --type foo", "'foo'"), ("keys generate k --type aes256 --use fly", "--use"),
        ("keys adopt --endpoint hsm-a --allow-single-replica", "--allow-single-replica"),
        ("masterkey import --algorithm aes256 --component empty --wrapping aes-kwp", "mutually exclusive"),
        ("credentials update staff 0A --tries-left 3", "--tries-left"),
        ("credentials update staff 0A --abandon --ticket-file empty", "ticket"),
        ("credentials import cards.csv --correct --state Issued", "--correct"),
        ("diversify --master K --method emv --input 00 --sheet S", "--from"),
        ("endpoints qualify hsm-a --site dc-1", "placement"),
        ("failures list --endpoint hsm-a", "--node-config"),
        ("verify --key k --mechanism ECDSA --signature -", "standard input"),
        ("audit verify --max-unsigned 0", "--signer"), ("audit verify --file empty", "no audit records"),
        ("audit verify --file .", "cannot be read"),
    ])
    func usageErrorIsAlsoReportedAsJSON(command: String, text: String) async throws {
        try expect(try await run(command), status: 64, code: "usage", mentioning: text)
    }

    @Test(arguments: [
        ("credentials remove staff 0A1B", "credential-unknown", "0A1B"),
        ("credentials correct staff 0A1B --card-key factory", "credential-unknown", "0A1B"),
        ("credentials types remove stuff", "credential-unknown", "stuff"),
        (
            "credentials import cards.csv --type staff --card-key factory --correct", "incomplete",
            "not registered"
        ),
        ("keys move tls --creator nobody --to web", "invalid-request", "nobody"),
    ])
    func unknownSubjectIsAnError(command: String, code: String, text: String) async throws {
        try expect(try await run(command), status: 2, code: code, mentioning: text)
    }

    @Test(arguments: ["register staff 0A1B", "import cards.csv --type staff"])
    func cardThatIsRegisteredWithOtherValuesIsAnError(command: String) async throws {
        let result = try await run("credentials \(command) --card-key factory") {
            $0.handle(API.registerCredentials) { _ in
                RegistrationResult(added: 0, present: 0, differing: 1, differingSerials: ["0A1B"])
            }
        }
        try expect(result, status: 2, code: "incomplete", mentioning: "1 card skipped")
        #expect(try result.decoded(RegistrationResult.self).differingSerials == ["0A1B"])
    }

    @Test func typeThatExistsWithAnotherMethodIsAnError() async throws {
        let result = try await run("credentials types define staff --family minidriver --method an10922") {
            $0.handle(API.defineCredentialType) { _ in
                CredentialTypeInfo(DefineCredentialType(name: "staff", family: .minidriver), methods: [])
            }
        }
        try expect(result, status: 2, code: "credential-conflict", mentioning: "sp800-108-cmac")
    }

    @Test(arguments: [("finished", 1), ("cancelled", 0)])
    func campaignThatLeavesCardsIsAnError(state: String, failed: Int) async throws {
        let result = try await run("credentials campaign start --wait") {
            $0.handle(API.startCampaign) {
                CampaignInfo(
                    id: $0.id, type: nil, masterKey: "CMS MK 4100", state: state, total: 3, done: 2,
                    failed: failed, problem: nil, startedAt: 0, changedAt: 0)
            }
        }
        try expect(result, status: 1, code: "incomplete", mentioning: "2 of 3")
    }

    @Test func discoveryThatSkipsAnHSMIsAnError() async throws {
        let result = try await run("masterkey discover") {
            $0.handle(API.discoverMasterKeys) { _ in
                Discovery(
                    keys: [], numbering: nil, unseen: [.init(endpoint: EndpointName("hsm-b"), reason: "down")]
                )
            }
        }
        try expect(result, status: 1, code: "incomplete", mentioning: "hsm-b")
    }

    @Test(arguments: [("", true, 0), ("", false, 1), ("--abandon", true, 1), ("--abandon", false, 0)])
    func passphraseCommandReportsWhichPassphraseIsInUse(flag: String, isChanged: Bool, status: Int32)
        async throws
    {
        let store = KeyStoreStatus(name: "soft", active: true, minimumReplicas: 0, masterKeys: 1)
        let result = try await run("keystore change-passphrase soft \(flag)") {
            $0.handle(API.listKeyStores) { _ in
                var pending = store
                pending.passphraseChange = PassphraseChange(confirmedBy: [], waitingFor: [NodeID(1)])
                return [pending]
            }
            $0.handle(API.changePassphrase) {
                var finished = store
                finished.passphraseChangedBy = isChanged ? $0.id : nil
                return finished
            }
        }
        #expect(result.status == status, "\(result.standardError)")
    }
}
