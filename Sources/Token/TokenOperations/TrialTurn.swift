import Glibc
import PKCS11

// The first requests of a token host arrive together, and each would run the same trial of some dozen HSM requests.

/// Lets one thread at a time run a trial, so that the others find its result in the cache.
final class TrialTurn: @unchecked Sendable {
    // Safe: `running` is read and written only while `condition` is locked.

    private let patienceSeconds: Int
    private let condition: Condition = Condition()
    private var running: Int = 0

    /// - Parameter patienceSeconds: The longest wait, because a trial that hangs must not stop the other threads.
    init(patienceSeconds: Int = 2) { self.patienceSeconds = patienceSeconds }

    /// Returns the cached result, or else runs the trial, which must store its result in that cache.
    func result<Value>(cached: () -> Value?, trial: () throws -> Value) rethrows -> Value {
        if let known = cached() { return known }
        var end: timespec = timespec()
        clock_gettime(CLOCK_MONOTONIC, &end)
        end.tv_sec += patienceSeconds
        condition.lock()
        while running > 0, condition.wait(until: end) {}
        running += 1
        condition.unlock()
        defer {
            condition.lock()
            running -= 1
            condition.broadcast()
            condition.unlock()
        }
        return try cached() ?? trial()
    }
}
