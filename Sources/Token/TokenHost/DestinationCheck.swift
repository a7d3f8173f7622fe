import ClusterModel

// A request may come from any member, so its destinations prove nothing. The node sends the pinned ones from its own
// catalog with the request. They are not in the key policy file, which a full disk would leave out of date.

extension EndpointRequest {
    /// Why no key may be wrapped for this request; nil if all its destinations are pinned.
    /// - Parameter pinned: Nil from an older node, which cannot name them.
    func rejection(unlessPinned pinned: [TransportPublicKey]?) -> EndpointFailure? {
        guard let pinned, let foreign = destination(notIn: pinned) else { return nil }
        return EndpointFailure(
            .invalidRequest,
            detail:
                "\(name): the public key \(foreign.fingerprint) is neither the transport key of an endpoint "
                + "nor a recovery key of this cluster")
    }
}
