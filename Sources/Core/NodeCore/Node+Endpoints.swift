import ClusterModel
import KeyCatalog

// Between the endpoints that this node opens itself, the cluster that permits their logins, and the shell.

/// An endpoint that this node serves. When the value changes, its token host has to be started anew.
package struct ServedEndpoint: Hashable, Sendable {
    package var name: EndpointName
    /// Tells its lives within this node's life apart: one that was removed and enabled again has another one.
    package var life: UInt64
    /// How it is opened; nil when the node's configuration file says it.
    package var definition: EndpointDefinition?
}

/// Marks the numbers of requests that the node makes itself, so that they never meet a client's.
let ownRequestBit: UInt64 = 1 << 63

extension Node {
    /// The endpoints that this node serves, in order.
    package var servedEndpoints: [ServedEndpoint] {
        endpointNames.map { name in
            ServedEndpoint(
                name: name, life: localEndpoints[name]?.life ?? 0,
                definition: ownEndpoints.definition(of: name, catalog))
        }
    }

    /// The catalog may name other endpoints than before.
    mutating func followEndpoints() {
        routeReports.isStale = true
        let isWitness = isWitness
        if ownEndpoints.follow(&known, isWitness: isWitness, at: moment.now) {
            effects.endpointsChanged = true
        }
    }

    mutating func tokenHostChanged(_ name: EndpointName, _ state: TokenHostState) {
        routeReports.isStale = true
        atOwnEndpoints { $0.changed(name, state, &$1, at: $2, &$3) }
    }

    mutating func advanceLogins() { atOwnEndpoints { $0.advance(&$1, at: $2, &$3) } }

    mutating func loginAnswered(_ login: LoginCall, _ result: Result<EndpointReply, EndpointFailure>) {
        atOwnEndpoints { $0.answered(login, result, &$1, at: $2, &$3) }
    }

    private mutating func atOwnEndpoints(
        _ body: (inout OwnEndpoints, inout Knowledge, Instant, inout [OwnEndpoints.Effect]) -> Void
    ) {
        var wanted: [OwnEndpoints.Effect] = []
        body(&ownEndpoints, &known, moment.now, &wanted)
        for effect in wanted {
            switch effect {
            case .call(let request, let login): loginCalls[call(login.endpoint, request)] = login
            case .ask(let request):
                accept(request, ClientRequestID(ids.next() | ownRequestBit), .init(high: 0, low: 0))
            case .usabilityChanged(let name): stepCustody(.endpointChanged(name))
            case .notice(let notice): effects.notices.append(notice)
            }
        }
    }

    /// What this node tells the others of its endpoints.
    mutating func publishObservations() {
        if let news = ownEndpoints.news(of: known, at: moment.now) { stepGossip(.observed(news)) }
    }
}
