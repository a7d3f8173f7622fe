// The standard library has no condition variable, and a token host uses neither Foundation nor Dispatch.

import Glibc

/// A POSIX mutex with a condition variable.
package final class Condition: @unchecked Sendable {
    // Safe: it holds only the two POSIX objects, which exist for use by several threads.

    private let mutex: UnsafeMutablePointer<pthread_mutex_t> = .allocate(capacity: 1)
    private let condition: UnsafeMutablePointer<pthread_cond_t> = .allocate(capacity: 1)

    package init() {
        pthread_mutex_init(mutex, nil)
        var attributes: pthread_condattr_t = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        pthread_cond_init(condition, &attributes)
        pthread_condattr_destroy(&attributes)
    }

    deinit {
        pthread_cond_destroy(condition)
        pthread_mutex_destroy(mutex)
        condition.deallocate()
        mutex.deallocate()
    }

    package func lock() { pthread_mutex_lock(mutex) }
    package func unlock() { pthread_mutex_unlock(mutex) }

    func withLock<Value>(_ body: () -> Value) -> Value {
        lock()
        defer { unlock() }
        return body()
    }

    /// Call while it is locked. It may also return early.
    /// - Parameter end: A time of CLOCK_MONOTONIC.
    /// - Returns: False if that time has come.
    @discardableResult
    package func wait(until end: timespec?) -> Bool {
        guard var end else {
            pthread_cond_wait(condition, mutex)
            return true
        }
        return pthread_cond_timedwait(condition, mutex, &end) != ETIMEDOUT
    }

    func wait(nanoseconds: Int64? = nil) {
        wait(
            until: nanoseconds.map { nanoseconds in
                var now: timespec = timespec()
                clock_gettime(CLOCK_MONOTONIC, &now)
                let sum: Int = now.tv_nsec + Int(max(0, nanoseconds))
                return timespec(tv_sec: now.tv_sec + sum / 1_000_000_000, tv_nsec: sum % 1_000_000_000)
            })
    }

    package func broadcast() { pthread_cond_broadcast(condition) }
}
