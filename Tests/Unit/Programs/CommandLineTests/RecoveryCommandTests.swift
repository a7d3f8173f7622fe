// The exit statuses of the backup and recovery commands.

import ClusterModel
import Foundation
import ManagementFixture
import ManagementModel
import Testing

@Suite(.serialized) struct RecoveryCommandTests {
    private struct Written: Decodable {
        var confirmed: Bool
    }

    @Test func aBackupWithoutAQuorumIsWrittenButSucceedsOnlyOnRequest() async throws {
        let cluster = ScriptedCluster()
        await cluster.forgetLeader()
        try await CommandLine.with(cluster) { line in
            let file = line.folder + "/cluster.backup"
            let strict = try await line.run("backup", file)
            #expect(strict.status == 3 && FileManager.default.fileExists(atPath: file))
            let allowed = try await line.run("backup", file, "--allow-stale", "--output", "json")
            #expect(try allowed.status == 0 && !allowed.decoded(Written.self).confirmed)
        }
    }

    @Test func aBackupComesFromANodeThatHasAQuorumAndIsNotPruned() async throws {
        let isolated = ScriptedCluster()
        await isolated.forgetLeader()
        try await RunningServer.with(isolated) { first, certificates in
            try await RunningServer.with(ScriptedCluster()) { second, _ in
                let line = try CommandLine(nodes: [first.url, second.url], certificates.client)
                defer { line.remove() }
                let future = "hsmcluster-2999-01-01T000000Z.backup"
                try Data().write(to: URL(fileURLWithPath: "\(line.folder)/\(future)"))
                let result = try await line.run("backup", line.folder, "--keep", "1", "--output", "json")
                #expect(try result.status == 0 && result.decoded(Written.self).confirmed)
                let kept = try FileManager.default.contentsOfDirectory(atPath: line.folder)
                    .filter { $0.hasSuffix(".backup") }
                #expect(kept.count == 1 && kept != [future])
            }
        }
    }

    @Test func aRecoveryThatSkipsAKeyFails() async throws {
        try await CommandLine.with(ScriptedCluster()) { line in
            let recovered = try await line.run("masterkey", "recover", "--yes")
            #expect(recovered.status == 1 && recovered.standardOutput.contains("skipped: HSMCluster key 7"))
            #expect(try await line.run("masterkey", "recover", "--check").status == 0)
        }
    }

    @Test(arguments: [("refill", "read-only", 1), ("take-over", "zeroized", 1), ("take-over", "owned", 0)])
    func allFailsIfItLeavesAnHSMUnusable(command: String, condition: String, expected: Int) async throws {
        let stub = { (service: inout ClusterService) in
            service.handle(API.getRecovery) { _ in
                var status = RecoveryStatus()
                status.tokens = [TokenOwnerInfo(endpoint: EndpointName("hsm-a"), condition: condition)]
                return status
            }
        }
        try await RunningServer.with(ScriptedCluster(), stub: stub) { server, certificates in
            let line = try CommandLine(nodes: [server.url], certificates.client)
            defer { line.remove() }
            let result = try await line.run("endpoints", command, "--all", "--yes")
            #expect(Int(result.status) == expected, "\(result.standardError)")
        }
    }
}
