// A thread that looks in a loop must not keep a processor from those who do the work, nor sleep for no reason.

internal import CSharedMemory
internal import Glibc

/// The processors of this machine.
package enum Processors {
    /// How many are in use.
    package static let count = max(1, Int(sysconf(Int32(_SC_NPROCESSORS_ONLN))))

    /// Lets another thread run, if one is waiting for this processor.
    package static func yield() { sched_yield() }
}

/// Gives the processor away and notices whether anybody took it. For one thread that looks for something in a loop.
struct ProcessorTurn {
    /// A yield that takes longer may have let somebody else run.
    private static let shortestNanoseconds: Int64 = 10_000
    /// Asked for with the first turn only: most of what is looked for is there before.
    private var switches: Int?

    /// True when another thread has run meanwhile; false also when the machine beneath this virtual one had something
    /// else to do.
    mutating func give() -> Bool {
        let before = switches ?? CSharedMemory_switches()
        switches = before
        let begin = RingClock.now()
        sched_yield()
        guard RingClock.now() - begin > Self.shortestNanoseconds else { return false }
        let present = CSharedMemory_switches()
        switches = present
        return present != before
    }
}
