import ClusterModel
import Gossip
import KeyCatalog

// A node judges each of its token hosts in one place. Four peer messages report parts of that judgement, at different
// rates and for different readers: gossip, `RouteReport`, the gateway's status frame and `CallOutcomes`.

/// The health of the route to one endpoint through this node's token host.
package struct RouteStatus: Sendable {
    package private(set) var health: EndpointHealth
    package private(set) var error: String?
    /// The token, if the cluster can use it through this route. `RouteReport` offers it to the peers.
    package private(set) var offeredToken: TokenDescription?
    /// The token is known to be unusable, so the gateway does not report the route as ready. It is false while the node
    /// has no connection to the token host, which may still serve applications.
    package private(set) var isUnusable: Bool = false
    /// What the latest calls have shown. It is only displayed, so that a failing route still gets calls.
    package fileprivate(set) var calls: CallAssessment = CallAssessment()

    fileprivate init(_ name: EndpointName, _ known: Knowledge) {
        let endpoint = known.localEndpoints[name]
        switch endpoint?.state {
        case .starting, nil: health = .starting
        case .failed(let failure):
            switch failure.kind {
            case .credentialRejected, .pinUnavailable: health = .credentialError
            case .tokenNotFound: health = .tokenMissing
            case .moduleUnavailable: health = .moduleUnavailable
            default: health = .unreachable
            }
            (error, isUnusable) = (failure.detail, failure.kind != .tokenHostLost)
        case .serving(let token, let pin):
            if known.isAnotherToken(name) {
                health = .unreachable
                error = "\(EndpointFailure.anotherToken): serial number \(token.serialNumber)"
            } else if let owner = known.owner(of: token, at: name) {
                health = .unreachable
                error = "its token already belongs to endpoint \(owner)"
            } else if token.isLoggedIn {
                health = .ready
                if known.catalog.endpoints[name]?.takesPart != false { offeredToken = token }
            } else if pin == .rejected || endpoint?.loginFailure?.kind == .credentialRejected {
                health = .credentialError
                error = endpoint?.loginFailure?.detail ?? "the token rejected this PIN before"
            } else {
                health = .notLoggedIn
                error = endpoint?.loginFailure?.detail
            }
            isUnusable = health == .unreachable || health == .credentialError
        }
    }

    /// The part that is gossiped.
    func reading(of name: EndpointName) -> EndpointReading {
        EndpointReading(endpoint: name, health: health, lastError: error)
    }
}

extension Knowledge {
    func routeStatus(_ name: EndpointName) -> RouteStatus { RouteStatus(name, self) }
}

extension Node {
    /// The status of the route to each endpoint that this node serves.
    /// - Parameter calls: The current assessments of the token hosts, which do not pass through the node's queue.
    package func routeStatuses(calls: [EndpointName: CallAssessment]) -> [EndpointName: RouteStatus] {
        endpointNames.reduce(into: [:]) { statuses, name in
            var status = known.routeStatus(name)
            status.calls = calls[name] ?? CallAssessment()
            statuses[name] = status
        }
    }

    /// The endpoints whose `RouteStatus` is unusable, in order.
    package var unusableEndpoints: [EndpointName] {
        endpointNames.filter { known.routeStatus($0).isUnusable }
    }
}
