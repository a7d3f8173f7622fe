import ClusterModel
import OperationWire
import RingLink

// An HSM can pass its health check while every cryptographic call fails or hangs. This follows the outcomes of real
// calls for the status. It sends nothing to the HSM, and has no effect on routing.

final class RecentCalls: Sendable {
    private static let failuresInARow = 3
    /// How long an outcome counts if no further call follows.
    private static let memory: Int64 = 15_000_000_000
    private static let hangMilliseconds: Int64 = 3_000

    private struct State {
        var succeededAt = Int64.min
        var failedAt = Int64.min
        var failures = 0
        var lastError = CKR.OK
        /// Calls in progress that may rightly take minutes.
        var generations = 0
    }

    private let state = UnfairMutex(State())

    func begin(_ kind: CallKind?) {
        if kind == .generate { state.withLock { $0.generations += 1 } }
    }

    func end(_ kind: CallKind?, _ reply: OperationReply, isDeviceError: Bool, at now: Int64) {
        guard let kind else { return }
        state.withLock { state in
            if kind == .generate { state.generations -= 1 }
            if isDeviceError {
                state.failures = state.failedAt > now - Self.memory ? state.failures + 1 : 1
                (state.failedAt, state.lastError) = (now, reply.returnValue)
            } else if !reply.isFailure, kind != .random, kind != .other {
                // Random numbers and attributes can come from the module alone.
                (state.succeededAt, state.failures) = (now, 0)
            }
        }
    }

    /// - Parameter longest: The age of the oldest call in progress, in milliseconds.
    func assess(longest: Int64, at now: Int64) -> (failure: String?, hasSucceeded: Bool) {
        let state = state.withLock { $0 }
        guard state.succeededAt < now - Self.hangMilliseconds * 1_000_000 else { return (nil, true) }
        if state.failures >= Self.failuresInARow, state.failedAt > now - Self.memory {
            return (CKR.name(of: state.lastError) ?? "a vendor's error", false)
        }
        return (longest > Self.hangMilliseconds && state.generations == 0 ? "no response" : nil, false)
    }
}
