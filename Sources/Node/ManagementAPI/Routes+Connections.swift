// The resources about connections to come: presets, and what the modules of this node show.

import Hummingbird
import ManagementModel

extension Routes {
    func connectionTemplates(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in await service.endpoints.connectionTemplates()
            })
    }

    func scanModule(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { _ in
            let body = try await RequestReading.body(
                ScanModule.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in try await service.endpoints.scanModule(body) }
        }
    }
}
