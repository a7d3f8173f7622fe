// The resources about who may do what, and who did what. Tokens are shown once and never logged.

import ClusterModel
import Foundation
import Hummingbird
import ManagementModel

extension Routes {
    func me(_ request: Request, _ context: ManagementContext) async throws -> Response {
        guard let caller = context.caller else {
            throw ManagementError(.unauthorized, detail: "The request has neither certificate nor token.")
        }
        let name = if case .node(let node) = caller.identity { "\(node)" } else { caller.actor }
        return try JSONResponse.make(
            CallerInfo(
                name: name, kind: caller.kind, roles: caller.roles.sorted(),
                expiresAt: caller.expiresAt.map { Timestamp.text(secondsSince1970: $0) },
                mayReveal: mayReveal(caller)))
    }

    /// Whoever has a token changes it into a fresh one; with that, a link that holds one works once.
    func renewToken(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let shown = request.headers[.authorization]?.split(separator: " ").last.flatMap { TokenValue($0) }
        guard context.caller?.kind == .token, let shown else {
            throw ManagementError(.unauthorized, detail: "The request has no token to renew.")
        }
        return try await change(request, context, body: IssueToken.self, status: .created) {
            body, id async throws(ManagementError) in
            try await service.access.renewToken(hash: shown.hash, body, requestID: id)
        }
    }

    func accounts(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await service.access.accounts() })
    }

    func createAccount(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: CreateAccount.self, status: .created) {
            body, id async throws(ManagementError) in
            try await service.access.createAccount(body, requestID: id)
        }
    }

    func changeAccount(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.account(in: context)
        return try await change(request, context, body: ChangeAccount.self, status: .ok) {
            body, id async throws(ManagementError) in
            try await service.access.changeAccount(name, body, requestID: id)
        }
    }

    func removeAccount(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.account(in: context)
        return try await change(request, status: .ok) { id in
            { () async throws(ManagementError) in try await service.access.removeAccount(name, requestID: id)
            }
        }
    }

    func issueToken(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.account(in: context)
        return try await change(request, context, body: IssueToken.self, status: .created) {
            body, id async throws(ManagementError) in
            try await service.access.issueToken(name, body, requestID: id)
        }
    }

    func revokeToken(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let (name, token) = (Self.account(in: context), context.parameters.get("id") ?? "")
        return try await change(request, status: .ok) { id in
            { () async throws(ManagementError) in
                try await service.access.revokeToken(name, id: token, requestID: id)
            }
        }
    }

    func enrol(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: Enrol.self, status: .created) {
            body, id async throws(ManagementError) in
            try await service.access.enrol(body, requestID: id)
        }
    }

    // MARK: Two people

    func approvals(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await service.access.approvals() })
    }

    func approve(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await decide(request, context, approves: true)
    }

    func refuse(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await decide(request, context, approves: false)
    }

    private func decide(
        _ request: Request, _ context: ManagementContext, approves: Bool
    ) async throws -> Response {
        let text = context.parameters.get("id") ?? ""
        return try await change(request, status: .ok) { id in
            guard let approval = ClusterModel.RequestID(text) else {
                throw ManagementError(.approvalUnknown, detail: "'\(text.quotable)' is not a UUID.")
            }
            return { () async throws(ManagementError) in
                try await service.access.decide(approval, approves: approves, requestID: id)
            }
        }
    }

    func policy(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in
                try await service.access.policy().shown(to: request)
            })
    }

    func setPolicy(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: AccessPolicy.self, status: .ok) {
            body, id async throws(ManagementError) in
            try await service.access.setPolicy(body, requestID: id).shown(to: request)
        }
    }

    // MARK: Audit

    func audit(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let question = try Self.question(of: request)
        let page = try await read { () async throws(ManagementError) in
            try await service.access.audit(question)
        }
        return try JSONResponse.make(page, next: page.next.map { "\($0)" }, of: request)
    }

    private static func question(of request: Request) throws(ManagementError) -> AuditQuestion {
        let parameters = request.uri.queryParameters
        var question = AuditQuestion()
        if let after = parameters["after"] {
            guard let after = UInt64(after) else {
                throw .invalid("after is not a number", "Specify a record number.")
            }
            question.after = after
        }
        if let limit = parameters["limit"] {
            guard let limit = Int(limit), (1...1_000).contains(limit) else {
                throw .invalid("the limit is out of range", "Request 1 to 1000 items at a time.")
            }
            question.limit = limit
        }
        if let newest = parameters["newest"] {
            guard newest == "true" || newest == "false" else {
                throw .invalid("newest must be true or false", "Use newest=true.")
            }
            question.isNewest = newest == "true"
        }
        return question
    }

    /// Whether there is such an account, the catalog says.
    static func account(in context: ManagementContext) -> String {
        context.parameters.get("name")?.removingPercentEncoding ?? ""
    }
}

extension AccessPolicy {
    /// Released clients reject unknown members, so the additional ones have to be requested.
    fileprivate func shown(to request: Request) -> AccessPolicy {
        request.uri.queryParameters["details"] == "true"
            ? self
            : AccessPolicy(
                approvals: approvals, requiredApprovals: requiredApprovals == 1 ? nil : requiredApprovals)
    }
}
