import ClusterModel
import OperationWire
import RingLink

// An HSM can pass its health check while every cryptographic call fails or hangs, or while it is full. This follows the
// outcomes of real calls for the status. It sends nothing to the HSM, and has no effect on routing.

final class RecentCalls: Sendable {
    private static let failuresInARow = 3
    /// How long an outcome counts if no further call follows.
    private static let memory: Int64 = 15_000_000_000
    /// Keys are created less often than they are used.
    private static let creationMemory: Int64 = 60_000_000_000
    private static let hangMilliseconds: Int64 = 3_000

    private struct State {
        var succeededAt = Int64.min
        var failedAt = Int64.min
        var failures = 0
        var lastError = CKR.OK
        /// Calls in progress that may rightly take minutes.
        var generations = 0
        /// The mechanisms that the HSM has completed for this process.
        var completed: [UInt64] = []
        var creation: (failure: CreationFailure, at: Int64)?
    }

    private let state = UnfairMutex(State())

    func begin(_ kind: CallKind?) {
        if kind == .generate { state.withLock { $0.generations += 1 } }
    }

    /// - Parameters:
    ///   - blamesHSM: The call has failed with an error that a faulty or busy HSM returns.
    ///   - isKnownValue: The failure table has a meaning for that error.
    func end(
        _ operation: OperationWire.Operation, _ reply: OperationReply, blamesHSM: Bool, isKnownValue: Bool,
        at now: Int64
    ) {
        guard let kind: CallKind = operation.kind else { return }
        let mechanism: UInt64? = operation.mechanism?.type
        // Modules also return these for invalid calls, and the HSM has passed its health check.
        let isAmbiguous: Bool =
            blamesHSM && reply.returnValue != CKR.DEVICE_ERROR
            && reply.isUnsuitable(isKnownValue: isKnownValue)
        state.withLock { state in
            if kind == .generate { state.generations -= 1 }
            if isAmbiguous, let mechanism, !state.completed.contains(mechanism) { return }
            if blamesHSM {
                state.failures = state.failedAt > now - Self.memory ? state.failures + 1 : 1
                (state.failedAt, state.lastError) = (now, reply.returnValue)
            } else if !reply.isFailure, kind != .random, kind != .other {
                // Random numbers and attributes can come from the module alone.
                (state.succeededAt, state.failures) = (now, 0)
                if case .streamBegin = operation { return }
                if let mechanism, !state.completed.contains(mechanism) { state.completed.append(mechanism) }
            }
        }
    }

    /// Notes the outcome of generating or importing a token key; nil is a success.
    func endCreation(with failure: CreationFailure?, at now: Int64) {
        state.withLock { state in state.creation = failure.map { ($0, now) } }
    }

    /// - Parameter longest: The age of the oldest call in progress, in milliseconds.
    func assess(longest: Int64, at now: Int64) -> CallAssessment {
        let state = state.withLock { $0 }
        var assessment = CallAssessment()
        if let (failure, time) = state.creation, time > now - Self.creationMemory {
            assessment.creationFailure = failure
        }
        if state.succeededAt >= now - Self.hangMilliseconds * 1_000_000 {
            assessment.hasSucceeded = true
        } else if state.failures >= Self.failuresInARow, state.failedAt > now - Self.memory {
            assessment.failure = Self.name(of: state.lastError)
        } else if longest > Self.hangMilliseconds, state.generations == 0 {
            assessment.failure = "no response"
        }
        return assessment
    }

    static func name(of returnValue: UInt64) -> String { CKR.name(of: returnValue) ?? "a vendor's error" }
}
