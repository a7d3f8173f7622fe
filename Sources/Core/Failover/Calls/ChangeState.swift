import ClusterModel

// A change whose reply was lost may still be applied. The error of another route must not claim that it has failed.

/// What is known about the change that a call asks for.
struct ChangeState {
    private var mayHaveEffect: Bool = false
    /// The routes that may have passed the change on, and have not reported its outcome.
    private var unresolved: EndpointSet = EndpointSet()
    private var polls: Int = 0

    mutating func note(_ reply: ReplyClass, on route: Int) {
        switch reply {
        case .inProgress, .failed(.lost, _), .failed(.crashed, _), .failed(AttemptOutcome(.staleSession), _):
            mayHaveEffect = true
            unresolved.insert(route)
        case .unsuitable(_, let error, _)
        where error.reply?.returnValue ?? CKR.DEVICE_ERROR != CKR.DEVICE_ERROR:
            unresolved.remove(route)
        case .failed(.failure(let failure), _) where failure.failureClass == .badRequest:
            // A node that is busy speaks only for itself. Any other rejection is the cluster's.
            unresolved.remove(route)
            if failure.returnValue != UInt(CKR.DEVICE_MEMORY) { unresolved = EndpointSet() }
        default: break
        }
    }

    mutating func nextPause() -> Duration {
        defer { polls += 1 }
        return min(CallLimits.pollPause.lowerBound * (1 << min(polls, 8)), CallLimits.pollPause.upperBound)
    }

    func qualifying(_ error: CallError) -> CallError {
        var error: CallError = error
        error.mayHaveEffect = mayHaveEffect
        error.isOutcomeUnknown = !unresolved.isEmpty && error.failure != .crashedHosts
        return error
    }
}
