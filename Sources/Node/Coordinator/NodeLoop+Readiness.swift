import ClusterModel
import Dispatch
import Logging
import NodeCore

// A rolling restart stops the next node as soon as the service manager reports this one as started. The two remaining
// nodes of three form a quorum only if they are connected to each other by then.

extension NodeLoop {
    /// Covers a peer's longest wait before it dials again and the handshake. The wait is limited, because a machine
    /// must finish booting while other nodes are down.
    private static let connectionSeconds: Int = 5
    private static let connectionPollInterval: DispatchTimeInterval = .milliseconds(50)

    /// Calls `completion` once, on `queue`: when the node reaches a leader and every voter, when it has halted, or at
    /// the deadline. May be called from any thread.
    func afterConnecting(
        deadline: DispatchTime = .now() + .seconds(connectionSeconds),
        _ completion: @escaping @Sendable () -> Void
    ) {
        queue.asyncAfter(deadline: .now() + Self.connectionPollInterval) { [self] in
            let node: Node = snapshot
            guard haltReason == nil, !node.isFullyConnected else { return completion() }
            guard DispatchTime.now() >= deadline else {
                return afterConnecting(deadline: deadline, completion)
            }
            let missing: [NodeID] = node.unreachableVoters
            let peers: String = missing.isEmpty ? "a leader" : missing.named
            logger.warning(
                "started without a connection to \(peers); see 'hsmcluster status' before you stop another node"
            )
            completion()
        }
    }
}
