import ClusterModel
import Hummingbird
import ManagementModel

// The route that migrates the control plane.

extension Routes {
    func migrateControlPlane(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let service = service
        return try await change(request, status: .ok) { id in
            let body = try await RequestReading.body(
                MigrateControlPlane.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in try await service.nodes.migrate(body, requestID: id)
            }
        }
    }
}
