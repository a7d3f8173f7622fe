// Who may do what: certificates, tokens, roles, lock-out, and what is written about refusals.

import CertificateFixture
import ClusterModel
import Foundation
import HTTPTypes
import ManagementFixture
import ManagementModel
import Testing

@testable import ManagementAPI

@Suite(.serialized) struct AccessTests {
    private static let far: Int64 = 4_000_000_000

    private func bearer(_ token: TokenValue) -> [String] {
        ["--header", "Authorization: Bearer \(token.text)"]
    }

    @Test func callersLearnWhoTheyAre() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let answer = try await Curl.call(server.url + "/v1/me", certificates.client)
            #expect(answer.status == 200)
            let caller = try answer.decoded(CallerInfo.self)
            #expect(caller.name == "admin" && caller.kind == .certificate && !caller.mayReveal)
            #expect(caller.roles == AccessRole.fullAccess.sorted())
            let node = try await Curl.call(server.url + "/v1/me", certificates.node)
            #expect(try node.decoded(CallerInfo.self) == CallerInfo(name: "1", kind: .node, roles: []))
        }
    }

    @Test func nodesReadAndChangeNothing() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            let answer = try await Curl.post(
                server.url + "/v1/key-stores", certificates.node, #"{"name":"main"}"#)
            #expect(answer.status == 403)
            #expect(answer.problem?.code == .notAllowed)
            #expect(answer.problem?.detail.contains("custodian") == true)
            #expect(await cluster.calls == 0)
        }
    }

    /// They know what is in it, and a timer has no account.
    @Test func nodesTakeBackups() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let backup = try await Curl.call(server.url + "/v1/backup", certificates.node)
            #expect(backup.problem?.code != .notAllowed)
        }
    }

    /// Whatever its roles are: the nodes' configuration names who may bring master keys in.
    @Test func onlyTheNamedImportMasterKeys() async throws {
        let component = #"{"value":"00112233445566778899AABBCCDDEEFF","checkValue":"FDE4FB"}"#
        let bodies = [
            ("import", #"{"algorithm":"aes128","components":[\#(component)]}"#),
            (
                "import-wrapped",
                #"{"algorithm":"aes128","wrapped":"1FA68B0A8112B447AEF34BD8FB5A7B829D3E862371D2CFE5","#
                    + #""wrapping":"aes-kw","wrappingKey":"KEK","checkValue":"FDE4FB"}"#
            ),
            ("adopt", #"{"endpoint":"hsm-a","label":"CMS MK 4099","checkValue":"FDE4FB"}"#),
            ("numbering", #"{"numbering":"decimal"}"#),
        ]
        for (importer, isAllowed) in [("alice", false), ("admin", true)] {
            let cluster = ScriptedCluster()
            try await RunningServer.with(cluster, adjust: { $0.mayImportMasterKeys = { $0 == importer } }) {
                server, certificates in
                _ = try await Curl.post(
                    server.url + "/v1/key-stores", certificates.client, #"{"name":"HSM Keystore"}"#)
                let before = await cluster.calls
                for (path, body) in bodies {
                    let answer = try await Curl.post(
                        server.url + "/v1/master-keys/\(path)", certificates.client, body)
                    #expect((answer.status < 300) == isAllowed, "\(path): \(answer.body)")
                    #expect(isAllowed || answer.problem?.code == .importNotAllowed)
                }
                let after = await cluster.calls
                #expect(isAllowed || after == before)
            }
        }
    }

    @Test func certificatesHaveTheRightsOfTheirAccounts() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            let other = try certificates.authority.certificate("eve", "URI:hsmcluster://local/client/eve")
            #expect(try await Curl.call(server.url + "/v1/status", other).status == 403)
            #expect(try await Curl.call(server.url + "/v1/me", other).status == 200)
            let made = try await Curl.post(
                server.url + "/v1/accounts", certificates.client, #"{"name":"eve","roles":["auditor"]}"#)
            #expect(made.status == 201)
            #expect(try await Curl.call(server.url + "/v1/status", other).status == 200)
            #expect(try await Curl.call(server.url + "/v1/audit", other).status == 200)
            let change = try await Curl.post(server.url + "/v1/key-stores", other, #"{"name":"main"}"#)
            #expect(change.status == 403)
            let origin = try #require(await cluster.origins.last ?? nil)
            #expect(origin.actor == "admin" && origin.requestID != nil)
        }
    }

    @Test func tokensAreGoodUntilTheyEndOrAreTakenBack() async throws {
        let cluster = ScriptedCluster()
        let good = await cluster.giveToken("cms", [.frontEnd], expiresAt: Self.far)
        let old = await cluster.giveToken("cms", [.frontEnd], expiresAt: 1_000)
        let forged = TokenValue(bytes: [UInt8](repeating: 1, count: 32))
        try await RunningServer.with(cluster) { server, certificates in
            func call(_ header: String, _ path: String = "/v1/credentials") async throws -> CurlAnswer {
                try await Curl.call(
                    server.url + path, nil, "--header", "Authorization: \(header)",
                    authority: certificates.authority.certificatePath)
            }
            #expect(try await call("Bearer \(good.text)").status == 200)
            #expect(try await call("bearer \(good.text)").status == 200)
            let me = try await call("Bearer \(good.text)", "/v1/me").decoded(CallerInfo.self)
            #expect(me.name == "cms" && me.kind == .token && me.roles == [.frontEnd])
            #expect(me.expiresAt == Timestamp.text(secondsSince1970: Self.far))
            #expect(try await call("Bearer \(good.text)", "/v1/accounts").status == 403)
            for header in ["Bearer \(old.text)", "Bearer \(forged.text)", "Bearer", "Basic YTpi"] {
                let answer = try await call(header)
                #expect(answer.status == 401 && answer.problem?.code == .unauthorized, "\(header)")
                #expect(!answer.body.contains(forged.text))
            }
            // A wrong token is not made good by a certificate.
            let both = try await Curl.call(
                server.url + "/v1/status", certificates.client, "--header",
                "Authorization: Bearer \(forged.text)")
            #expect(both.status == 401)
        }
    }

    @Test func aTokenIsChangedIntoAnotherOneOnce() async throws {
        let cluster = ScriptedCluster()
        let token = await cluster.giveToken("alice", [.auditor], expiresAt: Self.far)
        try await RunningServer.with(cluster) { server, certificates in
            func renew(_ token: String) async throws -> CurlAnswer {
                try await Curl.call(
                    server.url + "/v1/me/token",
                    arguments: [
                        "--header", "Authorization: Bearer \(token)", "--json", #"{"seconds":3600}"#,
                    ],
                    authority: certificates.client.authorityPath)
            }
            let fresh = try await renew(token.text)
            #expect(fresh.status == 201)
            #expect(try await renew(token.text).status == 401)
            #expect(try await renew(fresh.decoded(IssuedToken.self).token).status == 201)
            let certificate = try await Curl.post(
                server.url + "/v1/me/token", certificates.client, #"{"seconds":3600}"#)
            #expect(certificate.problem?.code == .unauthorized)
        }
    }

    @Test func wrongTokensAreSlowedDownAndValidOnesAreNot() async throws {
        let cluster = ScriptedCluster()
        let good = await cluster.giveToken("cms", [.frontEnd], expiresAt: Self.far)
        try await RunningServer.with(cluster) {
            server, certificates in
            func call(_ token: String) async throws -> CurlAnswer {
                try await Curl.call(
                    server.url + "/v1/status", nil, "--header", "Authorization: Bearer \(token)",
                    authority: certificates.authority.certificatePath)
            }
            for _ in 0..<LockOut.patience { #expect(try await call("wrong").status == 401) }
            let locked = try await call("wrong")
            #expect(locked.status == 429 && locked.problem?.code == .lockedOut)
            #expect(locked.headers["retry-after"].flatMap { Int($0) } ?? 0 > 0)
            #expect(try await call(good.text).status == 200)
            // Both kinds of refusals come into the audit, counted.
            let end = ContinuousClock.now + .seconds(60)
            while await cluster.attempts.reduce(0, { $0 + $1.count }) <= LockOut.patience,
                ContinuousClock.now < end
            {
                try await Task.sleep(for: .milliseconds(20))
            }
            let attempts = await cluster.attempts
            #expect(attempts.allSatisfy { $0.actor == "unknown" && $0.action == "GET /v1/status" })
            #expect(Set(attempts.map(\.outcome)) == ["unauthorized", "locked-out"])
        }
    }

    @Test func aClientThatAsksTooMuchWaitsAndTheOthersDoNotNotice() async throws {
        let cluster = ScriptedCluster()
        let other = await cluster.giveToken("cms", [.frontEnd], expiresAt: Self.far)
        try await RunningServer.with(
            cluster,
            adjust: {
                $0.requestsPerSecond = 1
            }
        ) { server, certificates in
            // In one go, since it takes a machine less than a second.
            let urls = Array(repeating: server.url + "/v1/me", count: 20)
            let many = try await Curl.call(
                server.url + "/v1/me", certificates.client,
                arguments: ["--write-out", "%{http_code} %header{retry-after};"] + urls)
            #expect(many.body.contains("429 1;"))
            #expect(many.body.contains(#""code":"rate-limited""#))
            let free = try await Curl.call(
                server.url + "/v1/me", nil, "--header", "Authorization: Bearer \(other.text)",
                authority: certificates.authority.certificatePath)
            #expect(free.status == 200)
            let health = try await Curl.call(
                server.url + "/healthz/live", certificates.client,
                arguments: ["--write-out", "%{http_code};"]
                    + urls.map { $0.replacing("/v1/me", with: "/healthz/live") })
            #expect(!health.body.contains("429;"))
        }
    }

    @Test func aSecondsRequestsMayComeAtOnceAndThenEvenly() {
        let limit = RateLimit(requestsPerSecond: 10)
        let now = ContinuousClock.now
        #expect((0..<20).map { _ in limit.refuses("a", at: now) }.count { $0 == nil } == 10)
        #expect(limit.refuses("b", at: now) == nil)
        #expect(limit.refuses("a", at: now + .milliseconds(99)) == 1)
        #expect(limit.refuses("a", at: now + .milliseconds(100)) == nil)
        #expect(limit.refuses("a", at: now + .milliseconds(100)) == 1)
        #expect((0..<20).map { _ in limit.refuses("a", at: now + .seconds(60)) }.count { $0 == nil } == 10)
    }

    @Test func aListCountsItsItemsAndTheNextRequestWaitsForThem() {
        let limit = RateLimit(requestsPerSecond: 100)
        let now = ContinuousClock.now
        #expect(limit.refuses("a", at: now) == nil)
        limit.count(999, of: "a", at: now)
        #expect(limit.refuses("a", at: now) == 10)
        #expect(limit.refuses("a", at: now + .seconds(9)) == 1)
        #expect(limit.refuses("a", at: now + .seconds(10)) == nil)
        #expect(limit.refuses("b", at: now) == nil)
    }

    @Test func theWaitDoublesAndEnds() {
        let lock = LockOut()
        var now = ContinuousClock.now
        for _ in 0..<LockOut.patience { #expect(lock.refused("a", at: now) == nil) }
        var waits: [Int] = []
        for _ in 0..<12 {
            waits.append(lock.refused("a", at: now) ?? 0)
            now += .seconds(waits.last ?? 0)
        }
        #expect(waits == [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300, 300])
        #expect(lock.refused("b", at: now) == nil)
        #expect(lock.refused("a", at: now + .seconds(LockOut.longest + 1)) == nil)
    }

    @Test func theFirstAdministratorEnrolsByHand() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            func enrol(_ token: TokenValue) async throws -> CurlAnswer {
                try await Curl.call(
                    server.url + "/v1/enrolments", nil, "--header", "Content-Type: application/json",
                    "--data-binary", "@-", authority: certificates.authority.certificatePath,
                    input: #"{"name":"anna","token":"\#(token.text)"}"#)
            }
            #expect(try await enrol(TokenValue(bytes: [UInt8](repeating: 1, count: 32))).status == 403)
            let answer = try await enrol(ScriptedCluster.enrolmentToken)
            #expect(answer.status == 201)
            let issued = try answer.decoded(IssuedToken.self)
            let accounts = try await Curl.call(
                server.url + "/v1/accounts", nil, "--header", "Authorization: Bearer \(issued.token)",
                authority: certificates.authority.certificatePath)
            #expect(accounts.status == 200)
        }
    }

    @Test func whoHasOnlyATicketMayUpdateOneCardAndNothingElse() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            func post(_ path: String, _ body: String) async throws -> CurlAnswer {
                try await Curl.call(
                    server.url + path, nil, "--header", "Content-Type: application/json", "--header",
                    "Update-Ticket: \(ScriptedCluster.validTicket)", "--data-binary", "@-",
                    authority: certificates.authority.certificatePath, input: body)
            }
            // Whether the ticket is for this card, the cluster says.
            let update = try await post("/v1/credentials/t/1/update", "")
            #expect(update.status != 401 && update.status != 403 || update.problem?.code == .ticketRefused)
            #expect(try await post("/v1/credentials/t/1/abandon", "").status == 401)
            #expect(try await post("/v1/credentials/t/1/tickets", "{}").status == 401)
            #expect(try await post("/v1/key-stores", #"{"name":"main"}"#).status == 401)
        }
    }
}
