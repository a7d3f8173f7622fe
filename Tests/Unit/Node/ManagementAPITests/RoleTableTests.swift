// Every role calls every operation, and the server must enforce the permission that the operation declares.

import CertificateFixture
import ClusterModel
import Foundation
import ManagementFixture
import ManagementModel
import Testing

@testable import ManagementAPI

@Suite struct RoleTableTests {
    /// One row: a method of a resource.
    struct Row: Sendable, CustomTestStringConvertible {
        var method: String
        var path: String
        var permission: Permission
        var testDescription: String { "\(method) \(path)" }
    }

    private static let table = API.served.flatMap(\.operations).map {
        Row(method: $0.info.method.rawValue, path: $0.info.path, permission: $0.info.permission)
    }

    private static func mayUse(_ permission: Permission, _ role: AccessRole) -> Bool {
        switch permission {
        case .everybody, .everyCaller, .everyRole: true
        case .roles(let roles), .rolesOrTicket(let roles), .rolesOrNode(let roles): roles.contains(role)
        }
    }

    @Test func everyRoleMayDoWhatTheTableSaysAndNothingElse() async throws {
        let cluster = ScriptedCluster()
        var tokens: [AccessRole: TokenValue] = [:]
        for role in AccessRole.allCases {
            tokens[role] = await cluster.giveToken(role.rawValue, [role], expiresAt: 4_000_000_000)
        }
        let table = Self.table
        #expect(table.count >= 130)
        try await RunningServer.with(cluster) { server, certificates in
            // A stream never ends, and a renewed token is not good for the next question.
            for row in table where !row.path.contains("events") && row.path != "/v1/me/token" {
                let path = row.path.split(separator: "/", omittingEmptySubsequences: false).map {
                    $0.hasPrefix("{") ? "1" : String($0)
                }.joined(separator: "/")
                for role in AccessRole.allCases {
                    let token = try #require(tokens[role])
                    var arguments = ["--header", "Authorization: Bearer \(token.text)"]
                    if row.method == "POST" {
                        arguments += ["--header", "Content-Type: application/json", "--data", "{}"]
                    }
                    let answer = try await Curl.call(
                        server.url + path, arguments: arguments,
                        authority: certificates.authority.certificatePath)
                    let isRefused = answer.problem?.code == .notAllowed
                    #expect(
                        isRefused != Self.mayUse(row.permission, role),
                        "\(row.method) \(row.path) by \(role): \(answer.status)")
                }
                let nobody = try await Curl.call(
                    server.url + path,
                    arguments: row.method == "POST" ? ["--request", "POST"] : [],
                    authority: certificates.authority.certificatePath)
                #expect(
                    (nobody.problem?.code == .unauthorized) == (row.permission != .everybody),
                    "\(row.method) \(row.path) by nobody")
            }
        }
    }

    @Test func whatChangesSomethingIsForNoAuditor() {
        for row in Self.table where row.method != "GET" {
            guard row.permission != .everybody else {
                #expect(row.path == "/v1/enrolments")
                continue
            }
            // Everybody renews their own token, and gains nothing by it. Auditors confirm their exports.
            #expect(
                Self.mayUse(row.permission, .auditor)
                    == ["/v1/me/token", "/v1/audit/exported"].contains(row.path), "\(row.path)")
        }
    }
}
