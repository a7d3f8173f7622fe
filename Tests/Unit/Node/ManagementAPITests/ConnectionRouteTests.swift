// What an operator sees before there is an endpoint.

import ClusterModel
import ManagementFixture
import ManagementModel
import Testing

@Suite(.serialized) struct ConnectionRouteTests {
    @Test func presetsSayWhetherTheirModuleIsThere() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let answer = try await Curl.call(server.url + "/v1/connections/templates", certificates.client)
            let templates = try answer.decoded([ConnectionTemplate].self)
            #expect(templates.map(\.found) == ["/usr/lib/libsofthsm2.so", nil])
        }
    }

    @Test func aModuleShowsItsTokensAsEndpointsNameThem() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let answer = try await Curl.post(
                server.url + "/v1/connections/scan", certificates.client, #"{"module":"/usr/lib/x.so"}"#)
            let slot = try #require(try answer.decoded(ModuleScan.self).slots.first)
            #expect(slot.uri == "pkcs11:token=HSM%20A;serial=0042")
            #expect(slot.lacks?.isEmpty == false)
        }
    }

    @Test func anEndpointIsCheckedWithTheBodyThatWouldAddIt() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let body = #""name":"hsm-d","module":"/x.so","token":"pkcs11:token=d","pin":{"file":"/pin"}"#
            for (more, passes) in [("", false), (#","pinCorrected":true"#, true)] {
                let answer = try await Curl.post(
                    server.url + "/v1/endpoints/check", certificates.client, "{\(body)\(more)}")
                let check = try answer.decoded(EndpointCheck.self)
                #expect(check.endpoint == EndpointName("hsm-d") && check.passed == passes)
            }
            let typo = try await Curl.post(
                server.url + "/v1/endpoints/check", certificates.client, "{\(body),\"pinCorect\":true}")
            #expect(typo.problem?.code == .invalidRequest)
        }
    }

    @Test(arguments: [
        #"{"module":"x.so"}"#, #"{"module":"/x.so","environment":{"LD_PRELOAD":"/tmp/y.so"}}"#,
        #"{"module":"/x.so","pin":"1234"}"#,
    ])
    func whatNoEndpointMayHaveIsNotLoadedEither(body: String) async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let answer = try await Curl.post(
                server.url + "/v1/connections/scan", certificates.client, body)
            #expect(answer.status == 400)
            #expect(answer.problem?.code == .invalidRequest)
        }
    }
}
