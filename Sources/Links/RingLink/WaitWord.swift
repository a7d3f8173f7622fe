internal import CSharedMemory
internal import Glibc

// A thread of this process that sleeps until another one wakes it, or a time has come (futex(2)).

/// A word to sleep on. Any thread may wake; one sleeps.
// Sendable: the pointer never changes, and the word is reached by atomic operations only.
package final class WaitWord: @unchecked Sendable {
    private let word: UnsafeMutableRawPointer

    /// A word on which nobody sleeps.
    package init() {
        word = UnsafeMutableRawPointer.allocate(byteCount: 4, alignment: 4)
        word.storeBytes(of: 0, as: UInt32.self)
    }

    deinit { word.deallocate() }

    /// Forgets a wake-up that has come.
    package func reset() { CSharedMemory_store32(word, 0) }

    /// Wakes the sleeper; or the next sleep ends at once.
    package func wake() {
        if CSharedMemory_exchange32(word, 1) == 0 { CSharedMemory_futex_wake(word) }
    }

    /// Sleeps until a wake-up.
    func wait() {
        while CSharedMemory_load32(word) == 0 { CSharedMemory_futex_wait(word, 0, 3_600_000_000_000) }
    }

    /// Sleeps until a wake-up or `end` (nanoseconds of `RingClock`); may return early.
    package func sleep(until end: Int64) {
        let left = end - RingClock.now()
        guard left > 0, CSharedMemory_load32(word) == 0 else { return }
        CSharedMemory_futex_wait(word, 0, left)
    }
}

/// A descriptor that is waited for, and what came of it.
package struct WatchedDescriptor: Equatable, Sendable {
    /// The descriptor; -1 is never ready.
    package var descriptor: Int32
    /// Wait until it can be read from.
    package var forData = true
    /// Wait until it can be written to.
    package var forRoom: Bool
    /// Whether it can be read from or written to, or is over.
    package var isReady = false

    package init(_ descriptor: Int32, forData: Bool = true, forRoom: Bool = false) {
        self.descriptor = descriptor
        self.forData = forData
        self.forRoom = forRoom
    }
}

/// Waiting for descriptors with a finer resolution than poll(2) has.
package enum FinePoll {
    /// Waits until one of the descriptors is ready; at most `nanoseconds`, for ever when nil.
    package static func wait(_ watched: inout [WatchedDescriptor], nanoseconds: Int64?) {
        var polls = watched.map { one in
            pollfd(
                fd: one.descriptor,
                events: (one.forData ? Int16(POLLIN) : 0) | (one.forRoom ? Int16(POLLOUT) : 0), revents: 0)
        }
        let count = CSharedMemory_poll(&polls, polls.count, nanoseconds.map { max(0, $0) } ?? -1)
        for index in watched.indices { watched[index].isReady = count > 0 && polls[index].revents != 0 }
    }

    /// Lets the calling thread's sleeps end on time: the kernel may otherwise be 50 µs late.
    package static func wakePunctually() { CSharedMemory_wake_punctually() }
}
