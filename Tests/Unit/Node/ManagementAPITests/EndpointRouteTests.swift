// The resources about endpoints, seen by curl.

import ClusterModel
import ManagementFixture
import ManagementModel
import Testing

@Suite(.serialized) struct EndpointRouteTests {
    private let body = """
        {"name":"hsm-d","module":"/usr/lib/softhsm/libsofthsm2.so","token":"pkcs11:token=d",\
        "pin":{"file":"/etc/hsmcluster/hsm-d.pin"},"environment":{"SOFTHSM2_CONF":"/etc/d.conf"}}
        """

    @Test func endpointsAreAddedDrainedEnabledCheckedAndRemoved() async throws {
        let cluster = ScriptedCluster()
        let id = "8e03978e-40d5-43e8-bc93-6894a57f9324"
        try await RunningServer.with(cluster) { server, certificates in
            let url = server.url + "/v1/endpoints"
            let added = try await Curl.post(url, certificates.client, body, key: id)
            #expect(added.status == 201 && added.headers["idempotency-key"] == id)
            let endpoint = try added.decoded(EndpointStatus.self)
            #expect(endpoint.state == .receivingKeys && endpoint.addedAtRunTime == true)
            let twice = try await Curl.post(url, certificates.client, body)
            #expect(twice.status == 409 && twice.problem?.code == .endpointExists)
            for (verb, state) in [("drain", EndpointState.drained), ("enable", .inService)] {
                let moved = try await Curl.post("\(url)/hsm-d/\(verb)", certificates.client, "", key: id)
                #expect(moved.status == 200 && moved.headers["idempotency-key"] == id)
                #expect(try moved.decoded(EndpointStatus.self).state == state)
            }
            let check = try await Curl.call("\(url)/hsm-d/check", certificates.client)
            #expect(check.status == 200)
            #expect(try check.decoded(EndpointCheck.self).passed == false)
            let removed = try await Curl.post("\(url)/hsm-d/remove", certificates.client, "{}")
            #expect(try removed.decoded(EndpointStatus.self).state == .removed)
        }
        #expect(await cluster.requestIDs.count == 5)
    }

    @Test func refusalsHaveNames() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let url = server.url + "/v1/endpoints"
            for verb in ["drain", "enable", "remove"] {
                let unknown = try await Curl.post("\(url)/hsm-x/\(verb)", certificates.client, "{}")
                #expect(unknown.status == 404 && unknown.problem?.code == .endpointUnknown)
                #expect(try await Curl.call("\(url)/hsm-a/\(verb)", certificates.client).status == 405)
            }
            let needed = try await Curl.post("\(url)/hsm-a/remove", certificates.client, "{}")
            #expect(needed.status == 409 && needed.problem?.code == .endpointNeeded)
            let forced = try await Curl.post("\(url)/hsm-a/remove", certificates.client, #"{"force":true}"#)
            #expect(forced.status == 200)
            let misspelt = try await Curl.post("\(url)/hsm-a/remove", certificates.client, #"{"forse":true}"#)
            #expect(misspelt.problem?.code == .invalidRequest)
            #expect(try await Curl.call("\(url)/HSM!/check", certificates.client).status == 404)
        }
    }

    @Test(arguments: [
        #"{"name":"hsm-d","module":"/m.so","token":"pkcs11:token=d","pin":"1234"}"#,
        #"{"name":"hsm-d","module":"/m.so","token":"pkcs11:token=d","pin":{"value":"1234"}}"#,
        #"{"name":"hsm-d","module":"/m.so","token":"pkcs11:token=d?pin-value=1234","pin":{"file":"/p"}}"#,
        #"{"name":"hsm-d","module":"/m.so","token":"pkcs11:token=d","pin":{"environment":"1234"}}"#,
        #"{"name":"hsm-d","module":"/m.so","token":"pkcs11:token=d","pin":{"file":"/p","credential":"c"}}"#,
        #"{"name":"hsm-d","module":"m.so","token":"pkcs11:token=d","pin":{"file":"/p"}}"#,
        #"{"name":"HSM d","module":"/m.so","token":"pkcs11:token=d","pin":{"file":"/p"}}"#,
        #"{"name":"hsm-d","module":"/m.so","token":"pkcs11:token=d","pin":{"file":"/p"},"weight":0}"#,
        #"{"name":"hsm-d","module":"/m.so","token":"pkcs11:token=d"}"#,
    ]) func definitionsThatCannotBeAreRefusedWithoutRepeatingASecret(body: String) async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            let answer = try await Curl.post(server.url + "/v1/endpoints", certificates.client, body)
            #expect(answer.status == 400 && answer.problem?.code == .invalidRequest, "\(answer.body)")
            #expect(!answer.body.contains("1234"))
        }
        #expect(await cluster.calls == 0)
    }
}
