// What browsers may do: read and change things for pages of the cluster's nodes, and nothing for others.

import CertificateFixture
import ClusterModel
import ManagementFixture
import ManagementModel
import Testing

@Suite(.serialized) struct BrowserTests {
    private static let node = "https://127.0.0.1:1"

    @Test func pagesOfOtherNodesMayReadAndChange() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            await cluster.setAPI(server.url)
            for origin in [Self.node, server.url] {
                let read = try await Curl.call(
                    server.url + "/v1/key-stores", certificates.client, "--header", "Origin: \(origin)")
                #expect(read.headers["access-control-allow-origin"] == origin)
                #expect(read.headers["access-control-allow-credentials"] == nil)
                #expect(read.headers["vary"] == "Origin")
                let made = try await Curl.call(
                    server.url + "/v1/master-keys", certificates.client, "--header", "Origin: \(origin)",
                    "--header", "Content-Type: application/json", "--data", #"{"algorithm":"aes256"}"#)
                #expect(made.status == 201)
            }
        }
    }

    @Test func browsersAskBeforeAndWithoutACertificate() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            await cluster.setAPI(server.url)
            func ask(_ origin: String) async throws -> CurlAnswer {
                try await Curl.call(
                    server.url + "/v1/master-keys", nil, "--request", "OPTIONS", "--header",
                    "Origin: \(origin)",
                    "--header", "Access-Control-Request-Method: POST", "--header",
                    "Access-Control-Request-Headers: authorization",
                    authority: certificates.authority.certificatePath)
            }
            let allowed = try await ask(Self.node)
            #expect(allowed.status == 204)
            #expect(allowed.headers["access-control-allow-headers"]?.contains("Authorization") == true)
            let refused = try await ask("https://evil.example")
            #expect(refused.status == 403)
            #expect(refused.headers["access-control-allow-origin"] == nil)
        }
    }

    @Test(arguments: ["https://evil.example", "null", "http://127.0.0.1:1", "https://127.0.0.1:12"])
    func pagesOfOtherSitesChangeNothingAndReadNothing(origin: String) async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            await cluster.setAPI(server.url)
            let change = try await Curl.call(
                server.url + "/v1/master-keys", certificates.client, "--header", "Origin: \(origin)",
                "--header",
                "Content-Type: application/json", "--data", #"{"algorithm":"aes256"}"#)
            #expect(change.status == 403)
            #expect(change.problem?.code == .originRefused)
            #expect(await cluster.requestIDs.isEmpty)
            let read = try await Curl.call(
                server.url + "/v1/key-stores", certificates.client, "--header", "Origin: \(origin)")
            #expect(read.headers["access-control-allow-origin"] == nil)
        }
    }

    @Test func whatPagesOfOtherSitesTryIsInTheAudit() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) {
            server, certificates in
            let url = server.url + "/v1/master-keys"
            let origin = ["--header", "Origin: https://evil.example"]
            _ = try await Curl.call(
                url, certificates.client,
                arguments: origin + ["--header", "Content-Type: text/plain", "--data", "{}"])
            _ = try await Curl.call(
                url, nil,
                arguments: origin + [
                    "--request", "OPTIONS", "--header", "Access-Control-Request-Method: POST",
                ],
                authority: certificates.authority.certificatePath)
            let end = ContinuousClock.now + .seconds(60)
            while await cluster.attempts.count < 2, ContinuousClock.now < end {
                try await Task.sleep(for: .milliseconds(20))
            }
            let attempts = await cluster.attempts
            #expect(attempts.allSatisfy { $0.outcome == "origin-refused" })
            // Whose browser it was is known where that has shown a certificate.
            #expect(
                Set(attempts.map { "\($0.actor) \($0.action)" }) == [
                    "admin POST /v1/master-keys", "unknown OPTIONS /v1/master-keys",
                ])
            let metrics = try await Curl.call(server.url + "/metrics", certificates.client)
            #expect(metrics.body.contains(#"hsmcluster_refused_attempts_total{reason="origin-refused"} 2"#))
        }
    }

    @Test func loadBalancersNeedNoCertificate() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            func ask(_ what: String) async throws -> CurlAnswer {
                try await Curl.call(
                    server.url + "/healthz/" + what, nil, authority: certificates.authority.certificatePath)
            }
            let (live, ready, leader) = (
                try await ask("live"), try await ask("ready"), try await ask("leader")
            )
            #expect(live.status == 200 && ready.status == 200)
            #expect(leader.problem?.code == .notLeader)
            await cluster.show(NodeFitness(obstacle: "it reaches no endpoint", isLeader: true))
            let (unfit, leading) = (try await ask("ready"), try await ask("leader"))
            #expect(unfit.problem?.code == .notReady && leading.status == 200)
        }
    }
}
