import ClusterModel
import OperationWire
import PKCS11
import RingLink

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
        let isDeviceError =
            code != CKR.OK && reply.reason == nil && client != nil
            && (code == CKR.TOKEN_NOT_PRESENT
                || custodian.meaning.isDeviceTrouble(ReturnValue(rawValue: UInt(code))))
        recentCalls.end(operation.kind, reply, isDeviceError: isDeviceError, at: now)
        // Providers provoke this reply on a new route, and then log in.
        guard let client, code != CKR.USER_NOT_LOGGED_IN else { return }
        if reply.reason != nil {
            usageCounter(of: client).addRejections(1)
        } else if operation.kind != nil {
            usageCounter(of: client).addCall(nanoseconds: now - start, hasFailed: reply.isFailure)
        }
    }

    func record(_ report: ProviderReport, of client: DataClient) {
        client.note(report)
        usageCounter(of: client).addRejections(report.uncountedErrors)
        if let connection = client.connection(among: nodes) { usage.record(report.failures, on: connection) }
    }
}
