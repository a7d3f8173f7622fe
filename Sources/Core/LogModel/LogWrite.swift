import ClusterModel

// Writes to a node's local copy of the log.

/// Names a batch that was handed out for writing. Tokens grow by one within a process life.
package struct PersistToken: RawRepresentable, Hashable, Comparable, Sendable {
    /// The batch's number, from 1.
    package var rawValue: UInt64
    /// Wraps a number.
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    /// Orders batches as they were handed out.
    package static func < (left: PersistToken, right: PersistToken) -> Bool { left.rawValue < right.rawValue }
}

/// One write that the shell owes. Batches become durable in the order in which they were handed out; several
/// may share one sync.
package struct LogWrite<Envelope: Hashable & Sendable>: Hashable, Sendable {
    /// Names the batch in `Event.persisted`.
    package var token: PersistToken
    /// Replaces the stored hard state when present.
    package var hardState: HardState?
    /// Stored entries from this index on are to be deleted, before `entries` are appended.
    package var truncateFrom: LogIndex?
    /// Entries to append; contiguous with what is stored.
    package var entries: [LogEntry]
    /// Messages that may leave once this batch and all earlier ones are durable. A batch with nothing else
    /// needs no write of its own.
    package var thenSend: [Envelope]

    package init(
        token: PersistToken, hardState: HardState?, truncateFrom: LogIndex? = nil, entries: [LogEntry],
        thenSend: [Envelope] = []
    ) {
        self.token = token
        self.hardState = hardState
        self.truncateFrom = truncateFrom
        self.entries = entries
        self.thenSend = thenSend
    }
}
