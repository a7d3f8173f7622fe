// Requests about sites.

import ClusterModel
import ManagementModel

extension ManagementClient {
    /// The sites as one node sees them; needs no quorum.
    package func sites() async throws(ManagementClientError) -> [SiteStatus] { try await ask("/v1/sites") }

    /// Declares a site down, or withdraws that. `name` must satisfy `SiteName.isValid`.
    package func declareSite(_ name: String, isDown: Bool, requestID: RequestID)
        async throws(ManagementClientError) -> [SiteStatus]
    {
        try await change("/v1/sites/\(name)/\(isDown ? "down" : "up")", body: String?.none, requestID)
    }
}
