import ClusterModel
import PKCS11

// Many network modules connect only in C_Initialize, and stay dead after their HSM has restarted. Other threads may be
// inside the module, so only a new process can initialize it again. That ends the applications' sessions on this route,
// so it must not follow from a single error or from load. Only health checks count here, and they take no input.

/// The failed health checks since a token last passed one.
struct TokenOutage {
    /// How many checks in a row must fail in the same way.
    private static let confirmations: Int = 3

    private let timing: HostTiming
    private let since: HostInstant
    private var failures: Int = 0
    private var latest: EndpointFailure?
    private var repetitions: Int = 0
    private var isBusy: Bool = false
    private var isCredentialRejected: Bool = false

    init(since: HostInstant, timing: HostTiming) {
        self.since = since
        self.timing = timing
    }

    mutating func note(_ failure: EndpointFailure, _ meaning: FailureMeaning) {
        repetitions = failure == latest ? repetitions + 1 : 1
        latest = failure
        isBusy = meaning.isLackOfCapacity(failure)
        isCredentialRejected = meaning.isRejectedPIN(failure)
        // An overload must not slow down the checks of an outage that follows it.
        failures = isBusy ? 0 : failures + 1
    }

    /// The time until the next check.
    var pauseMilliseconds: Int64 {
        // Some modules present a credential of their own whenever they connect.
        if isCredentialRejected { return timing.probeMilliseconds }
        if isBusy { return timing.retryCeilingMilliseconds }
        return min(timing.retryFloorMilliseconds << min(failures - 1, 16), timing.retryCeilingMilliseconds)
    }

    /// Whether the token should stay in service. A dead module can also call itself busy, but then it always does.
    func isOverload(at now: HostInstant) -> Bool { isBusy && !isOverdue(at: now) }

    func showsDeadModule(at now: HostInstant) -> Bool {
        !isBusy && !isCredentialRejected && repetitions >= Self.confirmations
            && now.milliseconds(since: since) >= timing.deadMilliseconds
    }

    func isOverdue(at now: HostInstant) -> Bool { now.milliseconds(since: since) >= timing.goneMilliseconds }
}
