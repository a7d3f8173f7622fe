// Keys of cards over HTTP: one at a time, and in lists.

import ClusterModel
import Foundation
import ManagementClient
import ManagementFixture
import ManagementModel
import Testing

@testable import ManagementAPI

@Suite(.serialized) struct DiversificationRouteTests {
    private func item(_ input: String, master: String = "CMS MK 4099", reveals: Bool = true) -> String {
        #"{"master":"\#(master)","method":"an10922","input":"\#(input)","reveal":\#(reveals)}"#
    }

    /// Runs `body` with a way to post to a server that shows keys to its client.
    private func with(
        _ cluster: ScriptedCluster = ScriptedCluster(), revealers: Set<String> = ["admin"],
        _ body: (@escaping (String) async throws -> CurlAnswer) async throws -> Void
    ) async throws {
        try await RunningServer.with(cluster, adjust: { $0.revealers = revealers }) { server, certificates in
            try await body { json in
                // A long list takes many turns, for which it waits while all other tests run.
                try await Curl.call(
                    server.url + "/v1/diversifications", certificates.client, "--max-time", "300",
                    "--header", "Content-Type: application/json", "--data-binary", "@-", input: json)
            }
        }
    }

    private func keys(_ answer: CurlAnswer) throws -> [String?] {
        try answer.decoded([DiversifiedItem].self).map { item in
            if case .result(let key) = item { key.key } else { nil }
        }
    }

    @Test func answersStandInTheOrderOfTheRequests() async throws {
        try await with { post in
            let inputs = (0..<DiversificationList.items).map { String(format: "%04X", $0) }
            let answer = try await post("[\(inputs.map { item($0) }.joined(separator: ",\n"))]")
            #expect(answer.status == 200 && answer.headers["idempotency-key"] != nil)
            #expect(try keys(answer) == inputs)
        }
    }

    @Test func eachItemHasItsOwnProblem() async throws {
        try await with { post in
            let bad = [
                item("0B", master: "none"), item("0"), #"{"master":"K","method":"an10922"}"#,
                #"{"master":"K","method":"rot13","input":"0C"}"#,
                #"{"master":7,"method":"an10922","input":"0D"}"#,
            ]
            let answer = try await post("[\(([item("0A")] + bad + [item("0E")]).joined(separator: ","))]")
            #expect(answer.status == 200)
            #expect(try keys(answer) == ["0A", nil, nil, nil, nil, nil, "0E"])
            let problems = try answer.decoded([DiversifiedItem].self).compactMap { item in
                if case .problem(let problem) = item { problem } else { nil }
            }
            #expect(problems.map(\.code) == [.masterKeyUnknown] + Array(repeating: .invalidRequest, count: 4))
            #expect(problems[2].detail.contains("'input' is missing"))
            #expect(problems[3].detail.contains("rot13"))
        }
    }

    @Test func aListOfOneIsAListAndARequestIsNot() async throws {
        try await with { post in
            let list = try await post("[\(item("0A"))]")
            #expect(try keys(list) == ["0A"])
            #expect(try await post(item("0A")).decoded(DiversifiedKey.self).key == "0A")
            #expect(try await post(item("0A", master: "none")).problem?.code == .masterKeyUnknown)
        }
    }

    @Test func listsThatAreNoneAreRefusedWhole() async throws {
        let cluster = ScriptedCluster()
        try await with(cluster) { post in
            let tooMany = Array(repeating: item("0A"), count: DiversificationList.items + 1)
            for (body, reason) in [
                ("[]", "the list has 0 items"), ("[\(tooMany.joined(separator: ","))]", "1001 items"),
                ("[\(item("0A")),7]", "'[1]' has the wrong type"), ("[\(item("0A"))", "not JSON"),
                (#"[{"master":"a","master":"b","method":"an10922","input":"0A"}]"#, "duplicate field"),
            ] {
                let answer = try await post(body)
                #expect(answer.status == 400)
                #expect(answer.problem?.detail.contains(reason) == true, "\(answer.body)")
            }
            let large = try await post("[\(item("0A"))\(String(repeating: " ", count: 1 << 20))]")
            #expect(large.status == 413 && large.problem?.whatToDo.contains("1048576") == true)
            #expect(await cluster.calls == 0)
        }
    }

    @Test func keysAreShownToThoseWhoMaySeeThem() async throws {
        let cluster = ScriptedCluster()
        try await with(cluster, revealers: []) { post in
            let refused = try await post("[\(item("0A", reveals: false)),\(item("0B"))]")
            #expect(refused.status == 403 && refused.problem?.code == .revealNotAllowed)
            #expect(await cluster.calls == 0)
            let hidden = try await post("[\(item("0A", reveals: false))]")
            #expect(hidden.status == 200 && !hidden.body.contains("\"key\""))
        }
    }

    /// So that load balancers and clients go on to the next.
    @Test func aNodeThatCanDoNothingSaysSoForTheWholeList() async throws {
        let (first, second) = (ScriptedCluster(node: NodeID(1)), ScriptedCluster(node: NodeID(2)))
        await first.follow(.fail(ManagementError(.derivationFailed, detail: "No endpoint.")))
        let requests = (0..<3).map {
            DiversifyKey(
                master: "K", request: .init(method: .an10922, input: [$0]), reveals: false)
        }
        try await RunningServer.with(first) { one, certificates in
            let alone = try await Curl.post(
                one.url + "/v1/diversifications", certificates.client, "[\(item("0A", reveals: false))]")
            #expect(alone.status == 503 && alone.headers["retry-after"] == "1")
            try await RunningServer.with(second) { two, _ in
                let configuration = ManagementClientConfiguration(
                    nodes: [one.url, two.url], authorityFile: certificates.client.authorityPath,
                    certificateFile: certificates.client.certificateChainPath,
                    keyFile: certificates.client.privateKeyPath)
                let answers = try await ManagementClient.with(configuration) {
                    client throws(ManagementClientError) in
                    try await client.diversify(batch: requests, requestID: Identifier128(high: 1, low: 2))
                }
                #expect(answers.count == 3)
                #expect(answers.allSatisfy { if case .result = $0 { true } else { false } })
            }
        }
    }

    @Test func itemsCountWhereRequestsAreLimited() async throws {
        try await RunningServer.with(ScriptedCluster(), adjust: { $0.requestsPerSecond = 10 }) {
            server, certificates in
            let list = Array(repeating: item("0A", reveals: false), count: 100).joined(separator: ",")
            let url = server.url + "/v1/diversifications"
            #expect(try await Curl.post(url, certificates.client, "[\(list)]").status == 200)
            let next = try await Curl.post(url, certificates.client, "[\(list)]")
            #expect(next.status == 429)
            // Ten seconds' worth, less what one second lets through at once and what the test has taken.
            #expect((2...10).contains(next.problem?.retryAfter ?? 0))
        }
    }
}
