import ClusterModel
import NodeCore

// Bounds how old a node's key policy can be (`keyProtection.maxStaleness`). A linearizable read returns an index that
// covers every change acknowledged before the read began. Once the node enforces that index, its policy is at least as
// recent as the start of the read, however long the reply took.

/// Schedules those reads. Times are those of `ServiceTerms.now`.
struct QuorumLease {
    private enum Renewal {
        case idle(until: Int64)
        case reading(since: Int64, request: ClientRequestID?)
        case applying(since: Int64, index: LogIndex)
        case publishing(since: Int64, withdrawal: UInt64)
    }

    private static let longestInterval: Int64 = 10_000_000_000
    private static let retryInterval: Int64 = 250_000_000
    /// After this, the read is assumed to be lost.
    private static let readLimit: Int64 = 3_000_000_000

    private let limit: Int64?
    private var renewal = Renewal.idle(until: 0)
    /// Nil if there is no limit.
    private(set) var validUntil: Int64?

    init(limit: Duration?) {
        self.limit = limit?.wholeNanoseconds
        validUntil = limit == nil ? nil : 0
    }

    /// Whether the caller is to start a read now.
    mutating func beginRead(at now: Int64) -> Bool {
        guard case .idle(let until) = renewal, now >= until else { return false }
        renewal = .reading(since: now, request: nil)
        return true
    }

    mutating func readStarted(_ request: ClientRequestID) {
        if case .reading(let since, nil) = renewal { renewal = .reading(since: since, request: request) }
    }

    /// The read that the caller is to cancel.
    func overdueRead(at now: Int64) -> ClientRequestID? {
        guard case .reading(let since, let request) = renewal, now - since > Self.readLimit else {
            return nil
        }
        return request
    }

    /// - Parameter index: Nil if the read has failed.
    mutating func readEnded(_ index: LogIndex?, at now: Int64) {
        guard case .reading(let since, _) = renewal else { return }
        renewal = index.map { .applying(since: since, index: $0) } ?? .idle(until: now + Self.retryInterval)
    }

    /// - Parameters:
    ///   - applied: The node's applied index.
    ///   - withdrawal: The last withdrawal that it has applied.
    ///   - policyIndex: The index of the key policy on file.
    mutating func advance(applied: LogIndex, withdrawal: UInt64, policyIndex: UInt64) {
        if case .applying(let since, let index) = renewal, applied >= index {
            renewal = .publishing(since: since, withdrawal: withdrawal)
        }
        guard case .publishing(let since, let needed) = renewal, policyIndex >= needed else { return }
        validUntil = limit.map { since + $0 }
        renewal = .idle(until: since + min(limit.map { $0 / 5 } ?? Self.retryInterval, Self.longestInterval))
    }
}
