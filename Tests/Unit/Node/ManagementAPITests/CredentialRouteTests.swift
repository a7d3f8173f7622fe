// The resources about credentials, seen by curl.

import ClusterModel
import ManagementFixture
import ManagementModel
import Testing

@Suite(.serialized) struct CredentialRouteTests {
    @Test func cardsAreRegisteredListedChangedAndShown() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let url = server.url + "/v1/credentials"
            let type = #"{"name":"staff","family":"minidriver"}"#
            let defined = try await Curl.post(server.url + "/v1/credential-types", certificates.client, type)
            #expect(defined.status == 201)
            #expect(try defined.decoded(CredentialTypeInfo.self).method == "sp800-108-cmac")
            let longer = try await Curl.post(
                server.url + "/v1/credential-types/staff/key", certificates.client, #"{"key":"aes256"}"#)
            #expect(try longer.decoded(CredentialTypeInfo.self).key == "aes256")
            let body =
                #"{"type":"staff","status":["Assigned"],"credentials":[{"serial":"0A"},{"serial":"0B"}]}"#
            let added = try await Curl.post(url, certificates.client, body)
            #expect(try added.decoded(RegistrationResult.self).added == 2)
            let again = try await Curl.post(url, certificates.client, body)
            #expect(try again.decoded(RegistrationResult.self).present == 2)
            let page = try await Curl.call(url + "?limit=1&state=Update%20needed", certificates.client)
            #expect(try page.decoded(CredentialListPage.self).next == "0A")
            let changed = try await Curl.post(
                url + "/staff/0A/change", certificates.client, #"{"add":["Issued"],"holder":"B"}"#)
            #expect(try changed.decoded(CredentialInfo.self).status == ["Assigned", "Issued"])
            let shown = try await Curl.call(url + "/staff/0A", certificates.client)
            #expect(try shown.decoded(CredentialInfo.self).holder == "B")
            let none = try await Curl.call(url + "/staff/FF", certificates.client)
            #expect(none.status == 404 && none.problem?.code == .credentialUnknown)
        }
    }

    @Test func theStepsOfAnUpdateAreResourcesAndATicketIsLookedAt() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let url = server.url + "/v1/credentials"
            _ = try await Curl.post(
                server.url + "/v1/credential-types", certificates.client,
                #"{"name":"staff","family":"minidriver"}"#)
            _ = try await Curl.post(
                url, certificates.client, #"{"type":"staff","credentials":[{"serial":"0A"}]}"#)
            let card = url + "/staff/0A"
            let begun = try await Curl.post(card + "/update", certificates.client, "")
            #expect(try begun.decoded(CredentialInfo.self).update?.masterKey == "CMS MK 4100")
            let answer = try await Curl.post(
                card + "/challenges", certificates.client, #"{"challenge":"A892D75601617C5D","triesLeft":3}"#)
            #expect(try answer.decoded(CardAnswer.self).response == "a892d75601617c5d")
            let risky = try await Curl.post(
                card + "/challenges", certificates.client, #"{"challenge":"A892D75601617C5D","triesLeft":1}"#)
            #expect(risky.status == 409 && risky.problem?.code == .cardAtRisk)
            let reported = try await Curl.post(
                card + "/outcomes", certificates.client, #"{"attempt":1,"accepted":true}"#)
            #expect(reported.status == 200)
            let key = try await Curl.post(card + "/keys", certificates.client, #"{"attempt":1}"#)
            #expect(try key.decoded(NewCardKey.self).form == "key")
            let ticket = try await Curl.post(card + "/tickets", certificates.client, #"{"seconds":60}"#)
            #expect(ticket.status == 201)
            let again = try await Curl.post(card + "/try-again", certificates.client, #"{"triesLeft":3}"#)
            #expect(again.status == 200)
            let campaign = try await Curl.post(
                server.url + "/v1/credential-campaigns", certificates.client, "{}")
            #expect(try campaign.decoded(CampaignInfo.self).state == "finished")
        }
    }

    @Test(arguments: [
        ("/v1/credential-types", #"{"name":"staff","family":"magstripe"}"#),
        ("/v1/credential-types/staff/key", #"{"key":"aes512"}"#),
        ("/v1/master-keys/comment", #"{"label":"CMS MK 4099","comment":"two\nlines"}"#),
        ("/v1/credentials", #"{"type":"staff","credentials":[]}"#),
        ("/v1/credentials", #"{"type":"staff","status":["Lost"],"credentials":[{"serial":"0A"}]}"#),
        ("/v1/credentials", #"{"type":"staff","credentials":[{"serial":"0A","pin":"1"}]}"#),
        ("/v1/credentials/staff/0A/change", #"{"add":["Initiated"]}"#),
        ("/v1/credentials/staff/0A/change", #"{"remove":["Retired"]}"#),
        ("/v1/credentials/staff/0A/challenges", #"{"challenge":"XY"}"#),
        ("/v1/credentials/staff/0A/tickets", #"{"seconds":0}"#),
    ])
    func whatIsOutOfBoundsIsRefusedByName(_ path: String, _ body: String) async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let refused = try await Curl.post(server.url + path, certificates.client, body)
            #expect(refused.status == 400 && refused.problem?.code == .invalidRequest)
        }
    }
}
