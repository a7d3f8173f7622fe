import ClusterModel
import KeyCatalog

// A forwarded request has no proof of who made it, because the caller's credential ends at the forwarding node. The
// leader therefore adds that node, which the link has authenticated, to what it records.

extension ForwardedRequest {
    func origin(vouchedForBy peer: NodeID) -> RequestOrigin? {
        // Without an origin, the change would skip dual control and be recorded as the cluster's own.
        let fallback = request.pinsDestination ? RequestOrigin(actor: "node \(peer)", roles: []) : nil
        guard var vouched = origin ?? fallback else { return nil }
        vouched.source = vouched.source.vouchedFor(by: peer)
        return vouched
    }
}

extension String? {
    /// A source that a node has stated, followed by that node. Together they fit the 128 bytes of an audit record.
    func vouchedFor(by node: NodeID) -> String {
        map { "\(String(decoding: $0.utf8.prefix(110), as: UTF8.self)) via node \(node)" } ?? "node \(node)"
    }
}

extension ClientRequest {
    fileprivate var pinsDestination: Bool {
        switch self {
        case .addEndpoint, .enableEndpoint, .change(.addEndpoint), .change(.enableEndpoint),
            .change(.recovery(.enrolRecoveryKey, _)):
            true
        default: false
        }
    }

    /// Pins a transport key or brings its own audit record, which only the leader may do.
    var isReservedForLeader: Bool {
        switch self {
        case .change(.enrolEndpoint), .change(.audited), .change(.controlled), .change(.named),
            .change(.access):
            true
        case .change(.hsm(.sealing(let command, _))): command.isReservedForLeader
        default: false
        }
    }
}
