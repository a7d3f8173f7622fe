import Synchronization

// Handing work to another thread costs more than an attribute read in a software token, and far less than a round trip
// to a network HSM. The duration of the reads tells the two apart.

/// How long a token's attribute reads take. Concurrent updates may be lost, which only makes the figures older.
final class ReadTimes: Sendable {
    private static let distantNanoseconds: Int64 = 500_000
    /// A thread that is suspended during a few reads does not make a token distant.
    private static let distantReads: Int = 8

    private let slowReads: Atomic<Int> = Atomic(0)
    private let average: Atomic<Int64> = Atomic(0)
    private let shortest: Atomic<Int64> = Atomic(.max)

    /// Whether all recent reads have taken about as long as a round trip, or longer.
    var isDistant: Bool { slowReads.load(ordering: .relaxed) >= Self.distantReads }
    var usualNanoseconds: Int64 { average.load(ordering: .relaxed) }
    /// Whether reads take longer than they can, as they do behind other requests.
    var showsQueue: Bool { usualNanoseconds / 3 * 2 > shortest.load(ordering: .relaxed) }

    func add(_ nanoseconds: Int64) {
        let slow: Int = slowReads.load(ordering: .relaxed)
        guard nanoseconds >= Self.distantNanoseconds else {
            if slow > 0 { slowReads.store(0, ordering: .relaxed) }
            return
        }
        slowReads.store(min(slow + 1, Self.distantReads), ordering: .relaxed)
        let usual: Int64 = usualNanoseconds
        average.store(slow == 0 ? nanoseconds : usual + (nanoseconds - usual) / 4, ordering: .relaxed)
        shortest.min(nanoseconds, ordering: .relaxed)
    }
}
