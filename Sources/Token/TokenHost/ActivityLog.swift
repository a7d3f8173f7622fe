import ClusterModel
import RingLink
import Synchronization

// Counts key use, exports, denials and failed logins in memory. The node collects the counts with its health checks.

/// The operations of one user, by the key's CKA_ID on the HSM.
final class UseCounter: Sendable {
    fileprivate struct Use: Hashable {
        var key: [UInt8]
        var isCheck: Bool
    }

    fileprivate let counts = UnfairMutex<[Use: Int]>([:])

    func add(_ count: Int, to key: [UInt8], isCheck: Bool) {
        counts.withLock { $0[Use(key: key, isCheck: isCheck), default: 0] += count }
    }
}

final class ActivityLog: Sendable {
    /// Beyond this many entries, events are counted without their source.
    private static let sources = 1_024
    /// Keeps a report within the size limit of a message. The rest goes into the next one.
    private static let reportedUses = 20_000

    private let counters = Mutex<[ApplicationCaller?: UseCounter]>([:])
    private let failedLogins = Mutex<[ApplicationCaller: Int]>([:])
    private let exports = Mutex<[ApplicationActivity.Event: Int]>([:])
    private let denials = Mutex<[ApplicationActivity.Event: Int]>([:])
    private let sawOlderProvider = Atomic<Bool>(false)

    /// - Parameter caller: Nil for a node.
    func counter(for caller: ApplicationCaller?) -> UseCounter {
        counters.withLock { counters in
            var caller = caller
            if counters[caller] == nil, counters.count >= Self.sources { caller?.source = nil }
            let counter = counters[caller] ?? UseCounter()
            counters[caller] = counter
            return counter
        }
    }

    func noteFailedLogin(user: String?, source: String?, cause: String) {
        failedLogins.withLock {
            var caller = ApplicationCaller(user: user, source: $0.count < Self.sources ? source : nil)
            caller.loginFailure = cause
            $0[caller, default: 0] += 1
        }
    }

    /// - Parameter identifier: Must be in the key policy, which bounds the number of entries.
    func note(_ identifier: [UInt8], by caller: ApplicationCaller, deniedUse: String?) {
        guard let key = KeyIdentity(bytes: identifier)?.operation else { return }
        func add(to counts: inout [ApplicationActivity.Event: Int]) {
            var event = ApplicationActivity.Event(key: key, caller: caller, deniedUse: deniedUse)
            if counts[event] == nil, counts.count >= Self.sources { event.caller.source = nil }
            counts[event, default: 0] += 1
        }
        if deniedUse == nil { exports.withLock { add(to: &$0) } } else { denials.withLock { add(to: &$0) } }
    }

    func noteOlderProvider() { sawOlderProvider.store(true, ordering: .relaxed) }

    /// What has happened since the last call; nil if nothing has.
    func take(with results: [ResultReport]) -> ApplicationActivity? {
        var activity = ApplicationActivity()
        for (caller, counter) in counters.withLock({ $0 }) where activity.uses.count < Self.reportedUses {
            for (use, count) in counter.counts.withLock({ exchange(&$0, with: [:]) }) {
                guard let key = KeyIdentity(bytes: use.key)?.operation else { continue }
                activity.uses[.init(key: key, caller: caller, isCheck: use.isCheck)] = count
            }
        }
        var events: [ApplicationActivity.Event: Int] = [:]
        func move(from counts: inout [ApplicationActivity.Event: Int]) {
            for event in Array(counts.keys.prefix(Self.sources)) {
                events[event] = counts.removeValue(forKey: event)
            }
        }
        // Separately, so that denials cannot delay exports.
        exports.withLock { move(from: &$0) }
        denials.withLock { move(from: &$0) }
        activity.events = events.isEmpty ? nil : events
        activity.results = results.isEmpty ? nil : results
        activity.failedLogins = failedLogins.withLock { exchange(&$0, with: [:]) }
        activity.hasOlderProvider = sawOlderProvider.exchange(false, ordering: .relaxed)
        return activity == ApplicationActivity() ? nil : activity
    }
}
