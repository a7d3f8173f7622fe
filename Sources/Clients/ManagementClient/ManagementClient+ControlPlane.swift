import ClusterModel
import ManagementModel

// Requests about the control plane. Its state is part of the cluster status.

extension ManagementClient {
    package func migrate(_ request: MigrateControlPlane, requestID: RequestID)
        async throws(ManagementClientError) -> ControlPlaneStatus
    {
        try await change("/v1/controlplane/migrate", body: request, requestID)
    }
}
