// Calls for suspension, certificate revocation, key ceremonies and audit exports.

import ClusterModel
import ManagementModel

extension ManagementClient {
    package func setSuspended(_ name: String, _ isSuspended: Bool, requestID: RequestID)
        async throws(ManagementClientError) -> AccountInfo
    {
        try await change(
            "/v1/accounts/\(name)/\(isSuspended ? "suspend" : "resume")", body: String?.none, requestID)
    }

    package func revocations() async throws(ManagementClientError) -> [RevocationInfo] {
        try await ask("/v1/revocations")
    }

    package func revoke(_ request: RevokeCertificate, requestID: RequestID)
        async throws(ManagementClientError) -> CertificateID
    {
        try await change("/v1/revocations", body: request, requestID)
    }

    package func securityReview() async throws(ManagementClientError) -> SecurityReview {
        try await ask("/v1/security")
    }

    package func confirmExport(_ mark: AuditMark, requestID: RequestID) async throws(ManagementClientError)
        -> AuditMark
    {
        try await change("/v1/audit/exported", body: mark, requestID)
    }

    /// Drains an endpoint even if it is the last one in service.
    package func drainConfirmed(_ name: EndpointName, requestID: RequestID)
        async throws(ManagementClientError) -> EndpointStatus
    {
        try await change("/v1/endpoints/\(name)/drain?confirm=true", body: String?.none, requestID)
    }

    package func ceremonies() async throws(ManagementClientError) -> [CeremonyInfo] {
        try await ask("/v1/ceremonies")
    }

    package func startCeremony(_ request: StartCeremony, requestID: RequestID)
        async throws(ManagementClientError) -> CeremonyInfo
    {
        try await change("/v1/ceremonies", body: request, requestID)
    }

    package func enter(_ component: KeyComponent, in ceremony: RequestID, requestID: RequestID)
        async throws(ManagementClientError) -> CeremonyInfo
    {
        try await change("/v1/ceremonies/\(ceremony)/components", body: EnterComponent(component), requestID)
    }

    package func cancelCeremony(_ id: RequestID, requestID: RequestID) async throws(ManagementClientError)
        -> CeremonyInfo
    {
        try await change("/v1/ceremonies/\(id)/cancel", body: String?.none, requestID)
    }
}
