internal import Glibc
internal import Synchronization

// The clock of all deadlines. An application's process can be paused, for example while its virtual machine migrates.
// That time must not count against its calls, nor against the nodes and HSMs that they wait for.

/// This machine's monotonic clock, without the pauses that this process has suffered during calls.
package enum RingClock {
    private static let pauses = PauseDetector()

    /// In nanoseconds. Equal to CLOCK_MONOTONIC in a process that never uses `beginCall`.
    package static func now() -> Int64 { pauses.now(reading: machineTime) }

    /// Until `endCall`, the thread promises to read the clock at least every 100 ms, or to wait for one that does.
    package static func beginCall() { pauses.beginCall(reading: machineTime) }
    package static func endCall() { pauses.endCall() }

    /// For a child process, which lacks the threads that were in calls when it was forked.
    package static func forgetCalls() { pauses.forgetCalls() }

    /// Converts to CLOCK_MONOTONIC, which other processes share.
    static func shared(_ time: Int64) -> Int64 {
        _ = now()
        let (sum, overflow) = time.addingReportingOverflow(pauses.total)
        return overflow ? .max : sum
    }

    /// The inverse of `shared`.
    static func own(_ time: Int64) -> Int64 { max(time, 0) - pauses.total }

    private static func machineTime() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}

/// Treats a long gap between two readings of a clock as a pause if a call is in progress, and as idle time otherwise.
/// It has no lock, because the child of a fork goes on using it.
final class PauseDetector: Sendable {
    /// A tick is about 17 ms.
    private static let tickShift: Int64 = 24
    /// Shorter than the time after which a link counts as silent.
    private static let shortestPauseTicks: UInt32 = 12
    /// This much of each pause counts, so that the calls of a process that hardly runs still end.
    private static let countedTicks: UInt32 = 3

    /// The ticks of all pauses in the upper half, and the tick of the last reading in the lower half.
    private let state = Atomic<UInt64>(0)
    private let calls = Atomic<Int>(0)

    /// The nanoseconds that have been left out.
    var total: Int64 { Int64(state.load(ordering: .acquiring) >> 32) << Self.tickShift }

    func now(reading clock: () -> Int64) -> Int64 {
        while true {
            // In this order, so that a pause between the two is either seen here or makes the exchange fail.
            let old = state.load(ordering: .acquiring)
            let time = clock()
            let tick = UInt32(truncatingIfNeeded: time >> Self.tickShift)
            let gap = tick &- UInt32(truncatingIfNeeded: old)
            var paused = old >> 32
            if gap >= Self.shortestPauseTicks, gap <= .max / 2, calls.load(ordering: .relaxed) > 0 {
                paused += UInt64(gap - Self.countedTicks)
            }
            let new = paused << 32 | UInt64(tick)
            if gap == 0
                || state.compareExchange(expected: old, desired: new, ordering: .acquiringAndReleasing)
                    .exchanged
            {
                return time - Int64(paused) << Self.tickShift
            }
        }
    }

    func beginCall(reading clock: () -> Int64) {
        // Ends the idle time.
        _ = now(reading: clock)
        calls.add(1, ordering: .relaxed)
    }

    func endCall() { calls.subtract(1, ordering: .relaxed) }
    func forgetCalls() { calls.store(0, ordering: .relaxed) }
}
