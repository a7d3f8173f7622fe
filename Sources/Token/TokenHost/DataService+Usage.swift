import ClusterModel
import OperationWire
import PKCS11
import RingLink
import TokenHostLink

// Attributes requests to application users.

extension DataService {
    func usageCounter(of client: DataClient) -> UsageCounter {
        client.isNode(among: nodes)
            ? usage.counter(for: nil)
            : client.counter(
                in: usage, defaultSlot: login.isRequired ? UsageSample.noPartition : Partition.defaultSlot)
    }

    /// Returns the time for `didServe`.
    func willServe(_ operation: OperationWire.Operation) -> Int64 {
        recentCalls.begin(operation.kind)
        return RingClock.now()
    }

    func didServe(
        _ operation: OperationWire.Operation, _ reply: OperationReply, since start: Int64,
        for client: DataClient?
    ) {
        let (now, code) = (RingClock.now(), reply.returnValue)
        let blamesHSM =
            code != CKR.OK && reply.reason == nil && client != nil && isFaultOfHSM(code, in: operation.kind)
        recentCalls.end(operation.kind, reply, blamesHSM: blamesHSM, at: now)
        if blamesHSM, !custodian.meaning.isLackOfCapacity(ReturnValue(rawValue: UInt(code))) {
            saturation.isFailing = true
        } else if operation.needsHSM, !reply.isFailure {
            saturation.isFailing = false
        }
        // Providers provoke this reply on a new route, and then log in.
        guard let client, code != CKR.USER_NOT_LOGGED_IN else { return }
        if reply.reason != nil {
            usageCounter(of: client).addRejections(1)
        } else if operation.kind != nil {
            usageCounter(of: client).addCall(nanoseconds: now - start, hasFailed: reply.isFailure)
        }
    }

    private func isFaultOfHSM(_ code: UInt64, in kind: CallKind?) -> Bool {
        let value = ReturnValue(rawValue: UInt(code))
        if code == CKR.TOKEN_NOT_PRESENT || custodian.meaning.isDeviceTrouble(value) { return true }
        // An HSM without room for another object can still use its keys.
        return kind != .generate && kind != .other && custodian.meaning.isLackOfCapacity(value)
    }

    func didServeNode(_ kind: CallKind, nanoseconds: Int64, failure: EndpointFailure?) {
        usage.counter(for: nil).addCall(nanoseconds: nanoseconds, hasFailed: failure != nil)
        guard kind == .generate else { return }
        guard let failure else { return recentCalls.endCreation(with: nil, at: RingClock.now()) }
        if failure.isFull {
            recentCalls.endCreation(with: .full, at: RingClock.now())
        } else if let value = failure.returnValue, custodian.meaning.isDeviceTrouble(failure) {
            recentCalls.endCreation(with: .deviceError(RecentCalls.name(of: value)), at: RingClock.now())
        }
    }

    func record(_ report: ProviderReport, of client: DataClient) {
        client.note(report)
        usageCounter(of: client).addRejections(report.uncountedErrors)
        if let connection = client.connection(among: nodes) { usage.record(report.failures, on: connection) }
    }
}
