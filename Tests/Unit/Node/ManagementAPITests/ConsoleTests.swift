// The console's files as a browser gets them: whole, declared, and with what keeps a browser safe.
// Tests/e2e/console loads them in Chromium.

import ClusterModel
import Foundation
import ManagementFixture
import ManagementModel
import Repository
import Testing

@Suite(.serialized) struct ConsoleTests {
    private static let folder = Repository.root
        .appending(path: "Sources/Node/ManagementAPI/Console/Files")

    @Test func everyFileIsServedAsItStandsInTheRepository() async throws {
        let types = [
            "html": "text/html; charset=utf-8", "js": "text/javascript; charset=utf-8",
            "css": "text/css; charset=utf-8", "svg": "image/svg+xml",
        ]
        let files = try FileManager.default.contentsOfDirectory(
            at: Self.folder, includingPropertiesForKeys: nil)
        #expect(files.contains { $0.lastPathComponent == "index.html" })
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            for file in files {
                let answer = try await Curl.call(
                    server.url + "/console/\(file.lastPathComponent)", certificates.client)
                #expect(answer.status == 200)
                #expect(answer.headers["content-type"] == types[file.pathExtension])
                #expect(answer.body == (try String(contentsOf: file, encoding: .utf8)))
                #expect(answer.headers["set-cookie"] == nil)
            }
        }
    }

    @Test func thePageIsAtTheRootAndKeptToTheNodesOfTheCluster() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            await cluster.setAPI(server.url)
            let root = try await Curl.call(server.url + "/", certificates.client)
            #expect(root.status == 307)
            let place = try #require(root.headers["location"])
            let page = try await Curl.call(server.url + place, certificates.client)
            #expect(page.body.contains("<title>HSMCluster</title>"))
            let policy = try #require(page.headers["content-security-policy"])
            let directives = policy.split(separator: ";").map { $0.trimmingCharacters(in: .whitespaces) }
            #expect(directives.contains("default-src 'none'"))
            #expect(directives.contains("script-src 'self'"))
            #expect(directives.contains("frame-ancestors 'none'"))
            let nodes = await cluster.nodes().compactMap(\.api)
            #expect(!nodes.isEmpty)
            #expect(directives.contains((["connect-src 'self'"] + nodes).joined(separator: " ")))
            #expect(!policy.contains("unsafe"))
            #expect(!page.body.contains("<script>") && !page.body.contains("style="))
        }
    }

    @Test func theKeyTypesAreServedAsAModule() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let answer = try await Curl.call(server.url + "/console/key-types.js", certificates.client)
            #expect(answer.headers["content-type"] == "text/javascript; charset=utf-8")
            #expect(answer.body.hasPrefix("export const types = ['p256', "))
            for type in ApplicationKeyType.allCases { #expect(answer.body.contains("'\(type.rawValue)'")) }
        }
    }

    @Test func aBrowserThatHasTheFileIsToldSo() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let url = server.url + "/console/main.js"
            let first = try await Curl.call(url, certificates.client)
            let tag = try #require(first.headers["etag"])
            let same = try await Curl.call(
                url, certificates.client, "--header", "If-None-Match: \"x\", \(tag)")
            #expect(same.status == 304)
            #expect(same.body.isEmpty)
            let other = try await Curl.call(url, certificates.client, "--header", "If-None-Match: \"x\"")
            #expect(other.status == 200)
        }
    }

    @Test(arguments: ["nothing.js", "..%2fRoutes.swift", "%2e%2e", "index.html%00"])
    func whatIsNoFileOfTheConsoleIsNotFound(name: String) async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let answer = try await Curl.call(
                server.url + "/console/\(name)", certificates.client, "--path-as-is")
            #expect(answer.status == 404)
        }
    }
}
