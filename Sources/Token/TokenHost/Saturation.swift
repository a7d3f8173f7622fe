import OperationWire
import PKCS11
import RingLink
import Synchronization

// If every reply comes after its caller has given up, a saturated HSM looks like one that hangs, and the caller would
// use another HSM's result unchecked. Only the token host sees the difference, so it publishes it on its health page.

/// Announces that the HSM works, but slowly or behind a queue.
final class Saturation: Sendable {
    /// Less than the default deadline, so that a call which begins after the HSM has stopped finds it absent.
    private static let lifetimeNanoseconds: Int64 = 1_500_000_000
    private static let queueMilliseconds: Int64 = 250

    private struct Target { weak var server: RingServer? }

    private let target = Monitor(Target())
    private let failing = Atomic<Bool>(false)

    /// No operation has succeeded since the HSM failed a health check. Slow errors also build a queue, but callers
    /// must not wait for such an HSM.
    var isFailing: Bool {
        get { failing.load(ordering: .relaxed) }
        set {
            failing.store(newValue, ordering: .relaxed)
            if newValue { target.look { $0.server?.announce(saturatedUntil: RingClock.now()) } }
        }
    }

    func publish(on server: RingServer) { target.change { $0.server = server } }

    /// Whether a further HSM operation would take the place of an application's.
    var isUnderLoad: Bool { target.look { $0.server?.areWorkersBusy == true } }

    func announce() {
        guard !isFailing else { return }
        target.look { $0.server?.announce(saturatedUntil: RingClock.now() + Self.lifetimeNanoseconds) }
    }

    /// Call when a worker has become free for a request.
    /// - Parameter deadline: In nanoseconds of `RingClock`.
    func noteTurn(of request: OperationRequest, deadline: Int64) {
        let waited = request.grantedMilliseconds - (deadline - RingClock.now()) / 1_000_000
        if waited >= Self.queueMilliseconds { announce() }
    }
}

extension OperationWire.Operation {
    /// False if it can succeed while the HSM computes nothing.
    var needsHSM: Bool {
        switch self {
        case .streamBegin, .streamAbandon, .streamRest, .destroyObject, .getAttributes: false
        default: kind != nil
        }
    }
}
