// Routes for suspension, certificate revocation, key ceremonies and audit exports.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    func suspension(_ isSuspended: Bool) -> Handler {
        { request, context in
            let name = Self.account(in: context)
            return try await change(request, status: .ok) { id in
                { () async throws(ManagementError) in
                    try await service.access.setSuspended(name, isSuspended, requestID: id)
                }
            }
        }
    }

    func revocations(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await service.access.revocations() })
    }

    func revokeCertificate(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .created) { id in
            let body = try await RequestReading.body(
                RevokeCertificate.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.access.revoke(body.certificate, requestID: id)
                return body
            }
        }
    }

    func securityReview(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read(through: statusGate) { () async throws(ManagementError) in
                await service.access.review()
            })
    }

    func confirmExport(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let body = try await RequestReading.body(
                AuditMark.self, of: request, context: context, within: longest)
            let event = context.event(.action, "audit.export", "up to record \(body.number)")
            return { () async throws(ManagementError) in
                try await service.access.confirmExport(body, requestID: id)
                await service.access.record(event)
                return body
            }
        }
    }

    func ceremonies(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await service.access.ceremonies() })
    }

    func startCeremony(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .created) { id in
            try demandImport(context.caller)
            let body = try await RequestReading.body(
                StartCeremony.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.access.startCeremony(body, requestID: id)
            }
        }
    }

    func enterComponent(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let ceremony = try Self.ceremony(in: context)
            let body = try await RequestReading.body(
                EnterComponent.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.access.enter(body.component, in: ceremony, requestID: id)
            }
        }
    }

    func cancelCeremony(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let ceremony = try Self.ceremony(in: context)
            return { () async throws(ManagementError) in
                try await service.access.cancelCeremony(ceremony, requestID: id)
            }
        }
    }

    private static func ceremony(in context: ManagementContext) throws(ManagementError)
        -> ClusterModel.RequestID
    {
        guard let id = context.parameters.get("id").flatMap({ ClusterModel.RequestID($0) }) else {
            throw .invalid("the ID is not a UUID", "See 'hsmcluster ceremony list'.")
        }
        return id
    }
}
