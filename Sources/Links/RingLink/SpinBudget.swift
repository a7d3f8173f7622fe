// Spinning pays if the wait is not much longer than a wake-up. It fails if the other side is slow, has nothing to send
// or needs this processor, and those conditions tend to last.

/// Limits the spinning for one kind of event: each failure doubles the number of opportunities that are skipped.
package struct SpinBudget: Sendable {
    static let mostSkipped = 256

    private var penalty = 0
    private var toSkip = 0

    package init() {}

    /// Call once for each opportunity to spin.
    package mutating func allowsSpinning() -> Bool {
        guard toSkip > 0 else { return Processors.count > 1 }
        toSkip -= 1
        return false
    }

    /// Repeats `check` until it returns true. False if the time runs out first, also because another thread has run.
    package static func spin(nanoseconds: Int64, until check: () -> Bool) -> Bool {
        let end = RingClock.now() + nanoseconds
        repeat {
            if check() { return true }
            Processors.yield()
        } while RingClock.now() < end
        return false
    }

    package mutating func record(hasPaid: Bool) {
        toSkip = hasPaid ? 0 : penalty
        penalty = hasPaid ? penalty / 2 : min(2 * penalty + 1, Self.mostSkipped)
    }
}
