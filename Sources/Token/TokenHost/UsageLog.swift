import ClusterModel
import RingLink
import Synchronization

// Counts calls by application user, and holds the failures that providers report until the node collects them.

/// The calls of one user. Each connection keeps a reference, so that a call needs no lookup.
final class UsageCounter: Sendable {
    fileprivate let sample: UnfairMutex<UsageSample>

    fileprivate init(_ caller: ApplicationCaller?) { sample = UnfairMutex(UsageSample(caller: caller)) }

    func addCall(nanoseconds: Int64, hasFailed: Bool) {
        let position = RingTally.latencyClass(of: nanoseconds)
        sample.withLock {
            $0.calls.addCall(inClass: position, nanoseconds: nanoseconds)
            if hasFailed { $0.calls.errors &+= 1 }
        }
    }

    func addRejections(_ count: UInt32) { sample.withLock { $0.rejections &+= UInt64(count) } }
}

final class UsageLog: Sendable {
    private static let failureLimit = 64
    /// For one client, so that it cannot displace the reports of others.
    private static let clientFailureLimit = 16

    /// Only accepted logins add an entry.
    private let counters = Mutex<[ApplicationCaller?: UsageCounter]>([:])
    private let failures = Mutex<[HostUsage.Failure]>([])

    /// - Parameter caller: Nil for a node.
    func counter(for caller: ApplicationCaller?) -> UsageCounter {
        counters.withLock { counters in
            let counter = counters[caller] ?? UsageCounter(caller)
            counters[caller] = counter
            return counter
        }
    }

    func record(_ calls: [FailedCall], on connection: ApplicationConnection) {
        failures.withLock { failures in
            let own = failures.count { $0.connection.client == connection.client }
            let room = min(Self.failureLimit - failures.count, Self.clientFailureLimit - own)
            failures += calls.suffix(room).map { HostUsage.Failure($0, on: connection) }
        }
    }

    /// What has happened since the previous call.
    func take() -> HostUsage {
        var usage = HostUsage()
        usage.samples = counters.withLock { $0 }.compactMap { caller, counter in
            let empty = UsageSample(caller: caller)
            let sample = counter.sample.withLock { exchange(&$0, with: empty) }
            return sample == empty ? nil : sample
        }
        usage.failures = failures.withLock { exchange(&$0, with: []) }
        return usage
    }
}
