// `hsmcluster failures`: answers from its tables, without any node.

import Foundation
import ManagementFixture
import Testing

@Suite(.serialized) struct FailuresTests {
    @Test func aValueIsExplainedByNameAndByNumber() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            let named = try await line.run("failures", "explain", "CKR_DEVICE_MEMORY")
            #expect(named.status == 0)
            #expect(named.standardOutput.hasPrefix("CKR_DEVICE_MEMORY (0x31): capacity\n"))
            #expect(named.standardOutput.contains("temporarily out of sessions"))
            #expect(try await line.run("failures", "explain", "0x31").standardOutput == named.standardOutput)
            let vendor = try await line.run(
                "failures", "explain", "0x80000018", "--vendor", "primus", "--output", "json")
            #expect(vendor.standardOutput.contains("\"failureClass\" : \"capacity\""))
            let login = try await line.run("failures", "explain", "pin_incorrect")
            #expect(login.standardOutput.contains("log in: stop without retrying and alert an operator"))
        }
    }

    @Test func allValuesAreListedByClass() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            let all = try await line.run("failures", "list")
            #expect(all.status == 0)
            #expect(all.standardOutput.split(separator: "\n").count > 80)
            let busy = try await line.run("failures", "list", "--class", "capacity")
            let rows = busy.standardOutput.split(separator: "\n").dropFirst()
            #expect(rows.count == 4 && rows.allSatisfy { $0.contains("capacity") })
        }
    }

    @Test(arguments: [
        ["explain", "nonsense"], ["explain", "CKR_OK"], ["explain", "0x31", "--vendor", "acme"],
        ["list", "--class", "odd"], ["list", "--node-config", "/nowhere.yaml"],
        ["list", "--node-config", "/nowhere.yaml", "--endpoint", "hsm-a"],
    ])
    func whatMakesNoSenseIsRefused(arguments: [String]) async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            let result = try await Command.run(
                CommandLine.program, ["failures"] + arguments, environment: line.environment)
            #expect(result.status == 64)
            #expect(!result.standardError.isEmpty && result.standardOutput.isEmpty)
        }
    }
}
