// The resources about endpoints.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    func endpoints(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await read(request, stale: \.endpoints) { () async throws(ManagementError) in
            try await service.endpoints.endpoints()
        }
    }

    func addEndpoint(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: AddEndpoint.self, status: .created) {
            body, id async throws(ManagementError) in
            try await service.endpoints.addEndpoint(body, requestID: id)
        }
    }

    func tryEndpoint(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: TryEndpoint.self, status: .ok) {
            body, id async throws(ManagementError) in
            try await service.endpoints.tryEndpoint(body, requestID: id)
        }
    }

    func removeEndpoint(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await changeEndpoint(request, context) {
            .remove(
                try await RequestReading.body(
                    RemoveEndpoint.self, of: request, context: context, within: longest))
        }
    }

    func drainEndpoint(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await changeEndpoint(request, context) {
            guard request.uri.queryParameters["confirm"] != "true" else { return .drain }
            let name = try Self.endpoint(in: context)
            let endpoints = try await read { () async throws(ManagementError) in
                try await service.endpoints.endpoints()
            }
            guard endpoints.filter(\.inService).map(\.name) == [name] else { return .drain }
            throw ManagementError(
                .confirmationNeeded,
                detail: "\(name) is the last HSM in service. Draining it stops all cryptographic operations.")
        }
    }

    /// Answers requests that say all by their path.
    func changeEndpoint(_ change: EndpointChange) -> Handler {
        { request, context in try await changeEndpoint(request, context) { change } }
    }

    func changeEndpoint(
        _ request: Request, _ context: ManagementContext, _ read: () async throws -> EndpointChange
    ) async throws -> Response {
        try await change(request, status: .ok) { id in
            let name = try Self.endpoint(in: context)
            let change = try await read()
            return { () async throws(ManagementError) in
                try await service.endpoints.changeEndpoint(name, change, requestID: id)
            }
        }
    }

    func checkEndpoint(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = try Self.endpoint(in: context)
        return try JSONResponse.make(
            try await read { () async throws(ManagementError) in
                try await service.endpoints.checkEndpoint(name)
            })
    }

    static func endpoint(in context: ManagementContext) throws(ManagementError) -> EndpointName {
        let name = EndpointName(context.parameters.get("name") ?? "")
        guard name.isAcceptable else {
            throw ManagementError(
                .endpointUnknown, detail: "Endpoint '\(name.rawValue.quotable)' does not exist.")
        }
        return name
    }
}
