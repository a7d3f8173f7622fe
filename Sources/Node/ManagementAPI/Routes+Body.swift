// The common form of a write: decode the JSON body, then pass it to the service with the request ID.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    /// Handles a write whose parameters are in its body.
    func change<Body: Decodable & Sendable, Value: Codable & Sendable>(
        _ request: Request, _ context: ManagementContext, body: Body.Type, status: HTTPResponse.Status,
        expired: ManagementError.Code = .timeout,
        _ call: @escaping @Sendable (Body, ClusterModel.RequestID) async throws(ManagementError) -> Value
    ) async throws -> Response {
        try await change(request, status: status, expired: expired) { id in
            let body = try await RequestReading.body(body, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in try await call(body, id) }
        }
    }
}
