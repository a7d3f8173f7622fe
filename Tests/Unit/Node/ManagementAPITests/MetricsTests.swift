// The metrics as Prometheus' own tool sees them, and the rules and panels that are made of them.

import Foundation
import ManagementFixture
import ManagementModel
import Repository
import Testing

@Suite(.serialized) struct MetricsTests {
    private static let repository = Repository.root
    private static let promtool = "/usr/bin/promtool"

    private func metrics() async throws -> String {
        var text = ""
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            _ = try await Curl.post(
                server.url + "/v1/master-keys", certificates.client, #"{"algorithm":"aes256"}"#)
            _ = try await Curl.call(server.url + "/v1/nowhere", certificates.client)
            let answer = try await Curl.call(server.url + "/metrics", certificates.client)
            #expect(answer.headers["content-type"]?.hasPrefix("text/plain; version=0.0.4") == true)
            text = answer.body
        }
        return text
    }

    @Test func theNamesFollowTheConventions() async throws {
        let result = try await Command.run(Self.promtool, ["check", "metrics"], input: try await metrics())
        #expect(
            result.status == 0 && result.standardError.isEmpty,
            "\(result.standardOutput)\(result.standardError)")
    }

    @Test func whatHappenedIsCounted() async throws {
        let text = try await metrics()
        for line in [
            #"hsmcluster_http_requests_total{route="/v1/master-keys",method="POST",code="201"} 1"#,
            #"hsmcluster_http_requests_total{route="NotFound",method="GET",code="404"} 1"#,
            #"hsmcluster_endpoint_failovers_total{endpoint="hsm-a"} 3"#,
            #"hsmcluster_endpoint_in_service{endpoint="hsm-b"} 0"#, "hsmcluster_leader_changes_total 2",
            #"hsmcluster_master_keys{state="active"} 1"#, "hsmcluster_term 7",
        ] {
            #expect(text.contains(line + "\n"), "\(line) is missing in\n\(text)")
        }
    }

    @Test func alertsAndPanelsUseMetricsThatThereAre() async throws {
        let folder = Self.repository.appending(path: "cluster/monitoring")
        let rules = folder.appending(path: "alerts.yml")
        let result = try await Command.run(Self.promtool, ["check", "rules", rules.path])
        #expect(result.status == 0, "\(result.standardOutput)\(result.standardError)")
        let used =
            try String(contentsOf: rules, encoding: .utf8)
            + String(contentsOf: folder.appending(path: "dashboard.json"), encoding: .utf8)
        let known = try await metrics()
        for match in used.matches(of: /\bhsmcluster_[a-z_]+/) {
            let name = match.output.replacing(/_(bucket|count|sum)$/, with: "")
            // A follower does not know how far the others are.
            guard name != "hsmcluster_replication_lag_entries" else { continue }
            #expect(known.contains("# TYPE \(name) "), "\(name) is no metric")
        }
    }
}
