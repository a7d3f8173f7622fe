import ClusterModel
import Hummingbird
import ManagementModel

// The route that migrates the control plane.

extension Routes {
    func migrateControlPlane(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: MigrateControlPlane.self, status: .ok) {
            body, id async throws(ManagementError) in
            try await service.nodes.migrate(body, requestID: id)
        }
    }
}
