// Routes that depend on how the caller authenticated. Tokens are shown once and never logged.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    var accessRoutes: [(OperationInfo, Handler)] {
        [
            (API.getMe.info, me), (API.renewToken.info, renewToken),
            route(API.confirmAuditExport) { call, context in
                let mark = try await service.call(API.confirmAuditExport, call)
                await service.access.record(
                    context.event(.action, "audit.export", "up to record \(mark.number)"))
                return mark
            },
        ]
    }

    private func me(_ request: Request, _ context: ManagementContext) async throws -> Response {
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

    /// Exchanges a token for a new one, so that a link that holds a token works once.
    private func renewToken(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let shown = request.headers[.authorization]?.split(separator: " ").last.flatMap { TokenValue($0) }
        guard context.caller?.kind == .token, let shown else {
            throw ManagementError(.unauthorized, detail: "The request has no token to renew.")
        }
        return try await respond(to: API.renewToken, request, context) {
            try await service.access.renewToken(hash: shown.hash, $0.body, requestID: $0.id)
        }
    }
}
