// On which terms requests are made: deadlines, versions that the caller knows, pages, work in the background, traces.

import ClusterModel
import Foundation
import ManagementFixture
import ManagementModel
import Testing

@Suite(.serialized) struct RequestTermsTests {
    @Test func anAnswerThatIsKnownIsNotSentAgain() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            for path in ["/v1/status", "/v1/key-stores", "/v1/openapi.json"] {
                let url = server.url + path
                let first = try await Curl.call(url, certificates.client)
                let tag = try #require(first.headers["etag"])
                let again = try await Curl.call(
                    url, certificates.client, "--header", "If-None-Match: \"x\", \(tag)")
                #expect(again.status == 304 && again.body.isEmpty && again.headers["etag"] == tag)
                let other = try await Curl.call(url, certificates.client, "--header", "If-None-Match: \"x\"")
                #expect(other.status == 200)
            }
            let before = try await Curl.call(server.url + "/v1/master-keys", certificates.client)
            _ = try await Curl.post(
                server.url + "/v1/master-keys", certificates.client, #"{"algorithm":"aes256"}"#)
            let after = try await Curl.call(
                server.url + "/v1/master-keys", certificates.client, "--header",
                "If-None-Match: \(before.headers["etag"] ?? "-")")
            #expect(after.status == 200)
        }
    }

    @Test func aHeadAsksWhetherAnAnswerIsStillTheSame() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let url = server.url + "/v1/key-stores"
            let tag = try #require(try await Curl.call(url, certificates.client, "--head").headers["etag"])
            let again = try await Curl.call(
                url, certificates.client, "--head", "--header", "If-None-Match: \(tag)")
            #expect(again.status == 304 && again.headers["etag"] == tag)
        }
    }

    @Test func aClientThatAsksBeforeItSendsABodyIsToldToGoOn() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let client = certificates.client
            let result = try await Command.run(
                "/usr/bin/curl",
                [
                    "--silent", "--include", "--http1.1", "--cacert", client.authorityPath, "--cert",
                    client.certificateChainPath,
                    "--key", client.privateKeyPath, "--header", "Expect: 100-continue", "--expect100-timeout",
                    "50",
                    "--json",
                    #"{"name":"main"}"#, server.url + "/v1/key-stores",
                ])
            #expect(result.standardOutput.hasPrefix("HTTP/1.1 100 Continue"))
            #expect(result.standardOutput.contains("HTTP/1.1 201 Created"))
        }
    }

    @Test func aMemberThatStandsThereTwiceIsRefusedHoweverItIsWritten() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            for name in ["algorithm", #"algor\u0069thm"#, #"\u0061lgorithm"#] {
                let answer = try await Curl.post(
                    server.url + "/v1/master-keys", certificates.client,
                    #"{"algorithm":"aes256","\#(name)":"aes128"}"#)
                #expect(answer.problem?.code == .invalidRequest)
            }
        }
    }

    @Test func theCallersTimeIsKept() async throws {
        let cluster = ScriptedCluster()
        await cluster.follow(.hang)
        try await RunningServer.with(cluster) { server, certificates in
            let answer = try await Curl.call(
                server.url + "/v1/master-keys", certificates.client, "--header", "Request-Timeout: 0.3")
            #expect(answer.problem?.code == .timeout)
            for wrong in ["0", "-1", "soon", "1e9", "nan"] {
                let answer = try await Curl.call(
                    server.url + "/v1/master-keys", certificates.client, "--header",
                    "Request-Timeout: \(wrong)")
                #expect(answer.problem?.code == .invalidRequest)
            }
            // However short the time is, there is an answer.
            let change = try await Curl.call(
                server.url + "/v1/master-keys", certificates.client, "--header", "Request-Timeout: 5e-324",
                "--header", "Content-Type: application/json", "--data", #"{"algorithm":"aes256"}"#)
            #expect(change.problem?.code == .generationPending)
            await cluster.release()
        }
    }

    @Test func longListsComeInPages() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let url = server.url + "/v1/master-keys"
            for _ in 0..<3 { _ = try await Curl.post(url, certificates.client, #"{"algorithm":"aes256"}"#) }
            let first = try await Curl.call(url + "?limit=2", certificates.client)
            #expect(try first.decoded([MasterKeyStatus].self).count == 2)
            let link = try #require(first.headers["link"])
            let next = try #require(link.split(separator: ">").first).dropFirst()
            let second = try await Curl.call(server.url + String(next), certificates.client)
            #expect(try second.decoded([MasterKeyStatus].self).map(\.label) == ["CMS MK 4101"])
            #expect(second.headers["link"] == nil)
            for wrong in ["limit=0", "limit=x", "limit=1001", "after=nobody"] {
                let answer = try await Curl.call(url + "?" + wrong, certificates.client)
                #expect(answer.problem?.code == .invalidRequest)
            }
        }
    }

    @Test func longWorkGoesOnWhileTheCallerHasItsAnswer() async throws {
        let cluster = ScriptedCluster()
        await cluster.follow(.hang)
        try await RunningServer.with(cluster) { server, certificates in
            let id = "8e03978e-40d5-43e8-bc93-6894a57f9324"
            func ask() async throws -> CurlAnswer {
                try await Curl.call(
                    server.url + "/v1/key-stores", certificates.client, "--header", "Prefer: respond-async",
                    "--header", "Content-Type: application/json", "--header", "Idempotency-Key: \(id)",
                    "--data",
                    #"{"name":"HSM Keystore"}"#)
            }
            let answer = try await ask()
            #expect(answer.status == 202)
            #expect(answer.headers["location"] == "/v1/operations/\(id)")
            // Once more is the same work.
            #expect(try await ask().status == 202)
            await cluster.waitUntilHanging()
            await cluster.release()
            var seen = OperationStatus(id: try #require(RequestID(id)), state: .running)
            for _ in 0..<300 where seen.state == .running {
                seen = try await Curl.call(server.url + "/v1/operations/\(id)", certificates.client)
                    .decoded(OperationStatus.self)
                try await Task.sleep(for: .milliseconds(100))
            }
            #expect(seen.keyStore?.name == "HSM Keystore")
            #expect(await cluster.requestIDs.count == 1)
        }
    }

    @Test func membersMayNotStandThereTwice() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            let url = server.url + "/v1/master-keys"
            let twice = try await Curl.post(
                url, certificates.client, #"{"algorithm":"aes256","comment":"a","comment":"b"}"#)
            #expect(twice.problem?.detail.contains("duplicate field 'comment'") == true)
            let inside = try await Curl.post(
                server.url + "/v1/credentials", certificates.client,
                #"{"type":"t","credentials":[{"serial":"1","serial":"2"}]}"#)
            #expect(inside.problem?.detail.contains("duplicate field 'serial'") == true)
            #expect(await cluster.calls == 0)
            // The same name in another object, or as a value, is fine.
            let fine = try await Curl.post(
                url, certificates.client, #"{"comment":"comment, \"comment\": {","algorithm":"aes256"}"#)
            #expect(fine.status == 201)
        }
    }

    @Test func everyListThatGrowsNamesItsNextPageInTheSameWay() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let client = certificates.client
            _ = try await Curl.post(
                server.url + "/v1/credential-types", client, #"{"name":"staff","family":"minidriver"}"#)
            _ = try await Curl.post(
                server.url + "/v1/credentials", client,
                #"{"type":"staff","key":"factory","credentials":[{"serial":"01"},{"serial":"02"},{"serial":"03"}]}"#
            )
            var path: String? = "/v1/credentials?state=Issued&limit=2&type=staff"
            var pages: [[String]] = []
            while let asked = path {
                let answer = try await Curl.call(server.url + asked, client)
                let page = try answer.decoded(CredentialListPage.self)
                pages.append(page.credentials.map(\.serial))
                path = answer.headers["link"].flatMap { $0.split(separator: ">").first }.map {
                    String($0.dropFirst())
                }
                #expect(
                    path == page.next.map { "/v1/credentials?state=Issued&limit=2&type=staff&after=\($0)" })
            }
            #expect(pages == [["01", "02"], ["03"]])
        }
    }

    @Test func whatAQueryDoesNotKnowIsIgnoredEverywhere() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            for path in ["status", "nodes", "endpoints", "master-keys", "credentials", "audit", "accounts"] {
                let answer = try await Curl.call(server.url + "/v1/\(path)?no-such=1", certificates.client)
                #expect(answer.status == 200, "\(path)")
            }
        }
    }

    @Test func operationsWithKeysAnswerInHexadecimal() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            func ask(_ path: String, _ body: String) async throws -> CurlAnswer {
                try await Curl.post(server.url + path, certificates.client, body)
            }
            let signed = try await ask(
                "/v1/keys/sign", #"{"key":"web","mechanism":"CKM_ECDSA","data":"0102"}"#)
            #expect(try signed.decoded(MadeSignature.self).signature == "0201")
            let checked = try await ask(
                "/v1/keys/verify", #"{"key":"web","mechanism":"ECDSA","data":"0102","signature":"0201"}"#)
            #expect(try checked.decoded(CheckedSignature.self).valid)
            let random = try await ask("/v1/random", #"{"bytes":3}"#)
            #expect(try random.decoded(MadeRandom.self).random == "070707")
            for (path, body) in [
                ("/v1/keys/sign", #"{"key":"web","mechanism":"MD5","data":""}"#),
                ("/v1/keys/sign", #"{"key":"web","mechanism":"ECDSA","data":"abc"}"#),
                ("/v1/random", #"{"bytes":0}"#), ("/v1/random", #"{"bytes":100000}"#),
            ] {
                let answer = try await ask(path, body)
                #expect(answer.problem?.code == .invalidRequest)
            }
        }
    }
}
