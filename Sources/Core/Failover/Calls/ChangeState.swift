import ClusterModel

// A change whose reply was lost may still be applied. The error of another route must not claim that it has failed.

/// What is known about the change that a call asks for.
struct ChangeState {
    private static let longestPause: Duration = .milliseconds(500)

    private var mayHaveEffect: Bool = false
    /// The routes that may have passed the change on, and have not reported its outcome.
    private var unresolved: EndpointSet = EndpointSet()
    private var polls: Int = 0
    private var paused: Duration = .zero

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

    /// Hundreds of callers may wait in a queue for seconds, so a late outcome is fetched up to a tenth later.
    mutating func nextPause() -> Duration {
        let usual: Duration = min(
            CallLimits.pollPause.lowerBound * (1 << min(polls, 8)), CallLimits.pollPause.upperBound)
        let pause: Duration = max(usual, min(paused / 10, Self.longestPause))
        (polls, paused) = (polls + 1, paused + pause)
        return pause
    }

    func qualifying(_ error: CallError) -> CallError {
        var error: CallError = error
        error.mayHaveEffect = mayHaveEffect
        error.isOutcomeUnknown = !unresolved.isEmpty && error.failure != .crashedHosts
        return error
    }
}
