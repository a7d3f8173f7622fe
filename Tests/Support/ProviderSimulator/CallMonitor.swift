import ClusterModel
import OperationWire

// Checks the rules that hold under any failure, from what the token hosts see, and keeps the record of a run.

package final class CallMonitor {
    /// The first rule that was broken.
    package private(set) var violation: String?
    /// Depends on the time and the route of every request.
    package private(set) var traceHash: UInt64 = 0
    /// The whole output of each encryption stream that a token host has completed in the current scenario.
    var completedOutputs: [[UInt8]] = []

    private let clock: VirtualClock
    private let trace: ((String) -> Void)?
    private var scenario = Scenario.login
    private var function = ""
    private var passwordRejections: [HostAddress: Int] = [:]
    private var crashes: [Int: Int] = [:]
    /// Numbers the PKCS#11 calls, because a request can crash a token host after its call has returned.
    private(set) var call = 0
    /// How often each handle was reported as invalid in the current function.
    private var invalidHandles: [ObjectReference: Int] = [:]
    private var failureCount = 0

    init(_ clock: VirtualClock, trace: ((String) -> Void)?) { (self.clock, self.trace) = (clock, trace) }

    func note(_ text: @autoclosure () -> String) {
        trace?("application at \(clock.time / 1_000) ms: \(text())")
    }

    func fail(_ text: String) {
        note("VIOLATION: \(text)")
        violation = violation ?? text
    }

    func begin(_ scenario: Scenario, failureCount: Int) {
        self.failureCount = failureCount
        note("scenario \(scenario)")
        (self.scenario, completedOutputs, crashes) = (scenario, [], [:])
    }

    func beginCall(_ function: String) {
        note(function)
        (self.function, passwordRejections, invalidHandles) = (function, [:], [:])
        call += 1
    }

    func sent(_ request: OperationRequest, to host: HostAddress) {
        traceHash = ToyCryptography.mix(
            traceHash, UInt64(clock.time) << 12 | UInt64(host.hsm << 6 | host.node))
        note("  request \(request.number) to \(host): \(request.operation.name)")
        // If another failure loses the proof of an unchecked result, a second call computes it again.
        let calls = scenario.callsPerFunction * (failureCount > 1 && scenario.usesMasterKey ? 2 : 1)
        if case .logIn = request.operation, passwordRejections[host, default: 0] >= calls {
            fail("\(function) sent a rejected password to \(host) again")
        }
        // All steps of a stream share one count, also with its duplicate and its trials. A surviving stream goes on.
        if case .streamBegin = request.operation, scenario.isUnkept, crashes.values.reduce(0, +) >= 2 {
            fail("\(function) began a stream after its operation had crashed two token hosts")
        }
        // Failover would hide this. A call recreates its keys once on each route, which two failures can exceed.
        if failureCount <= 1, !request.operation.isMaintenance,
            request.operation.objects.contains(where: {
                invalidHandles[$0, default: 0] >= scenario.callsPerFunction
            })
        {
            fail("\(function) used a session key again that \(host) had reported as lost")
        }
    }

    /// Call when the provider reads the reply, since it cannot act on one that was lost.
    func received(_ returnValue: UInt64, for operation: Operation, from host: HostAddress) {
        if returnValue == CKR.PIN_INCORRECT { passwordRejections[host, default: 0] += 1 }
        if returnValue == CKR.OBJECT_HANDLE_INVALID, let handle = operation.objects.first {
            invalidHandles[handle, default: 0] += 1
        }
    }

    func tokenHostCrashed(in call: Int) {
        crashes[call, default: 0] += 1
        let calls = scenario == .keptKey ? scenario.callsPerFunction : 1
        if crashes[call, default: 0] > 2 * calls { fail("a call crashed more than two token hosts") }
    }
}

extension Operation {
    fileprivate var name: String { Mirror(reflecting: self).children.first?.label ?? "\(self)" }
}
