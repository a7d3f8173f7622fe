// Routes that qualify an HSM, declare a shared key store, and adopt the objects of other applications.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    func qualifyEndpoint(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let name = try Self.endpoint(in: context)
            return { () async throws(ManagementError) in
                try await service.endpoints.qualifyEndpoint(name, requestID: id)
            }
        }
    }

    func shareEndpoint(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let name = try Self.endpoint(in: context)
            let body = try await RequestReading.body(
                ShareEndpoint.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.endpoints.changeEndpoint(name, .share(body), requestID: id)
            }
        }
    }

    func tokenObjects(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = try Self.endpoint(in: context)
        return try JSONResponse.make(
            try await read { () async throws(ManagementError) in
                try await service.endpoints.tokenObjects(name)
            })
    }

    func adoptObject(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok, expired: .generationPending) { id in
            try demandImport(context.caller)
            let name = try Self.endpoint(in: context)
            let body = try await RequestReading.body(
                AdoptObject.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.endpoints.adoptObject(name, body, requestID: id)
            }
        }
    }
}
