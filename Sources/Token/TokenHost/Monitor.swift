import CProcess
import Glibc
import PKCS11
import RingLink
import TokenHostLink

// The oldest tool for threads that must sleep until something is true: a monitor (Hoare, 1974), here a mutex
// and a condition of pthreads. The token host uses threads of its own and nothing of Dispatch or Swift
// concurrency, because a thread inside a vendor's module may never come back, and a shared pool would
// starve by it.

/// State that several threads share. `State` need not be Sendable: only one thread at a time sees it.
final class Monitor<State>: @unchecked Sendable {
    // Safe: `state` is read and written only while `condition` is locked.

    private let condition: Condition = Condition()
    private var state: State

    init(_ state: sending State) { self.state = state }

    /// Runs `body` alone, then wakes the threads that wait for a change.
    func change<Result>(_ body: (inout State) -> Result) -> Result {
        condition.lock()
        defer {
            condition.broadcast()
            condition.unlock()
        }
        return body(&state)
    }

    /// Runs `body` alone, without waking anyone.
    func look<Result>(_ body: (State) -> Result) -> Result {
        condition.lock()
        defer { condition.unlock() }
        return body(state)
    }

    /// Runs `body` alone, again after every change, until it returns something; nil when `end` comes first.
    func wait<Result>(until end: HostInstant? = nil, _ body: (inout State) -> Result?) -> Result? {
        condition.lock()
        defer { condition.unlock() }
        while true {
            if let result = body(&state) { return result }
            if !condition.wait(until: end?.timespec) { return body(&state) }
        }
    }
}

/// A point on this machine's monotonic clock (CLOCK_MONOTONIC), for deadlines inside one process.
struct HostInstant: Comparable, Sendable {
    private let nanoseconds: Int64

    static var now: HostInstant {
        var time = Glibc.timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return HostInstant(nanoseconds: Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec))
    }

    var timespec: Glibc.timespec {
        Glibc.timespec(tv_sec: Int(nanoseconds / 1_000_000_000), tv_nsec: Int(nanoseconds % 1_000_000_000))
    }

    /// So many milliseconds later.
    func adding(milliseconds: Int64) -> HostInstant {
        HostInstant(nanoseconds: nanoseconds + milliseconds * 1_000_000)
    }

    /// Milliseconds since `earlier`, never negative.
    func milliseconds(since earlier: HostInstant) -> Int64 {
        max(0, (nanoseconds - earlier.nanoseconds) / 1_000_000)
    }

    static func < (left: HostInstant, right: HostInstant) -> Bool { left.nanoseconds < right.nanoseconds }
}

/// Threads that belong to the token host alone.
enum OwnedThread {
    /// Starts a thread that runs `body` and ends; nobody joins it.
    static func start(_ body: @escaping @Sendable () -> Void) throws(SystemCallError) {
        let result = DetachedThread.start(body)
        guard result == 0 else { throw SystemCallError("pthread_create", code: result) }
    }
}
