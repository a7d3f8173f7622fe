// `hsmcluster credentials` against a scripted cluster.

import ClusterModel
import Foundation
import ManagementFixture
import ManagementModel
import PKCS11
import PasswordHash
import Testing

@Suite(.serialized) struct CredentialCommandTests {
    @Test func cardsAreRegisteredListedAndRetired() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            let defined = try await line.run(
                "credentials", "types", "define", "staff", "--family", "minidriver")
            #expect(defined.status == 0)
            let registered = try await line.run(
                "credentials", "register", "staff", "0A", "--holder", "A. Example", "--state", "assigned")
            #expect(registered.standardOutput == "Registered 1 new, 0 already registered\n")
            let list = try await line.run("credentials", "list")
            #expect(
                list.standardOutput == """
                    TYPE   SERIAL  HOLDER      MASTER KEY   STATUS
                    staff  0A      A. Example  CMS MK 4099  Assigned

                    """)
            let unasked = try await line.run("credentials", "retire", "staff", "0A")
            #expect(unasked.status == 64)
            let retired = try await line.run(
                "credentials", "retire", "staff", "0A", "--yes", "--output", "json")
            #expect(retired.status == 0 && retired.standardOutput.contains("\"Retired\""))
            #expect(try await line.run("credentials", "show", "staff", "FF").status == 2)
            #expect(
                try await line.run("credentials", "register", "staff", "0B", "--state", "lost").status == 2)
        }
    }

    @Test func aFileIsImportedAndMistakesInItHaveTheirLine() async throws {
        let file = FileManager.default.temporaryDirectory.appending(path: "cards-\(UUID().uuidString).csv")
        defer { try? FileManager.default.removeItem(at: file) }
        try await CommandLine.with(ScriptedCluster()) { line in
            _ = try await line.run("credentials", "types", "define", "staff", "--family", "piv")
            var text = "serial,holder,states\r\n"
            for number in 0..<1_200 {
                text += "\(1_000 + number),\"Card \"\"\(number)\"\", new\",Assigned;Issued\r\n"
            }
            try Data(text.utf8).write(to: file)
            let imported = try await line.run("credentials", "import", file.path, "--type", "staff")
            #expect(imported.standardOutput == "Registered 1200 new, 0 already registered\n")
            let again = try await line.run(
                "credentials", "import", file.path, "--type", "staff", "--output", "json")
            #expect(again.standardOutput.contains("\"present\" : 1200"))
            let shown = try await line.run("credentials", "show", "staff", "1001", "--output", "json")
            #expect(shown.standardOutput.contains(#""holder" : "Card \"1\", new""#))
            try Data("serial,holder\n01,A\n02\n".utf8).write(to: file)
            let broken = try await line.run("credentials", "import", file.path, "--type", "staff")
            #expect(broken.status == 64 && broken.standardError.contains(":3:"))
            try Data("number\n01\n".utf8).write(to: file)
            #expect(try await line.run("credentials", "import", file.path, "--type", "staff").status == 64)
        }
    }

    /// As spreadsheets save them.
    @Test func listsOfCardsAreReadWithAnySeparatorAndNoSerialNumberIsGuessed() async throws {
        let file = FileManager.default.temporaryDirectory.appending(path: "cards-\(UUID().uuidString).csv")
        defer { try? FileManager.default.removeItem(at: file) }
        try await CommandLine.with(ScriptedCluster()) { line in
            _ = try await line.run("credentials", "types", "define", "staff", "--family", "piv")
            func imported(_ bytes: Data) async throws -> CommandResult {
                try bytes.write(to: file)
                return try await line.run("credentials", "import", file.path, "--type", "staff")
            }
            let texts = [
                "\u{FEFF}serial,holder\r\n01,A\r\n", "serial;holder\r\n02 ;B\r\n", "Serial\tHolder\r03\tC\r",
            ]
            for text in texts {
                #expect(
                    try await imported(Data(text.utf8)).standardOutput
                        == "Registered 1 new, 0 already registered\n")
            }
            let utf16 = try #require("serial,holder\r\n04,Müller\r\n".data(using: .utf16))
            #expect(try await imported(utf16).standardOutput == "Registered 1 new, 0 already registered\n")
            let refused: [(Data, String)] = [
                (Data("serial,holder\n05,M".utf8) + [0xFC], ":2: character 5 is not UTF-8"),
                (Data("serial,serial\n06,07\n".utf8), "more than one column matches 'serial'"),
                (
                    Data("serial\n08\n1.23457E+15\n".utf8),
                    ":3: the serial number '1.23457E+15' has lost digits"
                ),
                (Data("serial;holder\n1,23457E+15;D\n".utf8), ":2: the serial number"),
            ]
            for (bytes, reason) in refused {
                let answer = try await imported(bytes)
                #expect(answer.status == 64 && answer.standardError.contains(reason))
            }
        }
    }

    /// As other systems export them, with titles, their own headings and serial numbers in groups.
    @Test func listsOfOtherSystemsAreReadAsTheyAre() async throws {
        try await withList { line, imported in
            let texts = [
                "Cards in use\n\nCSN;Card Holder;Dept\n0x0A1B;Zoë;7\n", "CSN,Dept,HOLDER\n0A 1C,7,Zoë\n",
                "Exported by Ann\nDept|CSN|holder\n7|0a:1d|Zoë\n", "CSN\tHolder\n0A-1E\tZoe\u{308}\n",
                "sep=;\n CSN ; Holder \n\"0A1F\" ; \"Zoë\"\n;;\n",
            ]
            for text in texts {
                let answer = try await imported(Data(text.utf8), ["--column", "serial=CSN"])
                #expect(
                    answer.standardOutput == "Registered 1 new, 0 already registered\n",
                    "\(answer.standardError)")
            }
            for serial in ["0A1B", "0A1C", "0A1D", "0A1E", "0A1F"] {
                let card = try await line.run("credentials", "show", "staff", serial, "--output", "json")
                #expect(card.standardOutput.contains("\"holder\" : \"Zoë\""))
            }
            let noted = try await imported(Data(texts[0].utf8), ["--column", "serial=CSN"])
            #expect(noted.standardError.contains("not read: Dept"))
            let windows = Data("serial,holder\n0A20,Zo".utf8) + [0xEB]
            #expect(try await imported(windows, []).standardError.contains("--encoding windows-1252"))
            #expect(try await imported(windows, ["--encoding", "windows-1252"]).status == 0)
            let card = try await line.run("credentials", "show", "staff", "0A20")
            #expect(card.standardOutput.contains("Holder: Zoë"))
        }
    }

    @Test func everyLineThatMayBeWrongIsNamedBeforeACardIsSent() async throws {
        try await withList { line, imported in
            let text = """
                serial,holder,states,key,type
                0A1B2C30,Ann,,,
                1234567,Bob,,,
                123456,Cid,,,
                0A1B2C31,Dan,lost,,
                0A1B2C32,Eve,,CMS MK 1,
                0A1B2C30,Fay,,,
                12345678.0,Gus,,,
                0A1B2C33,Hal,,,Guests
                0A1B2C34,Ida,issued,FACTORY,STAFF
                """
            let refused = try await imported(Data(text.utf8), [])
            let reasons = [
                ":3: the serial number '1234567' has 7 digits", ":4: the serial number '123456' is shorter",
                ":5: ", ":6: the key must be", ":7: the card '0A1B2C30' is also on line 2",
                ":8: the serial number '12345678.0' was saved as a floating-point number",
                ":9: unknown card type 'Guests'",
            ]
            let lines = refused.standardError.split(separator: "\n").filter { $0.contains("cards.csv:") }
            #expect(refused.status == 64 && lines.count == reasons.count)
            for (line, reason) in zip(lines, reasons) { #expect(line.contains(reason), "\(line)") }
            #expect(refused.standardError.contains("Invalid rows: 7."))
            let list = try await line.run("credentials", "list")
            #expect(list.standardOutput == "No matching cards.\n")
            let short = Data("serial\n0A1B2C30\n123456\n".utf8)
            let checked = try await imported(short, ["--mixed-lengths", "--card-key", "factory", "--check"])
            #expect(checked.standardOutput.contains("staff  2"))
            #expect(try await line.run("credentials", "list").standardOutput == "No matching cards.\n")
        }
    }

    @Test func whoeverDoesNotSayWhichKeyCardsHaveIsWarnedAndCanPutItRight() async throws {
        try await withList { line, imported in
            let list = Data("serial\n11111111\n".utf8)
            #expect(try await imported(list, []).standardError.contains("warning: neither --card-key"))
            let corrected = try await imported(list, ["--card-key", "factory", "--correct"])
            #expect(corrected.standardOutput == "Corrected 1 card\n", "\(corrected.standardError)")
            #expect(!corrected.standardError.contains("warning"))
            let card = try await line.run("credentials", "show", "staff", "11111111")
            #expect(card.standardOutput.contains("Key: factory key"))
            #expect(try await imported(list, ["--correct"]).status == 64)
            #expect(try await imported(list, ["--take-back"]).standardOutput == "Removed 1 card\n")
            #expect(try await line.run("credentials", "show", "staff", "11111111").status == 2)
        }
    }

    @Test func aListSaysWhatIsNotedOfItsCardsAndWhoGetsATicket() async throws {
        try await withList { line, imported in
            _ = try await imported(Data("serial,holder\n0A1B2C30,Ann\n0A1B2C31,Bob\n".utf8), [])
            let list = line.folder + "/changes.csv"
            func changes(_ text: String, _ arguments: String...) async throws -> CommandResult {
                try Data(text.utf8).write(to: URL(fileURLWithPath: list))
                return try await Command.run(
                    CommandLine.program, ["credentials", "changes", list, "--type", "staff"] + arguments,
                    environment: line.environment)
            }
            let unknown = try await changes("serial,holder\n0A1B2C31,Eve\n0A1B2C32,Cid\n")
            #expect(
                unknown.status == 2
                    && unknown.standardError.contains(":3: the card '0A1B2C32' is not registered"))
            let noted = try await changes(
                "CSN;Holder;States\r\n0A 1B 2C 30;Zoë;\r\n0A1B2C31;;Issued\r\n", "--column",
                "serial=CSN", "--add", "Assigned")
            #expect(noted.status == 0 && noted.standardOutput == "Changed 2 cards; 0 unchanged.\n")
            let cards = try await line.run("credentials", "list")
            #expect(cards.standardOutput.contains("Zoë") && cards.standardOutput.contains("Bob"))
            #expect(cards.standardOutput.contains("Assigned,Issued"))
            // Nothing is changed when a line is wrong, and nobody is retired by the way.
            let wrong = try await changes("serial,holder,states\n0A1B2C30,Dan,\n0A1B2C31,Eve,lost\n")
            #expect(wrong.status == 64 && wrong.standardError.contains("changes.csv:3: "))
            #expect(try await changes("serial\n0A1B2C30\n", "--retire").status == 64)
            #expect(try await changes("serial,holder\n0A1B2C30,\n", "--clear").status == 0)
            let cleared = try await line.run("credentials", "show", "staff", "0A1B2C30")
            #expect(cleared.standardOutput.contains("Holder: -\n"))

            _ = try await line.run("credentials", "update", "staff", "0A1B2C30")
            let issued = try await line.run(
                "credentials", "tickets", list, "--type", "staff", "--to", line.folder + "/tickets")
            #expect(issued.standardOutput.hasPrefix("Issued tickets for 1 card"))
            let ticket = try String(
                contentsOfFile: line.folder + "/tickets/staff-0A1B2C30.ticket", encoding: .utf8)
            #expect(ticket.contains("abababab"))
        }
    }

    @Test func aTypesKeyAndAMasterKeysCommentChangeLater() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            let defined = try await line.run(
                "credentials", "types", "define", "badge", "--family", "piv", "--card-key", "aes128",
                "--factory-key", "ACME 2026")
            #expect(defined.standardOutput.contains("ACME 2026"))
            let moved = try await line.run("credentials", "types", "set-key", "badge", "--card-key", "aes256")
            #expect(moved.standardOutput.contains("aes256"))
            _ = try await line.run("masterkey", "generate", "--algorithm", "aes256", "--yes")
            let keys = try await line.run("masterkey", "list", "--output", "json")
            let label = try #require(keys.standardOutput.firstMatch(of: #/"label" : "([^"]+)"/#)?.1)
            let noted = try await line.run("masterkey", "comment", String(label), "old cards")
            #expect(noted.status == 0 && noted.standardOutput.contains("old cards"))
            #expect(try await line.run("masterkey", "comment", "CMS MK 1", "x").status == 2)
        }
    }

    private typealias Import = (Data, [String]) async throws -> CommandResult

    private func withList(_ body: (CommandLine, Import) async throws -> Void) async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            _ = try await line.run("credentials", "types", "define", "staff", "--family", "minidriver")
            let file = line.folder + "/cards.csv"
            try await body(line) { data, arguments in
                try data.write(to: URL(fileURLWithPath: file))
                return try await Command.run(
                    CommandLine.program, ["credentials", "import", file, "--type", "staff"] + arguments,
                    environment: line.environment)
            }
        }
    }

    @Test func passwordsAndTokensAreReadWithoutWhatAnEditorPutAroundThem() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            for password in [
                "password-of-a-test\r\n", "\u{FEFF}password-of-a-test", "password-of-a-test \t\n",
            ] {
                let made = try await Command.run(
                    CommandLine.program, ["users", "hash"], environment: line.environment, input: password)
                let hash = made.standardOutput.trimmingCharacters(in: .newlines)
                var bytes = Array("password-of-a-test".utf8)
                guard let secret = SecretBytes(moving: &bytes) else { return }
                let isSame = PasswordHash.matches(secret, hash)
                #expect(isSame)
            }
        }
    }

    @Test func theStepsOfAnUpdateAreCommands() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            _ = try await line.run("credentials", "types", "define", "staff", "--family", "minidriver")
            _ = try await line.run("credentials", "register", "staff", "0A")
            let answer = try await line.run(
                "credentials", "unblock", "staff", "0A", "--challenge", "A892D75601617C5D")
            #expect(answer.standardOutput == "Response for attempt 1 (current key): a892d75601617c5d\n")
            let risky = try await line.run(
                "credentials", "update", "staff", "0A", "--challenge", "A892D75601617C5D", "--tries-left", "1"
            )
            #expect(risky.status == 2 && risky.standardError.contains("could block the card"))
            #expect(
                try await line.run("credentials", "report", "staff", "0A", "--attempt", "1", "--accepted")
                    .status
                    == 0)
            #expect(try await line.run("credentials", "report", "staff", "0A", "--attempt", "1").status == 64)
            let key = try await line.run("credentials", "update", "staff", "0A", "--new-key", "1")
            #expect(key.standardOutput.hasPrefix("key (des-ede3): 00"))
            let ticket = try await line.run("credentials", "ticket", "staff", "0A", "--output", "json")
            #expect(ticket.standardOutput.contains("abababab"))
            let campaign = try await line.run("credentials", "campaign", "start", "--wait")
            #expect(campaign.standardOutput.contains("3 of 3"))
        }
    }
}
