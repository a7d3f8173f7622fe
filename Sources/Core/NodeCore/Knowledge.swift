import ClusterModel
import KeyCatalog

// The leader's custody of the keys sees the same as its node: it is lent this for each step, so that there is never a
// second catalog.

/// What a node knows without asking anybody: the catalog, and what its own token hosts say of their endpoints.
struct Knowledge: Sendable {
    /// The catalog as of the last applied entry.
    var catalog = Catalog()
    /// The endpoints that this node serves, in order.
    var endpointNames: [EndpointName] = []
    /// What this node knows of each of them.
    var localEndpoints: [EndpointName: LocalEndpoint] = [:]
    /// The endpoints that this node does not serve, in order.
    var remoteEndpointNames: [EndpointName] = []
    /// What linked peers offer, shortest route first.
    var peerRoutes: [EndpointName: [Route]] = [:]
    /// Where the HSMs are, as far as that is configured.
    var endpointSites: [EndpointName: String] = [:]
    /// See `Node.configuredVendors(of:)`. `refreshTopology` recomputes it.
    var endpointVendors: [EndpointName: [String]] = [:]

    /// The token that answers at an endpoint.
    func token(at name: EndpointName) -> TokenDescription? { localEndpoints[name]?.token }

    /// True when this node can use the endpoint now.
    func isReady(_ name: EndpointName) -> Bool { routeStatus(name).offeredToken != nil }

    /// True when an operator took the endpoint out of the cluster; this node's file may still name it.
    func isRemoved(_ name: EndpointName) -> Bool { catalog.endpoints[name]?.withdrawal == .removed }

    /// True when another token than the enrolled one answers at this endpoint.
    func isAnotherToken(_ name: EndpointName) -> Bool {
        guard let token = token(at: name), let enrolled = catalog.endpoints[name]?.serialNumber else {
            return false
        }
        return token.serialNumber != enrolled
    }

    /// The endpoint that has been enrolled with the very token that answers at this one, which has not.
    func ownerOfToken(at name: EndpointName) -> EndpointName? {
        token(at: name).flatMap { owner(of: $0, at: name) }
    }

    /// The same for a token that any node has found.
    func owner(of token: TokenDescription, at name: EndpointName) -> EndpointName? {
        guard catalog.endpoints[name]?.serialNumber == nil else { return nil }
        return catalog.endpoints.values.lazy.filter { other in
            other.name != name && other.takesPart && other.serialNumber == token.serialNumber
                && other.tokenLabel == token.label && !catalog.otherPaths(of: name).contains(other.name)
        }.map(\.name).min()
    }

    // MARK: Copies

    /// True when keys can be made there now, and copies to and from it where it takes part in that.
    func isUsable(_ name: EndpointName) -> Bool {
        guard let endpoint = catalog.endpoints[name] else { return false }
        return endpoint.isInService && endpoint.isEnrolled && isReachable(name) && catalog.isWritable(name)
    }

    /// True for an endpoint that this node can use, or is about to (it is being started, logged in, enrolled).
    func mayBecomeUsable(_ name: EndpointName) -> Bool {
        guard !isReachable(name) else { return catalog.isWritable(name) }
        switch localEndpoints[name]?.state {
        case .starting: return true
        case .serving: return !isAnotherToken(name) && localEndpoints[name]?.loginFailure == nil
        case .failed, nil: return false
        }
    }

    /// True when copies can be made to an endpoint that is not in service yet, because it is new.
    func isFilling(_ name: EndpointName) -> Bool {
        guard let endpoint = catalog.endpoints[name], endpoint.withdrawal == nil else { return false }
        return !endpoint.wasInService && catalog.isWritable(name) && endpoint.transportKey != nil
            && isReachable(name)
    }

    /// True when copies can be made from the endpoint now. One that is drained gives copies, so that it can be removed.
    func canGiveCopies(_ name: EndpointName) -> Bool {
        guard let endpoint = catalog.endpoints[name] else { return false }
        return isReachable(name) && (endpoint.isInService || endpoint.withdrawal == .drained)
    }
}

extension Node {
    /// The catalog as of `appliedIndex`.
    package var catalog: Catalog { _read { yield known.catalog } }

    /// The endpoints that this node serves, in order: those of its configuration file and those that were added at
    /// run time, without those that an operator removed.
    package var endpointNames: [EndpointName] { _read { yield known.endpointNames } }

    /// What this node knows of each of them.
    package var localEndpoints: [EndpointName: LocalEndpoint] { _read { yield known.localEndpoints } }

    /// True when this node can use the endpoint now.
    package func isReady(_ name: EndpointName) -> Bool { known.isReady(name) }

    /// True when an operator took the endpoint out of the cluster; this node's file may still name it.
    package func isRemoved(_ name: EndpointName) -> Bool { known.isRemoved(name) }

    /// True when another token than the enrolled one answers at this endpoint.
    package func isAnotherToken(_ name: EndpointName) -> Bool { known.isAnotherToken(name) }

    /// The endpoint that has been enrolled with the very token that answers at this one, which has not.
    package func ownerOfToken(at name: EndpointName) -> EndpointName? { known.ownerOfToken(at: name) }
}
