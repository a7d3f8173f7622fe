// What the API server needs to reject requests on a node that must not serve, and to confirm withdrawals of access.

import ClusterModel
import Synchronization

/// Why a node serves no application and uses no key.
package enum ServiceOutage: Hashable, Sendable {
    case obsolete, halted, removed
    /// Access was withdrawn, and the node has not been able to apply that.
    case behind
    /// No quorum has confirmed the node's state within `keyProtection.maxStaleness`.
    case unconfirmed

    /// The cause and the remedy.
    package func description(of node: NodeID) -> String {
        switch self {
        case .obsolete: "node \(node) has obsolete state; rejoin it"
        case .halted: "node \(node) has halted; see its log, and restart it"
        case .removed: "node \(node) was removed from the cluster; stop it"
        case .behind:
            "node \(node) cannot apply a withdrawal of access; check its disk and its link to the leader"
        case .unconfirmed:
            "no quorum has confirmed the state of node \(node) within keyProtection.maxStaleness; "
                + "check its disk and its links to the other nodes"
        }
    }
}

package protocol AccessEnforcement: Sendable {
    /// Throws `not-ready` if this node must not run the operation now. Does not wait.
    func admit(_ operation: OperationInfo) throws(ManagementError)

    /// Waits until all nodes enforce what has been withdrawn so far, for at most `limit`.
    /// - Returns: The nodes that have not confirmed it.
    func unconfirmedNodes(after writes: RequestWrites.Summary, within limit: Duration) async -> [NodeID]
}

/// What a request has asked the leader to change. Safe to use from any thread.
package final class RequestWrites: Sendable {
    package struct Summary: Sendable {
        /// It is no longer a member, but must still confirm that it has stopped.
        package var removedNode: NodeID?
    }

    /// Set by the API server around a change.
    @TaskLocal package static var current: RequestWrites?

    private let state = Mutex<Summary?>(nil)
    private let hasCommitted = Atomic(false)

    package init() {}

    /// Nil if nothing was written.
    package var summary: Summary? { state.withLock { $0 } }

    package func noteCommit() { hasCommitted.store(true, ordering: .relaxed) }

    /// Runs a handler. If the node fails it after one of its commands was committed, as in the read for the response,
    /// the error must not imply that nothing has changed.
    package func track<Value: Sendable>(_ id: RequestID, _ handler: @Sendable () async throws -> Value)
        async throws -> Value
    {
        do {
            return try await Self.$current.withValue(self) { try await handler() }
        } catch {
            let cause = ManagementError(wrapping: error)
            guard hasCommitted.load(ordering: .relaxed),
                cause.isNodeUnavailable || cause.code == .internalError
            else { throw cause }
            throw ManagementError(unknownOutcome: cause.detail, requestID: id)
        }
    }

    package func note(removing node: NodeID? = nil) {
        state.withLock { $0 = Summary(removedNode: node ?? $0?.removedNode) }
    }
}

/// The response header that lists the nodes which have not confirmed a withdrawal of access, such as `2, 3`.
package enum UnconfirmedHeader {
    package static let name = "HSMCluster-Unconfirmed-Nodes"

    package static func value(_ nodes: [NodeID]) -> String {
        nodes.map(\.description).joined(separator: ", ")
    }

    package static func nodes(in value: String) -> [NodeID] {
        value.split { $0 == "," || $0 == " " }.compactMap { UInt64($0) }.map { NodeID($0) }
    }
}
