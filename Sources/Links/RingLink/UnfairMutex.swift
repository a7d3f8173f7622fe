internal import Glibc

// On Linux, `Synchronization.Mutex` hands a contended lock to a sleeping thread, and all others spin or sleep until
// that thread runs. With more threads than processors this lock convoy never ends. A POSIX mutex goes to whichever
// thread is running.

/// A mutex for state that all threads use in every call.
// Sendable: the value is reached only while the lock is held.
@usableFromInline package struct UnfairMutex<Value>: ~Copyable, @unchecked Sendable {
    private let mutex: UnsafeMutableRawPointer
    @usableFromInline let value: UnsafeMutablePointer<Value>

    package init(_ initial: Value) {
        let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
        pthread_mutex_init(mutex, nil)
        self.mutex = UnsafeMutableRawPointer(mutex)
        value = .allocate(capacity: 1)
        value.initialize(to: initial)
    }

    deinit {
        value.deinitialize(count: 1).deallocate()
        mutex.deallocate()
    }

    @inlinable package func withLock<Result, Failure>(_ body: (inout Value) throws(Failure) -> Result)
        throws(Failure) -> Result
    {
        lock()
        defer { unlock() }
        return try body(&value.pointee)
    }

    /// Nil if another thread holds the lock.
    package func withLockIfAvailable<Result>(_ body: (inout Value) -> Result) -> Result? {
        guard pthread_mutex_trylock(mutex.assumingMemoryBound(to: pthread_mutex_t.self)) == 0 else {
            return nil
        }
        defer { unlock() }
        return body(&value.pointee)
    }

    @usableFromInline func lock() { pthread_mutex_lock(mutex.assumingMemoryBound(to: pthread_mutex_t.self)) }
    @usableFromInline func unlock() {
        pthread_mutex_unlock(mutex.assumingMemoryBound(to: pthread_mutex_t.self))
    }
}
