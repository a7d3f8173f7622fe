// The declarations of the operations, and the conversion of parameters between client and server.

import CertificateFixture
import ClusterModel
import ManagementClient
import ManagementFixture
import ManagementModel
import Testing

@testable import ManagementAPI

@Suite struct OperationTests {
    private let operations = API.served.flatMap(\.operations).map(\.info)

    @Test func identifiersAndRoutesAreUnique() {
        #expect(Set(operations.map(\.id)).count == operations.count)
        #expect(Set(operations.map { "\($0.method) \($0.path)" }).count == operations.count)
    }

    @Test func everyPathParameterIsDescribed() {
        for operation in operations {
            let names = operation.path.split(separator: "/").filter { $0.hasPrefix("{") }
            #expect(Set(names.map(String.init)).isSubset(of: operation.parameters.map { "{\($0.name)}" }))
        }
    }

    @Test(arguments: [
        ("a/b?c#d", "a%2Fb%3Fc%23d"), ("", "%20"), ("..", "%2E%2E"), ("é\n", "%C3%A9%0A"),
        ("a.b-c_1", "a.b-c_1"),
    ])
    func aNameStaysOnePathSegment(name: String, encoded: String) {
        let target = API.enableUser.parameters.write(name).target(API.enableUser.info.path)
        #expect(target == "/v1/users/\(encoded)/enable")
    }

    @Test func queriesAreReadAsWritten() throws {
        var cards = ListCredentials(
            type: "staff", states: ["Issued", "Update needed"], masterKey: "CMS MK 1", holder: "A & B",
            serial: "4F",
            after: "x", limit: 7)
        cards.includesRetired = false
        #expect(try API.listCredentials.parameters.read(API.listCredentials.parameters.write(cards)) == cards)
        var keys = KeyListQuery(includesAll: true)
        (keys.partition, keys.label, keys.after, keys.limit) = ("web", "a=b", 9, 3)
        #expect(try API.listKeys.parameters.read(API.listKeys.parameters.write(keys)) == keys)
        let audit = AuditQuestion(after: 5, limit: 2, isNewest: true)
        #expect(try API.getAudit.parameters.read(API.getAudit.parameters.write(audit)) == audit)
    }

    @Test func theHandlerReceivesWhatTheClientSent() async throws {
        func stub(_ service: inout ClusterService) {
            service.handle(API.removeUser) { RemovedName(removed: "\($0.parameters) \($0.id)") }
            service.handle(API.getKeyHistory) {
                SignedKeyHistory(report: $0.parameters.key, signature: "", signer: "")
            }
        }
        try await RunningServer.with(ScriptedCluster(), stub: stub) { server, certificates in
            let configuration = ManagementClientConfiguration(
                nodes: [server.url], authorityFile: certificates.client.authorityPath,
                certificateFile: certificates.client.certificateChainPath,
                keyFile: certificates.client.privateKeyPath)
            let (name, id) = ("a b/c+d%41&é", RequestID(high: 1, low: 2))
            let responses = try await ManagementClient.with(configuration) {
                client throws(ManagementClientError) in
                [
                    try await client.call(API.removeUser, name, requestID: id).removed,
                    try await client.call(API.getKeyHistory, KeySelector(name)).report,
                    try await client.call(API.removeUser, "a\n", requestID: id).removed,
                ]
            }
            #expect(responses == ["\(name) \(id)", name, "a%0A \(id)"])
        }
    }

    @Test func queryIsDecodedAsAForm() async throws {
        func stub(_ service: inout ClusterService) {
            service.handle(API.getKeyHistory) {
                SignedKeyHistory(report: $0.parameters.key, signature: "", signer: "")
            }
        }
        try await RunningServer.with(ScriptedCluster(), stub: stub) { server, certificates in
            let url = server.url + "/v1/key-states/history?"
            for (query, key) in [
                ("key=CMS+MK%204099", "CMS MK 4099"), ("key=a%2Bb%252B", "a+b%2B"), ("&k%65y=a=b&", "a=b"),
                ("key=Zo%c3%AB", "Zoë"), ("key=100%+1%", "100% 1%"), ("key", ""),
            ] {
                let response = try await Curl.call(url + query, certificates.client)
                #expect(try response.decoded(SignedKeyHistory.self).report == key)
            }
            #expect(
                try await Curl.call(url + "key=Zo%EB", certificates.client).problem?.code == .invalidRequest)
        }
    }

    @Test func anUnexpectedErrorDoesNotShowItsText() async {
        struct Failure: Error { let pin = "123456" }
        var service = ScriptedCluster().service
        service.handle(API.listUsers) { _ in throw Failure() }
        let error = await #expect(throws: ManagementError.self) { try await service.call(API.listUsers) }
        #expect(error?.code == .internalError)
        #expect(error?.detail.contains("123456") == false)
    }
}
