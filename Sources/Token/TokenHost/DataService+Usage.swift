import ClusterModel
import OperationWire
import PKCS11
import RingLink
import TokenHostLink
import TokenOperations

// Attributes requests to application users.

/// What one request has cost.
struct CallUsage: Sendable {
    /// False if it does not reach the module.
    var isCall: Bool
    var nanoseconds: Int64
}

extension DataService {
    func usageCounter(of client: DataClient) -> UsageCounter {
        client.isNode(among: nodes)
            ? usage.counter(for: nil)
            : client.counter(
                in: usage, defaultSlot: login.isRequired ? UsageSample.noPartition : Partition.defaultSlot)
    }

    /// Returns the time at which the request begins.
    func willServe(_ operation: OperationWire.Operation) -> Int64 {
        recentCalls.begin(operation.kind)
        return RingClock.now()
    }

    func didServe(_ operation: OperationWire.Operation, _ reply: OperationReply, for client: DataClient?) {
        let value = ReturnValue(rawValue: UInt(reply.returnValue))
        let isError = value != .ok && reply.reason == nil && client != nil
        let isTrouble = isError && (value == .tokenNotPresent || custodian.meaning.isDeviceTrouble(value))
        // An HSM without room for another object can still use its keys.
        let isExhausted =
            isError && operation.kind != .generate && operation.kind != .other
            && custodian.meaning.isLackOfCapacity(value)
        let isUnknown =
            isTrouble && custodian.meaning.table.classify(value.rawValue)?.failureClass == .ambiguous
        recentCalls.end(
            operation, reply, blamesHSM: isTrouble || isExhausted, isKnownValue: !isUnknown,
            at: RingClock.now())
        // If the HSM has passed its health check, the error comes from the token host, and input may have caused it.
        if isTrouble, reply.origin == .module || value == .tokenNotPresent {
            saturation.isFailing = true
        } else if operation.needsHSM, !reply.isFailure {
            saturation.isFailing = false
        }
    }

    func count(_ usage: CallUsage, endingWith reply: OperationReply, for client: DataClient) {
        // Providers provoke this reply on a new route, and then log in.
        guard reply.returnValue != CKR.USER_NOT_LOGGED_IN else { return }
        if reply.reason != nil {
            usageCounter(of: client).addRejections(1)
        } else if usage.isCall {
            usageCounter(of: client).addCall(nanoseconds: usage.nanoseconds, hasFailed: reply.isFailure)
        }
    }

    func didServeNode(
        _ request: EndpointRequest, as kind: CallKind, nanoseconds: Int64, failure: EndpointFailure?
    ) {
        usage.counter(for: nil).addCall(nanoseconds: nanoseconds, hasFailed: failure != nil)
        guard kind == .generate else { return }
        guard let failure else { return recentCalls.endCreation(with: nil, at: RingClock.now()) }
        if failure.isFull {
            recentCalls.endCreation(with: .full, at: RingClock.now())
        } else if let value = failure.returnValue, custodian.meaning.isDeviceTrouble(failure) {
            // Modules also return ambiguous errors for a curve or an exponent that a client has made up.
            if ErrorEvidence(failure) == .ambiguous, request.generatesKeyPair { return }
            recentCalls.endCreation(with: .deviceError(RecentCalls.name(of: value)), at: RingClock.now())
        }
    }

    func record(_ report: ProviderReport, of client: DataClient) {
        client.note(report)
        usageCounter(of: client).addRejections(report.uncountedErrors)
        if let connection = client.connection(among: nodes) { usage.record(report.failures, on: connection) }
    }
}

extension EndpointRequest {
    fileprivate var generatesKeyPair: Bool {
        switch self {
        case .generate(.application(let specification)): specification.key.kind?.isPair == true
        case .asOwner(_, let request): request.generatesKeyPair
        default: false
        }
    }
}
