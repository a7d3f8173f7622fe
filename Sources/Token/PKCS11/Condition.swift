// The standard library has no condition variable, and a token host uses neither Foundation nor Dispatch.

import Glibc

/// A POSIX mutex with a condition variable.
@usableFromInline final class Condition: @unchecked Sendable {
    // Safe: it holds only the two POSIX objects, which exist for use by several threads.

    private let mutex: UnsafeMutablePointer<pthread_mutex_t> = .allocate(capacity: 1)
    private let condition: UnsafeMutablePointer<pthread_cond_t> = .allocate(capacity: 1)

    init() {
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

    @usableFromInline func lock() { pthread_mutex_lock(mutex) }
    @usableFromInline func unlock() { pthread_mutex_unlock(mutex) }

    func withLock<Value>(_ body: () -> Value) -> Value {
        lock()
        defer { unlock() }
        return body()
    }

    /// Call while it is locked. It may also return early.
    /// - Returns: False if `end` has come.
    @discardableResult
    @usableFromInline func wait(until end: HostInstant?) -> Bool {
        guard var time: timespec = end?.timespec else {
            pthread_cond_wait(condition, mutex)
            return true
        }
        return pthread_cond_timedwait(condition, mutex, &time) != ETIMEDOUT
    }

    func wait(nanoseconds: Int64? = nil) {
        wait(until: nanoseconds.map { HostInstant.now.adding(nanoseconds: max(0, $0)) })
    }

    @usableFromInline func broadcast() { pthread_cond_broadcast(condition) }
}
