import ClusterModel

// The errors that count toward the decision whether an HSM is asked again.

/// An error in response to one request.
struct RouteError: Sendable {
    enum Kind: Sendable {
        /// An error that says nothing about the request, and that the route may have caused.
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

    /// Nil if there was no response, or one that is not counted as an error, such as that of a busy HSM.
    init?(_ outcome: AttemptOutcome, on route: Int, sentAt: Instant, receivedAt: Instant) {
        switch outcome {
        case .refused: kind = .refusal
        case .isolatedError: kind = .isolated
        case .failure(let failure)
        where failure.returnValue != nil && failure.failureClass != .capacity
            && failure.failureClass != .badRequest:
            kind = .device
        default: return nil
        }
        self.route = route
        self.sentAt = sentAt
        self.receivedAt = receivedAt
    }
}
