// Detecting and checking HSMs, with SoftHSM as the vendor and with programs that misbehave as modules do.

import ClusterModel
import Foundation
import ManagementFixture
import ManagementModel
import Testing

@Suite(.serialized) struct ConnectionCommandTests {
    private struct Scan: Decodable {
        struct Slot: Decodable {
            var label: String?
            var serialNumber: String?
            var flags: [String]
            var uri: String
            var lacks: [String]?
        }
        var module: String
        var template: String?
        var slots: [Slot]
        var error: String?
    }

    private static let module = "/usr/lib/softhsm/libsofthsm2.so"

    /// A SoftHSM with these tokens, and a command line without a cluster.
    private func withTokens(_ labels: [String], _ body: (CommandLine, String) async throws -> Void)
        async throws
    {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let line = try CommandLine(nodes: [server.url], certificates.client)
            defer { line.remove() }
            try FileManager.default.createDirectory(
                atPath: line.folder + "/tokens", withIntermediateDirectories: true)
            let configuration = line.folder + "/softhsm2.conf"
            try Data("directories.tokendir = \(line.folder)/tokens\n".utf8).write(
                to: URL(fileURLWithPath: configuration))
            for label in labels {
                let made = try await Command.run(
                    "/usr/bin/softhsm2-util",
                    ["--init-token", "--free", "--label", label, "--so-pin", "12345678", "--pin", "123456"],
                    environment: ["SOFTHSM2_CONF": configuration])
                #expect(made.status == 0, "\(made.standardError)")
            }
            try await body(line, "SOFTHSM2_CONF=\(configuration)")
        }
    }

    /// A program that a module has made misbehave.
    private func misbehaving(_ line: CommandLine, _ script: String) throws -> String {
        let path = line.folder + "/program-\(UUID().uuidString)"
        try Data("#!/bin/sh\n\(script)\n".utf8).write(to: URL(fileURLWithPath: path))
        try FileManager.default.setAttributes([.posixPermissions: 0o755], ofItemAtPath: path)
        return path
    }

    @Test func slotsAreListedWithLabelSerialNumberAndFlags() async throws {
        try await withTokens(["first", "second one"]) { line, variable in
            let scan = try await line.run(
                "endpoints", "scan", "--template", "softhsm", "--environment", variable, "--output", "json")
            #expect(scan.status == 0, "\(scan.standardError)")
            let answer = try #require(try scan.decoded([Scan].self).first)
            #expect(answer.module.hasSuffix("libsofthsm2.so") && answer.template == "softhsm")
            let tokens = answer.slots.filter { $0.flags.contains("initialized") }
            #expect(Set(tokens.compactMap(\.label)) == ["first", "second one"])
            for token in tokens {
                #expect(token.serialNumber?.count == 16 && token.lacks == nil)
                #expect(token.flags.contains("login required") && token.flags.contains("user PIN set"))
            }
            #expect(tokens.contains { $0.uri.hasPrefix("pkcs11:token=second%20one;serial=") })
            let table = try await line.run(
                "endpoints", "scan", "--module", Self.module, "--environment", variable)
            #expect(table.standardOutput.contains("second one") && !table.standardOutput.contains("123456"))
        }
    }

    @Test func aModuleThatHangsOrCrashesOrTalksIsOnlyAnError() async throws {
        try await withTokens([]) { line, variable in
            for (script, words) in [
                ("sleep 100", "did not respond within"), ("kill -SEGV $$", "terminated the process"),
                ("echo rubbish", "terminated the process"), ("yes", "slot list is too large"),
            ] {
                let scan = try await line.run(
                    "endpoints", "scan", "--module", Self.module, "--module-timeout", "1s",
                    "--token-host-program", try misbehaving(line, script), "--output", "json")
                #expect(scan.status == 1)
                let answer = try #require(try scan.decoded([Scan].self).first)
                #expect(answer.error?.contains(words) == true, "\(script): \(answer.error ?? "-")")
            }
            let missing = try await line.run(
                "endpoints", "scan", "--module", "/nowhere.so", "--output", "json")
            #expect(try missing.decoded([Scan].self).first?.error?.contains("can't be read") == true)
            let text = try await line.run("endpoints", "scan", "--module", "/etc/passwd")
            #expect(text.status == 1 && text.standardOutput.contains("not a usable PKCS#11 module"))
        }
    }

    @Test func aConnectionIsAddedFromATemplateOnceItsTokenWasSeen() async throws {
        try await withTokens(["first", "second"]) { line, variable in
            let common = ["endpoints", "add", "hsm-d", "--template", "softhsm", "--pin-file", "/etc/d.pin"]
            func add(_ rest: String...) async throws -> CommandResult {
                try await Command.run(
                    CommandLine.program, common + ["--environment", variable] + rest,
                    environment: line.environment)
            }
            let ambiguous = try await add()
            #expect(ambiguous.status == 64 && ambiguous.standardError.contains("--label"))
            let unknown = try await add("--label", "third")
            #expect(unknown.status == 64 && unknown.standardError.contains("endpoints scan"))
            let wrong = try await add("--label", "second", "--check-only")
            #expect(wrong.status == 1 && wrong.standardOutput.contains("login: failed"))
            let corrected = try await add("--label", "second", "--check-only", "--pin-corrected")
            #expect(corrected.status == 0, "\(corrected.standardError)")
            #expect(try await add("--label", "second", "--pin-corrected").status == 64)
            let added = try await add("--label", "second", "--output", "json")
            #expect(added.status == 0, "\(added.standardError)")
            #expect(try added.decoded(EndpointStatus.self).name == EndpointName("hsm-d"))
            #expect(added.standardError.contains("for tests only"))
            #expect(try await add("--label", "second", "--token", "pkcs11:token=first").status == 64)
            let noModule = try await line.run("endpoints", "add", "hsm-e", "--pin-file", "/p")
            #expect(noModule.status == 64 && noModule.standardError.contains("--template or --module"))
            let noTemplate = try await line.run(
                "connections", "add", "hsm-f", "--module", Self.module, "--label", "first", "--pin-file",
                "/p",
                "--environment", variable)
            #expect(noTemplate.status == 0, "\(noTemplate.standardError)")
            let odd = try await line.run(
                "endpoints", "add", "hsm-e", "--template", "abacus", "--pin-file", "/p")
            #expect(odd.status == 64 && odd.standardError.contains("endpoints templates"))
        }
    }

    @Test func theCheckSaysThatTheConnectionStandsAndWhichKeysWereVerified() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            await cluster.setAPI(server.url)
            await cluster.beAlone()
            let line = try CommandLine(nodes: [server.url], certificates.client)
            defer { line.remove() }
            let good = try await line.run("connections", "check", "hsm-a")
            #expect(good.status == 0, "\(good.standardError)")
            #expect(
                good.standardOutput == """
                    hsm-a: server connection successfully established; keys successfully verified
                      node 1: passed
                        login: passed: server connection successfully established
                        CMS MK 4099: verified, KCV 66E94B

                    """)
            let all = try await line.run("connections", "check")
            #expect(all.status == 1 && all.standardOutput.contains("hsm-b: not every node has a connection"))
            #expect(all.standardOutput.contains("Enable it."))
            #expect(try await line.run("connections", "check", "hsm-x").status == 2)
            let same = try await line.run("endpoints", "check")
            #expect(same.status == 1 && same.standardOutput == all.standardOutput)
            struct Answer: Decodable {
                var endpoint: String
                var passed: Bool
            }
            for command in ["endpoints", "connections"] {
                let answers = try await line.run(command, "check", "--output", "json").decoded([Answer].self)
                #expect(answers.first { $0.endpoint == "hsm-a" }?.passed == true)
                #expect(answers.first { $0.endpoint == "hsm-b" }?.passed == false)
            }
        }
    }

    @Test func theMainHelpListsOneCommandForHSMs() async throws {
        let help = try await Command.run(CommandLine.program, ["--help"], environment: [:]).standardOutput
        #expect(help.contains("\n  endpoints ") && !help.contains("\n  connections "))
    }

    @Test func theTemplatesAreListed() async throws {
        try await withTokens([]) { line, _ in
            let table = try await line.run("endpoints", "templates")
            #expect(table.status == 0 && table.standardOutput.contains("SECUROSYS_PKCS11_CONF"))
            struct Answer: Decodable {
                var name: String
                var found: String?
                var note: String
            }
            let answers = try await line.run("connections", "templates", "--output", "json")
                .decoded([Answer].self)
            #expect(answers.count == 11)
            #expect(answers.first { $0.name == "softhsm" }?.found?.hasSuffix("libsofthsm2.so") == true)
        }
    }
}
