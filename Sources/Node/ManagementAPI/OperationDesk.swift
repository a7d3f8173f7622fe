// Long work whose callers would rather not wait (`Prefer: respond-async`, RFC 7240 §4.1). The node goes on with it, and
// remembers what became of it for a while. What the cluster itself remembers, such as a key on its way, any node tells;
// this is for the rest.

import ClusterModel
import ManagementModel
import Synchronization

/// Remembers the operations that this node was asked to carry out without waiting. Safe to use from any thread.
final class OperationDesk: Sendable {
    /// The most that are remembered; then those that ended first are forgotten.
    private static let kept = 1_000

    private struct State {
        var operations: [ClusterModel.RequestID: OperationStatus] = [:]
        var order: [ClusterModel.RequestID] = []
    }
    private let state = Mutex(State())

    func find(_ id: ClusterModel.RequestID) -> OperationStatus? { state.withLock { $0.operations[id] } }

    /// Notes a beginning; false when it goes on already. Throws `busy` when there is no room.
    func begin(_ id: ClusterModel.RequestID) throws(ManagementError) -> Bool {
        let result: Bool? = state.withLock { state in
            if state.operations[id]?.state == .running { return false }
            if state.operations[id] == nil {
                if state.order.count >= Self.kept {
                    guard
                        let oldest = state.order.firstIndex(where: { state.operations[$0]?.state != .running }
                        )
                    else { return nil }
                    state.operations[state.order.remove(at: oldest)] = nil
                }
                state.order.append(id)
            }
            state.operations[id] = OperationStatus(id: id, state: .running)
            return true
        }
        guard let result else {
            throw ManagementError(.busy, detail: "\(Self.kept) operations are in progress.", requestID: id)
        }
        return result
    }

    /// Notes what became of it.
    func end(_ id: ClusterModel.RequestID, _ result: Result<any Sendable, ManagementError>) {
        var operation = OperationStatus(id: id, state: .done)
        switch result {
        case .success(let value):
            operation.masterKey = value as? MasterKeyStatus
            operation.keyStore = value as? KeyStoreStatus
        case .failure(let problem):
            operation.state = problem.isOutcomeUnknown ? .unknown : .failed
            operation.problem = problem
        }
        state.withLock { $0.operations[id] = operation }
    }
}
