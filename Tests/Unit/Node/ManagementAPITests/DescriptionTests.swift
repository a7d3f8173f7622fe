// The OpenAPI document against the server: every resource is described, and nothing else is.

import CertificateFixture
import Foundation
import ManagementFixture
import ManagementModel
import Testing

@Suite(.serialized) struct DescriptionTests {
    @Test func theDocumentDescribesExactlyWhatThereIs() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let answer = try await Curl.call(
                server.url + "/v1/openapi.json", nil, authority: certificates.authority.certificatePath)
            #expect(answer.status == 200)
            let document = try #require(
                try JSONSerialization.jsonObject(with: Data(answer.body.utf8)) as? [String: Any])
            let paths = try #require(document["paths"] as? [String: [String: Any]])
            let described = Set(
                paths.flatMap { path, methods in methods.keys.map { "\($0.uppercased()) \(path)" } })
            // The console's pages are for people.
            let present = Set(server.resources.filter { !$0.hasSuffix(" /") && !$0.contains(" /console") })
            #expect(described.subtracting(present).sorted() == [])
            #expect(present.subtracting(described).sorted() == [])
            let codes = try #require(
                ((document["components"] as? [String: Any])?["schemas"] as? [String: [String: Any]])?[
                    "ProblemCode"]?[
                        "examples"] as? [String])
            #expect(Set(codes) == Set(ManagementError.Code.all.map(\.rawValue)))
        }
    }
}
