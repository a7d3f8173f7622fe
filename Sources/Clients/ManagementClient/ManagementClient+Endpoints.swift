// Calls about endpoints.

import ClusterModel
import Foundation
import ManagementModel

extension ManagementClient {
    /// The endpoints with what every node observes of them.
    package func endpoints() async throws(ManagementClientError) -> [EndpointStatus] {
        try await ask("/v1/endpoints")
    }

    /// Lets a new endpoint take part.
    package func addEndpoint(
        _ request: AddEndpoint, requestID: RequestID
    ) async throws(ManagementClientError) -> EndpointStatus {
        try await change("/v1/endpoints", body: request, requestID)
    }

    /// Changes an endpoint.
    package func changeEndpoint(
        _ name: EndpointName, _ change: EndpointChange, requestID: RequestID
    ) async throws(ManagementClientError) -> EndpointStatus {
        if case .share(let share) = change {
            return try await self.change(path(name, change.verb), body: share, requestID)
        }
        var body: RemoveEndpoint?
        if case .remove(let removal) = change { body = removal }
        return try await self.change(path(name, change.verb), body: body, requestID)
    }

    /// What the first node that answers finds out about the endpoint.
    package func checkEndpoint(_ name: EndpointName) async throws(ManagementClientError) -> EndpointCheck {
        try await ask(path(name, "check"))
    }

    package func qualifyEndpoint(_ name: EndpointName, requestID: RequestID)
        async throws(ManagementClientError) -> EndpointCheck
    {
        try await change(path(name, "qualify"), body: String?.none, requestID)
    }

    package func tokenObjects(_ name: EndpointName) async throws(ManagementClientError) -> [TokenObject] {
        try await ask(path(name, "objects"))
    }

    package func adoptObject(_ name: EndpointName, _ request: AdoptObject, requestID: RequestID)
        async throws(ManagementClientError) -> TokenObject
    {
        try await change(path(name, "adopt"), body: request, requestID)
    }

    /// Says what would come of a new endpoint.
    package func tryEndpoint(
        _ request: TryEndpoint, requestID: RequestID
    ) async throws(ManagementClientError) -> EndpointCheck {
        try await change("/v1/endpoints/check", body: request, requestID)
    }

    private func path(_ endpoint: EndpointName, _ verb: String) -> String {
        let allowed = CharacterSet.alphanumerics.union(CharacterSet(charactersIn: "-._"))
        let name = endpoint.rawValue.addingPercentEncoding(withAllowedCharacters: allowed) ?? ""
        return "/v1/endpoints/\(name)/\(verb)"
    }
}
