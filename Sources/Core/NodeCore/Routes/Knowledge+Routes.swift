import ClusterModel
import KeyCatalog

// Which routes lead to an endpoint. Peers' offers are checked against this node's catalog, which may be newer.

/// A node through which an endpoint can be called.
struct Route: Hashable, Sendable {
    var node: NodeID
    /// Nil for the vault.
    var token: TokenDescription?
    /// True when that node passes the call on once more.
    var isIndirect = false
}

extension Knowledge {
    /// The endpoints of the whole cluster, in order.
    var allEndpointNames: [EndpointName] {
        remoteEndpointNames.isEmpty ? endpointNames : Set(endpointNames + remoteEndpointNames).sorted()
    }

    /// True when this node can call the endpoint now, itself or through a peer.
    func isReachable(_ name: EndpointName) -> Bool { reachableToken(at: name) != nil }

    /// The token at the end of the shortest working route.
    func reachableToken(at name: EndpointName) -> TokenDescription? {
        if let token = routeStatus(name).offeredToken { return token }
        let record = catalog.endpoints[name]
        guard record?.takesPart != false else { return nil }
        return peerRoutes[name]?.lazy.compactMap(\.token).first { token in
            record?.serialNumber.map { $0 == token.serialNumber } ?? (owner(of: token, at: name) == nil)
        }
    }

    /// The working routes to the token with this serial number, shortest first.
    func routes(to name: EndpointName, serialNumber: String?, from settings: NodeSettings) -> [Route] {
        let isLocal = name == .vault ? settings.hasVault : isReady(name)
        let local = isLocal ? [Route(node: settings.id, token: token(at: name))] : []
        return (local + (peerRoutes[name] ?? [])).filter { $0.token?.serialNumber == serialNumber }
    }
}
