// No layer between a handler and the client's caller turns a change that may take effect into a definite error.

import CertificateFixture
import ClusterModel
import Foundation
import ManagementClient
import ManagementFixture
import ManagementModel
import Testing
import TransportSecurity

@Suite(.serialized) struct UnknownOutcomeTests {
    typealias Code = ManagementError.Code

    /// The error code of a key generation and the steps after it, or nil if they succeed.
    private func generate(
        at nodes: [String], _ identity: TransportIdentity,
        then next: @Sendable (ManagementClient) async throws(ManagementClientError) -> Void = { _ in }
    ) async -> Code? {
        var configuration = ManagementClientConfiguration(
            nodes: nodes, authorityFile: identity.authorityPath,
            certificateFile: identity.certificateChainPath,
            keyFile: identity.privateKeyPath)
        configuration.connectTimeout = .seconds(30)
        configuration.electionPatience = .zero
        do throws(ManagementClientError) {
            try await ManagementClient.with(configuration) { client throws(ManagementClientError) in
                _ = try await client.call(API.generateMasterKey, body: GenerateMasterKey(algorithm: .aes256))
                try await next(client)
            }
            return nil
        } catch {
            return error.clusterError?.code ?? .internalError
        }
    }

    @Test(
        arguments: [
            (nil, nil), (.noQuorum, .outcomeUnknown), (.membershipConflict, .outcomeUnknown),
            (.unauthorized, .outcomeUnknown), (.generationFailed, .generationFailed),
            (.labelTaken, .labelTaken),
        ] as [(Code?, Code?)])
    func onlyAVerdictOfTheNextNodeResolvesAnAttempt(next: Code?, expected: Code?) async throws {
        let (first, second) = (ScriptedCluster(node: NodeID(1)), ScriptedCluster(node: NodeID(2)))
        await first.follow(.fail(ManagementError(.outcomeUnknown, detail: "Scripted.")))
        if let next { await second.follow(.fail(ManagementError(next, detail: "Scripted."))) }
        try await RunningServer.with(first) { one, certificates in
            try await RunningServer.with(second) { two, _ in
                let code = await generate(at: [one.url, two.url], certificates.client)
                #expect(code == expected)
            }
        }
    }

    @Test func aLostConnectionIsNotHiddenByTheNextNodesError() async throws {
        let (first, second) = (ScriptedCluster(node: NodeID(1)), ScriptedCluster(node: NodeID(2)))
        await first.follow(.hang)
        await second.follow(.fail(ManagementError(.noQuorum, detail: "Scripted.")))
        try await RunningServer.with(first) { one, certificates in
            let proxy = try CuttableProxy(target: one.port)
            try await RunningServer.with(second) { two, _ in
                let (nodes, identity) = ([proxy.url, two.url], certificates.client)
                async let pending = generate(at: nodes, identity)
                await first.waitUntilHanging()
                proxy.cut()
                let code = await pending
                #expect(code == .outcomeUnknown)
            }
            await first.release()
        }
    }

    @Test(arguments: [false, true]) func aHandlerFailsDefinitelyOnlyBeforeItsCommit(commits: Bool)
        async throws
    {
        func stub(_ service: inout ClusterService) {
            service.handle(API.generateMasterKey) { _ in
                if commits { RequestWrites.current?.noteCommit() }
                throw ManagementError(.noQuorum, detail: "Scripted.")
            }
        }
        try await RunningServer.with(ScriptedCluster(), stub: stub) { server, certificates in
            let code = await generate(at: [server.url], certificates.client)
            #expect(code == (commits ? Code.outcomeUnknown : Code.noQuorum))
        }
    }

    @Test func aFailedReadDoesNotDenyTheChangeBeforeIt() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            let code = await generate(at: [server.url], certificates.client) {
                client throws(ManagementClientError) in
                await cluster.follow(.fail(ManagementError(.noQuorum, detail: "Scripted.")))
                _ = try await client.call(API.listMasterKeys)
            }
            #expect(code == .outcomeUnknown)
        }
    }
}
