import ClusterModel
import PKCS11
import TokenHostLink

// Applications ask the cluster for token objects through their token host, which knows who is logged in, and its link
// to the node. That takes from milliseconds to seconds, and no thread of the data path waits for it: the first request
// is passed on, and the client asks again with the same id until the end is here. Everything is safe to repeat, since
// the cluster knows requests by their ids; so whatever is forgotten here, for lack of room or because the node went
// away, is simply passed on once more.

/// The requests of applications to the cluster. Used from any thread.
final class ObjectDesk: Sendable {
    /// The most requests that are kept for each partition.
    static let requests = 1_024
    /// How long an end is kept for a client that has not asked for it yet.
    static let keptMilliseconds: Int64 = 60_000
    private struct Entry {
        var since: HostInstant
        var partition: SlotNumber
        /// The link that it was sent over.
        var link: UInt64?
        var outcome: ObjectOutcome?
    }
    private let entries = Monitor<[RequestID: Entry]>([:])
    private let inbox: HostInbox

    init(inbox: HostInbox) { self.inbox = inbox }

    /// What has become of a request of a user; one that is new is put together and passed on.
    /// - Parameter request: Returns nil if the request cannot be passed on yet.
    func outcome(
        of id: RequestID, for caller: ApplicationCaller, _ request: () throws -> ObjectRequest?
    ) rethrows -> ObjectOutcome {
        if let outcome = entries.change({ Self.outcome(of: id, in: caller.partition, &$0) }) {
            return outcome
        }
        guard let request = try request() else { return .pending }
        let hasRoom = entries.change { entries in
            Self.makeRoom(&entries)
            let own = entries.lazy.filter { $0.value.partition == caller.partition }
            if own.count >= Self.requests {
                // Only unfinished requests may keep out new ones, or the limit would cap the rate of changes.
                let finished = own.filter { $0.value.outcome != nil }
                guard let oldest = finished.min(by: { $0.value.since < $1.value.since })?.key else {
                    return false
                }
                entries[oldest] = nil
            }
            entries[id] = Entry(since: HostInstant.now, partition: caller.partition)
            return true
        }
        guard hasRoom else { return .refused(returnValue: CKR.DEVICE_MEMORY, reason: "too many requests") }
        inbox.post(.objects(id, request, caller))
        return .pending
    }

    /// Nil for a request that is not known here.
    private static func outcome(
        of id: RequestID, in partition: SlotNumber, _ entries: inout [RequestID: Entry]
    ) -> ObjectOutcome? {
        guard let entry = entries[id] else { return nil }
        guard entry.partition == partition else {
            return .refused(returnValue: CKR.DEVICE_ERROR, reason: "request ID in use")
        }
        // A refusal is told once: whoever repeats the request wants it tried again.
        if case .refused? = entry.outcome { entries[id] = nil }
        return entry.outcome ?? .pending
    }

    private static func makeRoom(_ entries: inout [RequestID: Entry]) {
        let oldest = HostInstant.now.adding(milliseconds: -keptMilliseconds)
        entries = entries.filter { $0.value.since > oldest }
    }

    /// The request went out over a link.
    func sent(_ id: RequestID, over link: UInt64) { entries.change { $0[id]?.link = link } }

    /// The cluster's answer.
    func settle(_ id: RequestID, _ outcome: ObjectOutcome) {
        entries.change { entries in
            guard entries[id] != nil else { return }
            if outcome == .pending {
                entries[id] = nil
            } else {
                entries[id]?.outcome = outcome
            }
        }
    }

    /// A link is gone: what went over it is passed on anew when it is asked for again.
    func lost(_ link: UInt64) {
        entries.change { entries in
            entries = entries.filter { $0.value.link != link || $0.value.outcome != nil }
        }
    }
}
