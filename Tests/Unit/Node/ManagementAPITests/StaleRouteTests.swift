// Reads that may be stale, seen by curl.

import ClusterModel
import ManagementFixture
import ManagementModel
import Testing

@Suite(.serialized) struct StaleRouteTests {
    private let noQuorum = ManagementError(.noQuorum, detail: "one of three")

    @Test func withoutAQuorumOnlyStaleReadsAreAnswered() async throws {
        let cluster = ScriptedCluster()
        await cluster.follow(.fail(noQuorum))
        try await RunningServer.with(cluster) { server, certificates in
            for path in ["endpoints", "key-stores", "master-keys"] {
                let url = server.url + "/v1/" + path
                #expect(try await Curl.call(url, certificates.client).status == 503)
                let fresh = try await Curl.call(url + "?consistency=linearizable", certificates.client)
                #expect(fresh.problem?.code == .noQuorum)
                let stale = try await Curl.call(url + "?consistency=stale", certificates.client)
                #expect(stale.status == 200)
                #expect(stale.headers["hsmcluster-as-of"] == "41")
                #expect(stale.headers["hsmcluster-age-milliseconds"] == "1500")
            }
            let stale = try await Curl.call(
                server.url + "/v1/endpoints?consistency=stale", certificates.client)
            let answer = try stale.decoded(StaleAnswer<[EndpointStatus]>.self)
            #expect(answer.node == NodeID(1) && answer.asOf == LogIndex(41))
            #expect(answer.ageMilliseconds == 1_500)
            #expect(answer.value.map(\.name.rawValue) == ["hsm-a", "hsm-b"])
        }
    }

    @Test func anAgeThatIsNotKnownIsNotMadeUp() async throws {
        let cluster = ScriptedCluster()
        await cluster.forgetLeader()
        try await RunningServer.with(cluster) { server, certificates in
            let stale = try await Curl.call(
                server.url + "/v1/key-stores?consistency=stale", certificates.client)
            #expect(stale.headers["hsmcluster-age-milliseconds"] == "unknown")
            #expect(!stale.body.contains("ageMilliseconds"))
        }
    }

    @Test func aFreshAnswerCarriesNoAgeAndAnUnknownConsistencyIsRefused() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let fresh = try await Curl.call(server.url + "/v1/master-keys", certificates.client)
            #expect(fresh.status == 200 && fresh.headers["hsmcluster-as-of"] == nil)
            let odd = try await Curl.call(
                server.url + "/v1/master-keys?consistency=eventual", certificates.client)
            #expect(odd.status == 400 && odd.problem?.code == .invalidRequest)
        }
    }
}
