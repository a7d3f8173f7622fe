// `hsmcluster endpoints`, as people and scripts run it.

import ClusterModel
import Foundation
import ManagementFixture
import ManagementModel
import Testing

@Suite(.serialized) struct EndpointCommandTests {
    private struct Answer: Decodable {
        var node: Int
        var passed: Bool
        var error: String?
    }

    @Test func anEndpointIsAddedWithAReferenceToItsPIN() async throws {
        let cluster = ScriptedCluster()
        try await CommandLine.with(cluster) { line in
            let added = try await line.run(
                "endpoints", "add", "hsm-d", "--module", "/usr/lib/m.so", "--token", "pkcs11:token=d",
                "--pin-file", "/etc/d.pin", "--environment", "SOFTHSM2_CONF=/etc/d.conf", "--sessions", "8",
                "--output", "json")
            #expect(added.status == 0, "\(added.standardError)")
            #expect(try added.decoded(EndpointStatus.self).state == .receivingKeys)
            let list = try await line.run("endpoints", "list")
            #expect(list.standardOutput.contains("hsm-d     receiving keys"))
            let again = try await line.run(
                "endpoints", "add", "hsm-d", "--module", "/usr/lib/m.so", "--token", "pkcs11:token=d",
                "--pin-credential", "d.pin")
            #expect(again.status == 2 && again.standardError.contains("exists"))
        }
    }

    @Test(arguments: [
        [], ["--pin-file", "/p", "--pin-environment", "P"], ["--pin-environment", "not a name"],
        ["--pin-file", "relative"], ["--pin-file", "/p", "--environment", "novalue"],
        ["--pin-file", "/p", "--environment", "A=1", "--environment", "A=2"],
        ["--pin-file", "/p", "--weight", "0"],
    ]) func whatCannotBeIsRefusedBeforeAnybodyIsAsked(rest: [String]) async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            let line = try CommandLine(nodes: [server.url], certificates.client)
            defer { line.remove() }
            let arguments =
                ["endpoints", "add", "hsm-d", "--module", "/m.so", "--token", "pkcs11:token=d"] + rest
            let result = try await Command.run(CommandLine.program, arguments, environment: line.environment)
            #expect(result.status == 64, "\(result.standardError)")
            #expect(await cluster.calls == 0)
        }
    }

    @Test func drainingAndEnablingShowTheNewState() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            let drained = try await line.run("endpoints", "drain", "hsm-b")
            #expect(drained.status == 0 && drained.standardOutput.contains("drained"))
            let enabled = try await line.run("endpoints", "enable", "hsm-b", "--output", "json")
            #expect(try enabled.decoded(EndpointStatus.self).inService)
            #expect(try await line.run("endpoints", "drain", "hsm-x").status == 2)
        }
    }

    @Test func removingAsksFirstAndMayBeRefused() async throws {
        let cluster = ScriptedCluster()
        try await CommandLine.with(cluster) { line in
            let unasked = try await line.run("endpoints", "remove", "hsm-b")
            #expect(unasked.status == 64 && unasked.standardError.contains("--yes"))
            #expect(await cluster.calls == 0)
            let declined = try await line.runOnTerminal(typing: "n\n", "endpoints", "remove", "hsm-b")
            #expect(declined.status == 1)
            // The list of endpoints has been read for the warning, and nothing has been changed.
            #expect(await cluster.calls == 1)
            #expect(await cluster.requestIDs.isEmpty)
            let removed = try await line.runOnTerminal(typing: "y\n", "endpoints", "remove", "hsm-b")
            #expect(await cluster.requestIDs.count == 1)
            #expect(removed.status == 0 && removed.standardOutput.contains("removed"))
            let needed = try await line.run("endpoints", "remove", "hsm-a", "--yes", "--output", "json")
            #expect(needed.status == 2)
            #expect(try needed.failure()["code"] == "endpoint-needed")
            #expect(try await line.run("endpoints", "remove", "hsm-a", "--yes", "--force").status == 0)
        }
    }

    @Test func everyNodeIsAskedForItsCheck() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            await cluster.setAPI(server.url)
            let line = try CommandLine(nodes: [server.url], certificates.client)
            defer { line.remove() }
            let good = try await line.run("endpoints", "check", "hsm-a", "--timeout", "5s")
            // Node 2 does not answer: the check as a whole has failed.
            #expect(good.status == 1)
            #expect(
                good.standardOutput.hasPrefix(
                    """
                    node 1: passed
                      login: passed: server connection successfully established
                      CMS MK 4099: verified, KCV 66E94B
                    node 2: not checked:
                    """))
            let bad = try await line.run(
                "endpoints", "check", "hsm-b", "--timeout", "5s", "--output", "json")
            #expect(bad.status == 1)
            let answers = try bad.decoded([Answer].self)
            #expect(answers.map(\.node) == [1, 2] && answers.map(\.passed) == [false, false])
            #expect(answers[0].error == nil && answers[1].error != nil)
            #expect(try await line.run("endpoints", "check", "hsm-x", "--timeout", "5s").status == 1)
        }
    }

    @Test func anEndpointThatNobodyKnowsIsAMistakeOfTheCaller() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            await cluster.setAPI(server.url)
            await cluster.beAlone()
            let line = try CommandLine(nodes: [server.url], certificates.client)
            defer { line.remove() }
            let unknown = try await line.run("endpoints", "check", "hsm-x", "--output", "json")
            #expect(unknown.status == 2)
            #expect(try unknown.failure()["code"] == "endpoint-unknown")
        }
    }

    @Test func staleListsNeedNoQuorumAndSayHowOldTheyAre() async throws {
        let cluster = ScriptedCluster()
        await cluster.follow(.fail(ManagementError(.noQuorum, detail: "one of three")))
        try await CommandLine.with(cluster) { line in
            #expect(try await line.run("endpoints", "list", "--timeout", "2s").status == 3)
            for noun in ["endpoints", "keystore", "masterkey"] {
                let stale = try await line.run(noun, "list", "--stale")
                #expect(stale.status == 0, "\(stale.standardError)")
                #expect(
                    stale.standardError
                        == "stale: local state of node 1, up to log entry 41; last leader contact 1500 ms ago.\n"
                )
            }
            let json = try await line.run("endpoints", "list", "--stale", "--output", "json")
            let answer = try json.decoded(StaleAnswer<[EndpointStatus]>.self)
            #expect(answer.asOf == LogIndex(41) && answer.value.count == 2)
        }
    }

    @Test func theNewCommandsAreInHelpAndCompletion() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            let help = try await line.run("endpoints", "--help")
            let completion = try await line.run("completion", "bash")
            for verb in ["add", "drain", "enable", "remove", "check", "retry-login"] {
                #expect(help.standardOutput.contains("  \(verb)"))
                #expect(completion.standardOutput.contains(verb))
            }
            #expect(completion.standardOutput.contains("--pin-credential"))
        }
    }
}
