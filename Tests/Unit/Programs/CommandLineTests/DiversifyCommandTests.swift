// `hsmcluster diversify` for a list of cards, against a scripted cluster.

import ClusterModel
import Foundation
import ManagementFixture
import ManagementModel
import Testing

@Suite(.serialized) struct DiversifyCommandTests {
    /// Runs the command for a file with this content.
    private func with(
        _ cluster: ScriptedCluster = ScriptedCluster(),
        _ body: (
            _ derive: @Sendable (Data, [String]) async throws -> CommandResult, _ results: String
        ) async throws -> Void
    ) async throws {
        try await CommandLine.with(cluster) { line in
            let (cards, results) = (line.folder + "/cards.csv", line.folder + "/results.csv")
            let environment = line.environment
            try await body(
                { content, more in
                    try content.write(to: URL(fileURLWithPath: cards))
                    return try await Command.run(
                        CommandLine.program,
                        [
                            "diversify", "--master", "K", "--method", "an10922", "--from", cards, "--to",
                            results,
                        ]
                            + more, environment: environment)
                }, results)
        }
    }

    /// With its byte order mark, which other ways of reading take off.
    private func text(_ file: String) throws -> String {
        String(decoding: try Data(contentsOf: URL(fileURLWithPath: file)), as: UTF8.self)
    }

    @Test func aListGivesAFileInTheSameOrder() async throws {
        try await with { derive, results in
            let cards = (0..<2_500).map { String(format: "%08d,%06X", $0, $0) }.joined(separator: "\n")
            let done = try await derive(Data("serial,input\n\(cards)\n".utf8), ["--output", "json"])
            #expect(done.status == 0, "\(done.standardError)")
            #expect(done.standardOutput.contains("\"derived\" : 2500"))
            let lines = try JSONDecoder().decode([[String: JSONText]].self, from: Data(text(results).utf8))
            #expect(lines.map { $0["serial"]?.text } == (0..<2_500).map { String(format: "%08d", $0) })
            #expect(lines.map { $0["input"]?.text } == (0..<2_500).map { String(format: "%06X", $0) })
            #expect(lines.allSatisfy { $0["kcv"] == "66E94B" && $0["key"] == nil })
        }
    }

    @Test func linesGoBeforeOptionsAndTextStaysTextInASpreadsheet() async throws {
        try await with { derive, results in
            let content = #"""
                Serial;Holder;Input;Master
                0012;Zoë;0A;
                "=""12E4""";=1+1;0B;"Key ""B"""
                ;;;
                """#
            // As Excel saves it, and as it saves 'Unicode text'.
            let utf16 = Data([0xFF, 0xFE]) + (content.data(using: .utf16LittleEndian) ?? Data())
            for data in [Data("\u{FEFF}\(content)".replacing("\n", with: "\r\n").utf8), utf16] {
                let done = try await derive(data, [])
                #expect(done.status == 0, "\(done.standardError)")
                #expect(
                    try text(results).replacing("\r\n", with: "\n") == #"""
                        \#u{FEFF}serial;holder;input;master;method;bits;kcv
                        "=""0012""";Zoë;0A;K;an10922;128;66E94B
                        "=""12E4""";"=""=1+1""";0B;"Key ""B""";an10922;128;66E94B

                        """#)
            }
        }
    }

    @Test func nothingIsSentWhenALineCannotBeRead() async throws {
        let cluster = ScriptedCluster()
        try await with(cluster) { derive, results in
            let content = """
                input,method,bits
                0A,,
                0,,
                0B,rot13,
                0C,an10922,many
                0D
                0E,an10922,128
                """
            let refused = try await derive(Data(content.utf8), [])
            #expect(refused.status == 64)
            let lines = refused.standardError.split(separator: "\n").filter { $0.contains("cards.csv:") }
            #expect(lines.count == 4)
            for (line, reason) in zip(
                lines, [":3: The input", ":4: 'rot13'", ":5: 'many'", ":6: expected 3 fields, found 1"])
            {
                #expect(line.contains(reason), "\(line)")
            }
            #expect(await cluster.calls == 0)
            #expect(!FileManager.default.fileExists(atPath: results))
            for (content, reason) in [
                ("serial\n1\n", "no column 'input'"),
                ("", "is empty"),
                ("input\n", "no cards"), ("input\n\"0A\n", "quotation mark"),
            ] {
                let refused = try await derive(Data(content.utf8), [])
                #expect(
                    refused.status == 64 && refused.standardError.contains(reason), "\(refused.standardError)"
                )
            }
            let more = try await derive(Data("Input,PIN\n0A,1\n".utf8), [])
            #expect(more.status == 0 && more.standardError.contains("not read: PIN"))
            let latin = try await derive(Data("input,holder\n0A,Zo".utf8) + Data([0xEB]), [])
            #expect(latin.standardError.contains(":2: character"))
        }
    }

    @Test func theFileIsWholeOrNotThere() async throws {
        try await with { derive, results in
            let refused = try await derive(Data("input,master\n0A,\n0B,none\n".utf8), [])
            #expect(
                refused.status == 2 && refused.standardError.contains("cards.csv:3: No usable master key"))
            #expect(!FileManager.default.fileExists(atPath: results))
            try Data("before".utf8).write(to: URL(fileURLWithPath: results))
            #expect(try await derive(Data("input\n0A\n".utf8), ["--reveal"]).status == 77)
            #expect(try text(results) == "before")
            #expect(try await derive(Data("input\n0A\n".utf8), []).status == 0)
            #expect(try text(results).contains("66E94B"))
        }
    }

    @Test func whatPassesIsTriedAgain() async throws {
        let cluster = ScriptedCluster()
        await cluster.follow(.fail(ManagementError(.derivationFailed, detail: "No endpoint.")))
        try await with(cluster) { derive, results in
            async let running = derive(Data("input\n0A\n".utf8), [])
            while await cluster.calls == 0 { try await Task.sleep(for: .milliseconds(20)) }
            await cluster.follow(.answer)
            let done = try await running
            #expect(done.status == 0, "\(done.standardError)")
            #expect(try text(results).contains("66E94B"))
        }
    }

    @Test func filesWithKeysAreForTheirOwnerOnly() async throws {
        let certificates = try await TestCertificates.shared.value
        let server = try await RunningServer(ScriptedCluster(), certificates.node) {
            $0.revealers = ["admin"]
        }
        let line = try CommandLine(nodes: [server.url], certificates.client)
        defer { line.remove() }
        let (cards, results) = (line.folder + "/cards.csv", line.folder + "/results.csv")
        try Data("input\n0A\n".utf8).write(to: URL(fileURLWithPath: cards))
        let done = try await line.run(
            "diversify", "--master", "K", "--method", "an10922", "--from", cards, "--to", results, "--reveal")
        #expect(done.status == 0 && !done.standardOutput.replacing(line.folder, with: "").contains("0A"))
        let mode = try FileManager.default.attributesOfItem(atPath: results)[.posixPermissions] as? Int
        #expect(mode == 0o600)
        #expect(try text(results).hasSuffix("66E94B,0A\r\n"))
        let itself = try await line.run(
            "diversify", "--master", "K", "--method", "an10922", "--from", cards, "--to", cards)
        #expect(itself.status == 64 && itself.standardError.contains("is also the input file"))
        try await server.stop()
    }

    @Test func oneCardNeedsAllThreeOptionsAndAListItsFiles() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            let missing = try await line.run("diversify", "--method", "an10922", "--input", "0A")
            #expect(missing.status == 64 && missing.standardError.contains("--master"))
            #expect(try await line.run("diversify", "--from", "cards.csv").status == 64)
            #expect(
                try await line.run("diversify", "--master", "K", "--method", "emv", "--input", "0").status
                    == 64)
        }
    }
}
