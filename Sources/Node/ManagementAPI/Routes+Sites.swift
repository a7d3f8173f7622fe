// The resources about sites.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    func sites(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read(through: statusGate) { () async throws(ManagementError) in
                await service.nodes.status().sites ?? []
            })
    }

    func declareSiteDown(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await declareSite(isDown: true, request, context)
    }

    func declareSiteUp(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await declareSite(isDown: false, request, context)
    }

    private func declareSite(isDown: Bool, _ request: Request, _ context: ManagementContext) async throws
        -> Response
    {
        try await change(request, status: .ok) { id in
            let name = context.parameters.get("name") ?? ""
            guard SiteName.isValid(name) else {
                throw ManagementError.invalid("the site name is not valid", SiteName.advice)
            }
            return { () async throws(ManagementError) in
                try await service.nodes.declareSite(name, isDown: isDown, requestID: id)
            }
        }
    }
}
