import ClusterModel
import ClusterTransport
import Logging
import TransportSecurity

// Why a link does not come about stands in the logs of both ends. They try again every two seconds, and ports are
// scanned all day, so the same thing is said every ten minutes.

/// Logs refused links. Confined to the node's queue.
struct LinkLog {
    private struct Told {
        var at: Instant
        var leftOut = 0
    }

    private static let pause = Duration.seconds(600)
    /// How many causes are told apart; all others share one record.
    private static let causes = 64

    private var told: [String: Told] = [:]

    /// Somebody connected to this node.
    mutating func rejected(_ remote: String, _ reason: LinkFailure, at now: Instant, _ logger: Logger) {
        // The port is another one every time.
        let host = remote.lastIndex(of: ":").map { String(remote[..<$0]) } ?? remote
        guard let leftOut = leftOut("\(reason.name) \(host)", now) else { return }
        logger.warning(
            "rejected the connection from \(remote): \(reason)",
            metadata: ["remote": "\(remote)", "reason": "\(reason.name)", "left-out": "\(leftOut)"])
    }

    /// This node connected to a peer.
    mutating func failed(
        _ peer: NodeID, at remote: String, _ reason: LinkFailure, at now: Instant, _ logger: Logger
    ) {
        guard let leftOut = leftOut("\(reason.name) of node \(peer)", now) else { return }
        logger.warning(
            "cannot connect to node \(peer) at \(remote): \(reason)",
            metadata: ["peer": "\(peer)", "reason": "\(reason.name)", "left-out": "\(leftOut)"])
    }

    /// A link stands: if it fails once more, that is news.
    mutating func linked(_ peer: NodeID) { told = told.filter { !$0.key.hasSuffix(" of node \(peer)") } }

    /// How often it was not said since the last time; nil when it is not said now.
    private mutating func leftOut(_ cause: String, _ now: Instant) -> Int? {
        let key = told[cause] != nil || told.count < Self.causes ? cause : "others"
        if let last = told[key], now - last.at < Self.pause {
            told[key]?.leftOut += 1
            return nil
        }
        defer { told[key] = Told(at: now) }
        return told[key]?.leftOut ?? 0
    }
}
