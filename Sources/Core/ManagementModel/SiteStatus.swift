// The resources under /v1/sites.

import ClusterModel

/// One site as the answering node sees it.
package struct SiteStatus: Hashable, Sendable, Codable {
    package var name: String
    /// True while new keys need no replica there, by an operator's declaration.
    package var declaredDown: Bool
    package var nodes: [NodeID]
    /// The endpoints whose HSMs are there.
    package var endpoints: [EndpointName]
    /// Those of them that are in service.
    package var inService: [EndpointName]

    package init(
        name: String, declaredDown: Bool, nodes: [NodeID], endpoints: [EndpointName],
        inService: [EndpointName]
    ) {
        self.name = name
        self.declaredDown = declaredDown
        self.nodes = nodes
        self.endpoints = endpoints
        self.inService = inService
    }
}
