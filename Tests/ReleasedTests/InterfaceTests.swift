import Foundation
import ManagementFixture
import Testing

@testable import ManagementAPI
@testable import hsmcluster

// What people and programs rely on: additions pass, and what would break somebody is named.

@Suite struct InterfaceTests {
    /// What a filter of this folder makes of a description.
    private static func promises(_ filter: String, of description: String) async throws -> Promises {
        let file = Release.root.appending(path: "\(filter).jq").path
        let answer = try await Command.run("/usr/bin/jq", ["-r", "-f", file], input: description)
        try #require(answer.status == 0, "\(answer.standardError)")
        return Promises(answer.standardOutput)
    }

    // The current interfaces are described once for all releases. `_dumpHelp` takes seconds in a debug build, and
    // `--experimental-dump-help` would compute the same text three times.
    private static let commandLine = Task { try await promises("command-line", of: HSMCluster._dumpHelp()) }
    private static let api = Task { try await promises("api", of: OpenAPIDocument.current.get().text) }

    /// Help does not show former spellings, so the program's own function translates them. Starting the program for
    /// each of several hundred commands would take minutes.
    private func respelled(_ text: String) throws -> String {
        var lines: [String] = []
        for line in text.split(separator: "\n") {
            let subject = line.prefix { $0 != " " }
            let words = subject.split(separator: "_").dropFirst().map(String.init)
            // `backup FILE` is selected by its argument.
            let typed = words + (words == ["backup"] ? ["FILE"] : [])
            let selected = try CommandSpelling.current(typed).filter { $0 != "FILE" }
            // Tests/e2e/visibility/test_command_line.py runs these two options.
            let options = line.dropFirst(subject.count).replacing(" --algorithm=", with: " --type=")
                .replacing(" --master=", with: " --master-key=")
            lines.append((["hsmcluster"] + selected).joined(separator: "_") + options)
        }
        return lines.joined(separator: "\n")
    }

    @Test(arguments: Release.all)
    func theCommandLineTakesWhatItTook(release: Release) async throws {
        let text = try release.text("command-line.txt")
        #expect(Promises(text).subjects.count == release.commands)
        let released = Promises(try respelled(text))
        let today = try await Self.commandLine.value
        #expect(released.broken(by: today) == [])
    }

    @Test(arguments: Release.all)
    func theAPITakesAndAnswersWhatItDid(release: Release) async throws {
        let released = Promises(try release.text("api.txt"))
        #expect(released.subjects.count == release.routes)
        let today = try await Self.api.value
        #expect(released.broken(by: today) == [])
    }

    @Test(arguments: [
        ("add <1>! --to=! --to=a --to=b --wait", []), ("add <1> --to= --wait --more=", []),
        ("", ["add is gone"]), ("add <1>! --to=!", ["add: --wait is gone"]),
        ("add <1>! --to=! --wait!", ["add: --wait has to be given"]),
        ("add <1>! <2>! --to=! --wait", ["add: <2> is new and has to be given"]),
        ("add <1>! --to=! --to=b --wait", ["add: --to=a is gone"]),
    ])
    func aCommandThatAsksForMoreOrTakesLessIsABreak(today: String, problems: [String]) {
        #expect(Promises("add <1>! --to=! --to=a --wait").broken(by: Promises(today)) == problems)
    }

    @Test(arguments: [
        ("get body:object body.a:string 200.b:string! 200.c:string", []),
        ("get body:object body.a:string body[].d:string! 200.b:string! 200.c:string! 200.e:string!", []),
        ("get body:object body:array! body.a:string 200.b:string! 200.c:string 200:array!", []),
        ("get body:object body.a:integer 200.b:string! 200.c:string", ["get: body.a:string is gone"]),
        ("get body:object body.a:string 200.b:string 200.c:string", ["get: 200.b:string may be missing"]),
        (
            "get body:object body.a:string body.d:string! 200.b:string! 200.c:string",
            ["get: body.d:string is new and has to be given"]
        ),
    ])
    func aRouteThatAsksForMoreOrAnswersLessIsABreak(today: String, problems: [String]) {
        let released = Promises("get body:object body.a:string 200.b:string! 200.c:string")
        #expect(released.broken(by: Promises(today)) == problems)
    }
}
