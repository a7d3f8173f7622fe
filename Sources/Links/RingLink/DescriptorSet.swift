internal import CSharedMemory
internal import Glibc
internal import Synchronization

// A gateway waits for sockets and for replies in shared memory at once, and most of its connections are idle.

/// Waits for many descriptors at a cost that does not depend on the idle ones (epoll(7)).
package final class DescriptorSet: Sendable {
    private let descriptor: Int32 = CSharedMemory_epoll_make()
    /// The last idle period was short.
    private let isBusy = Atomic<Bool>(false)
    private let spinsFrom = Atomic<Int64>(0)

    private static let shortNanoseconds: Int64 = 400_000
    private static let spinNanoseconds: Int64 = 200_000
    private static let sliceNanoseconds: Int64 = 700_000
    private static let longestPauseNanoseconds: Int64 = 200_000_000

    package init() {}

    deinit { close(descriptor) }

    /// Adds a descriptor or changes what is waited for; false if the kernel refuses.
    package func watch(_ watched: WatchedDescriptor) -> Bool {
        CSharedMemory_epoll_watch(
            descriptor, watched.descriptor, watched.forData ? 1 : 0, watched.forRoom ? 1 : 0) == 0
    }

    package func remove(_ watched: Int32) { _ = CSharedMemory_epoll_remove(descriptor, watched) }

    /// Every byte that arrives ends one wait, whether or not it is read.
    func watchSignals(on socket: Int32) -> Bool { CSharedMemory_epoll_add(descriptor, socket) == 0 }

    /// The descriptors that are ready, after waiting at most `milliseconds` for one of them or for the end of a call.
    package func wait(milliseconds: Int32, orFor calls: [RingCall]) -> [Int32] {
        guard milliseconds > 0 else { return ready(within: 0) }
        guard let call = calls.first else { return waitIdly(milliseconds) }
        let expected = call.expectedNanoseconds
        if calls.count == 1, (1...Self.shortNanoseconds).contains(expected),
            let ready = spin(until: call.sentAt + 2 * expected + Self.spinNanoseconds, orFor: call)
        {
            return ready
        }
        if calls.contains(where: { $0.isOver }) { return ready(within: 0) }
        for call in calls { call.requestSignal(to: self) }
        return ready(within: calls.contains { $0.isOver } ? 0 : milliseconds)
    }

    private func waitIdly(_ milliseconds: Int32) -> [Int32] {
        let end = RingClock.now() + Self.spinNanoseconds
        defer { isBusy.store(RingClock.now() < end, ordering: .relaxed) }
        if isBusy.load(ordering: .relaxed), let ready = spin(until: end, orFor: nil) { return ready }
        return ready(within: milliseconds)
    }

    /// Sleeping and waking take longer than a short operation. Nil if it is time to sleep.
    private func spin(until end: Int64, orFor call: RingCall?) -> [Int32]? {
        var now = RingClock.now()
        guard Processors.count > 1, now >= spinsFrom.load(ordering: .relaxed) else { return nil }
        while now < end {
            let ready = ready(within: 0)
            guard ready.isEmpty, call?.isOver != true else { return ready }
            sched_yield()
            let away = RingClock.now() - now
            now += away
            // A thread that yields to a busy process waits for a whole time slice. One that is woken does not.
            if away > Self.sliceNanoseconds {
                spinsFrom.store(now + min(20 * away, Self.longestPauseNanoseconds), ordering: .relaxed)
            }
        }
        return nil
    }

    private func ready(within milliseconds: Int32) -> [Int32] {
        withUnsafeTemporaryAllocation(of: Int32.self, capacity: Int(CSharedMemory_most_ready)) { buffer in
            Array(buffer[..<Int(CSharedMemory_epoll_ready(descriptor, milliseconds, buffer.baseAddress))])
        }
    }
}
