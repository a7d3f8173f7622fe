import ClusterModel

// Calls and streams report errors in this form, so that one rule decides whether an HSM is asked again.

/// An error in response to one request.
package struct RouteError: Sendable {
    package enum Kind: Sendable {
        /// A device error, which the route may have caused.
        case device
        /// A device error of an HSM that has not failed a health check on this route.
        case isolated
        /// The HSM does not allow or support the request.
        case refusal
    }

    var kind: Kind
    var route: Int
    var sentAt: Instant
    var receivedAt: Instant

    package init(_ kind: Kind, on route: Int, sentAt: Instant, receivedAt: Instant) {
        self.kind = kind
        self.route = route
        self.sentAt = sentAt
        self.receivedAt = receivedAt
    }
}
