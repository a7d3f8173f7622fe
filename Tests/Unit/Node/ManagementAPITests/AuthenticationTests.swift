// Who gets in: certificates of the cluster's authority that name this cluster, over TLS 1.3, and nobody else.

import CertificateFixture
import ClusterModel
import Foundation
import ManagementAPI
import ManagementFixture
import ManagementModel
import Testing
import TransportSecurity

@Suite(.serialized) struct AuthenticationTests {
    @Test func clientsSpeakTLS12OnlyWhereItIsAllowed() async throws {
        for isAllowed in [false, true] {
            try await RunningServer.with(ScriptedCluster(), adjust: { $0.allowsTLS12 = isAllowed }) {
                server, certificates in
                func call(_ options: String...) async throws -> CurlAnswer {
                    try await Curl.call(
                        server.url + "/v1/status", certificates.client,
                        arguments: ["--tls-max", "1.2"] + options)
                }
                let usual = try await call()
                #expect(usual.status == (isAllowed ? 200 : 0))
                // Whoever learns the server's key later could read it all.
                let weak = try await call("--ciphers", "AES256-GCM-SHA384")
                #expect(weak.status == 0)
            }
        }
    }

    private func refusedBeforeHTTP(_ answer: CurlAnswer) -> Bool {
        answer.status == 0 && answer.exitStatus != 0
    }

    @Test func nobodyGetsInWithoutACertificate() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            let answer = try await Curl.call(
                server.url + "/v1/status", nil, authority: certificates.authority.certificatePath)
            #expect(answer.status == 401)
            #expect(answer.problem?.code == .unauthorized)
            #expect(answer.headers["www-authenticate"] == "Bearer")
            #expect(await cluster.calls == 0)
            let health = try await Curl.call(
                server.url + "/healthz/live", nil, authority: certificates.authority.certificatePath)
            #expect(health.status == 200)
        }
    }

    @Test func aNodeThatKnowsNoAccountsSaysSoInsteadOfRefusingAToken() async throws {
        let cluster = ScriptedCluster()
        let token = await cluster.giveToken("anna", [.auditor], expiresAt: .max)
        try await RunningServer.with(cluster) { server, certificates in
            func ask() async throws -> CurlAnswer {
                try await Curl.call(
                    server.url + "/v1/status", nil, "--header", "Authorization: Bearer \(token.text)",
                    authority: certificates.authority.certificatePath)
            }
            #expect(try await ask().status == 200)
            await cluster.loseCatalog()
            let answer = try await ask()
            #expect(answer.status == 503)
            #expect(answer.problem?.code == .noLeader)
        }
    }

    @Test func renewedFilesAreUsedByTheNextConnection() async throws {
        let (old, new) = (try TestAuthority(), try TestAuthority())
        let names = ["IP:127.0.0.1", "URI:hsmcluster://local/node/1"]
        let (node, renewed) = (
            try old.certificate("node", names[0], names[1]),
            try new.certificate("node", names[0], names[1])
        )
        let server = try await RunningServer(ScriptedCluster(), node)
        func status(_ authority: TestAuthority) async throws -> Int {
            try await Curl.call(server.url + "/healthz/live", nil, authority: authority.certificatePath)
                .status
        }
        let files = FileManager.default
        func replace(_ file: String, by other: String) throws {
            try files.removeItem(atPath: file)
            try files.copyItem(atPath: other, toPath: file)
        }
        #expect(try await status(old) == 200)
        try replace(node.certificateChainPath, by: renewed.certificateChainPath)
        #expect(throws: ManagementServerError.self) { try server.reloadIdentity() }
        #expect(try await status(old) == 200)
        try replace(node.privateKeyPath, by: renewed.privateKeyPath)
        try server.reloadIdentity()
        #expect(try await status(old) == 0)
        #expect(try await status(new) == 200)
        try await server.stop()
    }

    @Test func nobodyGetsInWithACertificateOfAnotherAuthority() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            let answer = try await Curl.call(
                server.url + "/v1/status", certificates.strangerClient,
                authority: certificates.authority.certificatePath
            )
            #expect(refusedBeforeHTTP(answer))
            #expect(await cluster.calls == 0)
        }
    }

    @Test func olderTLSIsRefused() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let old = try await Curl.call(
                server.url + "/v1/status", certificates.client, "--tls-max", "1.2")
            #expect(refusedBeforeHTTP(old))
            let new = try await Curl.call(server.url + "/v1/status", certificates.client, "--tlsv1.3")
            #expect(new.status == 200)
        }
    }

    @Test func plainHTTPAndNoiseAreRefusedAndTheServerGoesOn() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let plain = try await Curl.call("http://127.0.0.1:\(server.port)/v1/status", nil)
            #expect(plain.status == 0)
            let noise = try await Command.run(
                "/bin/bash",
                ["-c", "head -c 100000 /dev/urandom > /dev/tcp/127.0.0.1/\(server.port) 2>/dev/null; true"])
            #expect(noise.status == 0)
            let next = try await Curl.call(server.url + "/v1/status", certificates.client)
            #expect(next.status == 200)
        }
    }

    @Test(arguments: [
        "URI:hsmcluster://other/client/admin", "URI:hsmcluster://local/admin",
        "URI:hsmcluster://local/client/",
        "URI:hsmcluster://local/client/a/b", "URI:hsmcluster://local/node/01",
        "URI:hsmcluster://LOCAL/client/admin",
        "URI:https://local/client/admin", "DNS:localhost",
        "URI:hsmcluster://local/client/a, URI:hsmcluster://other/client/a",
    ])
    func certificatesThatDoNotNameThisClusterAreRefused(names: String) async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            let odd = try certificates.authority.certificate("odd-\(UUID().uuidString)", names)
            let answer = try await Curl.call(server.url + "/v1/status", odd)
            #expect(answer.status == 401)
            #expect(answer.problem?.code == .unauthorized)
            #expect(await cluster.calls == 0)
        }
    }

    @Test func nodesMayCallAsWell() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let answer = try await Curl.call(server.url + "/v1/status", certificates.node)
            #expect(answer.status == 200)
        }
    }

    @Test func filesThatAreNotWhatTheyShouldBeAreNamedBeforeListening() async throws {
        let certificates = try await TestCertificates.shared.value
        let cases: [((inout TransportIdentity) -> Void, String)] = [
            ({ $0.authorityPath = "/none.pem" }, "/none.pem"),
            ({ $0.certificateChainPath = $0.privateKeyPath }, "certificate"),
            ({ $0.privateKeyPath = $0.certificateChainPath }, "private key"),
            ({ $0.privateKeyPath = certificates.client.privateKeyPath }, "is not the key of"),
        ]
        for (change, word) in cases {
            var files = certificates.node
            change(&files)
            let error = await #expect(throws: ManagementServerError.self) {
                _ = try await RunningServer(ScriptedCluster(), files)
            }
            #expect(error?.description.contains(word) == true, "\(String(describing: error))")
        }
    }

    @Test func aTakenPortIsAnError() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            await #expect(throws: (any Error).self) {
                _ = try await RunningServer(ScriptedCluster(), certificates.node) { $0.port = server.port }
            }
        }
    }
}
