import ClusterModel
import OperationWire

// Attributes requests to application users.

extension DataService {
    func usageCounter(of client: DataClient) -> UsageCounter {
        client.isNode(among: nodes)
            ? usage.counter(for: nil)
            : client.counter(
                in: usage, defaultSlot: login.isRequired ? UsageSample.noPartition : Partition.defaultSlot)
    }

    func count(
        _ operation: OperationWire.Operation, _ reply: OperationReply, nanoseconds: Int64,
        by client: DataClient
    ) {
        // Providers provoke this reply on a new route, and then log in.
        guard reply.returnValue != CKR.USER_NOT_LOGGED_IN else { return }
        if reply.reason != nil {
            usageCounter(of: client).addRejections(1)
        } else if operation.kind != nil {
            usageCounter(of: client).addCall(nanoseconds: nanoseconds, hasFailed: reply.isFailure)
        }
    }

    func record(_ report: ProviderReport, of client: DataClient) {
        client.note(report)
        usageCounter(of: client).addRejections(report.uncountedErrors)
        if let connection = client.connection(among: nodes) { usage.record(report.failures, on: connection) }
    }
}
