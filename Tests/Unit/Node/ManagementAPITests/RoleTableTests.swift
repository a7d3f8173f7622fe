// The table of routes against the table in docs/operate/access.md, role by role: every resource is asked by every role.

import CertificateFixture
import ClusterModel
import Foundation
import HTTPTypes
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

    private static func table(_ cluster: ScriptedCluster) -> [Row] {
        let routes = Routes(
            service: cluster.service, gate: CallGate(limit: 1), statusGate: CallGate(limit: 1),
            hub: EventHub(service: cluster.service, limit: 1, patience: .seconds(1)),
            keyGate: CallGate(limit: 1),
            requests: RequestCount(), refusals: RefusalCount(), rates: nil, longest: .seconds(1),
            revealers: [], mayImportMasterKeys: { _ in true },
            callers: CallerFinder(
                cluster: "", bootstrap: [], service: cluster.service, lockOut: LockOut(), now: { 0 }))
        return routes.resources.flatMap { resource in
            resource.methods.map { method, permission, _ in
                Row(method: method.rawValue, path: resource.path.description, permission: permission)
            }
        }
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
        let table = Self.table(cluster)
        #expect(table.count > 40)
        try await RunningServer.with(cluster) { server, certificates in
            // A stream never ends, and a renewed token is not good for the next question.
            for row in table where !row.path.contains("events") && row.path != "/v1/me/token" {
                let path = row.path.split(separator: "/", omittingEmptySubsequences: false).map {
                    $0.hasPrefix(":") ? "1" : String($0)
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
        for row in Self.table(ScriptedCluster()) where row.method != "GET" {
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
