internal import CSharedMemory
internal import Glibc
internal import Synchronization

// A gateway waits for sockets and for replies in shared memory at once, and most of its connections are idle.

/// Waits for many descriptors at a cost that does not depend on the idle ones (epoll(7)).
package final class DescriptorSet: Sendable {
    private let descriptor: Int32 = CSharedMemory_epoll_make()
    private let spinning = UnfairMutex(SpinBudget())
    /// The last wait was for a single short call, so its caller's next request is likely to follow.
    private let expectsRequest = Atomic<Bool>(false)

    private static let spinNanoseconds: Int64 = 400_000

    package init() {}

    deinit { close(descriptor) }

    /// Adds a descriptor or changes what is waited for; false if the kernel refuses.
    package func watch(_ watched: WatchedDescriptor) -> Bool {
        CSharedMemory_epoll_watch(
            descriptor, watched.descriptor, watched.forData ? 1 : 0, watched.forRoom ? 1 : 0,
            UInt64(clamping: watched.descriptor)) == 0
    }

    package func remove(_ watched: Int32) { _ = CSharedMemory_epoll_remove(descriptor, watched) }

    /// Every byte that arrives ends one wait, whether or not it is read.
    func watchSignals(on socket: Int32) -> Bool {
        CSharedMemory_epoll_add(descriptor, socket, UInt64(socket)) == 0
    }

    /// The descriptors that are ready, after waiting at most `milliseconds` for one of them or for the end of a call.
    package func wait(milliseconds: Int32, orFor calls: [RingCall]) -> [Int32] {
        if milliseconds == 0 || calls.contains(where: { $0.isOver }) { return ready(within: 0) }
        let isShort = calls.count == 1 && (1..<Self.spinNanoseconds).contains(calls[0].expectedNanoseconds)
        if expectsRequest.exchange(isShort, ordering: .relaxed) && calls.isEmpty || isShort,
            let ready = spin(orFor: calls.first)
        {
            return ready
        }
        for call in calls { call.requestSignal(to: self) }
        return ready(within: calls.contains { $0.isOver } ? 0 : milliseconds)
    }

    /// Nil if it is time to sleep.
    private func spin(orFor call: RingCall?) -> [Int32]? {
        guard spinning.withLock({ $0.allowsSpinning() }) else { return nil }
        var found: [Int32] = []
        let hasPaid = SpinBudget.spin(nanoseconds: Self.spinNanoseconds) {
            found = ready(within: 0)
            return !found.isEmpty || call?.isOver == true
        }
        spinning.withLock { $0.record(hasPaid: hasPaid) }
        return hasPaid ? found : nil
    }

    private func ready(within milliseconds: Int32) -> [Int32] {
        withUnsafeTemporaryAllocation(of: UInt64.self, capacity: Int(CSharedMemory_most_ready)) { buffer in
            buffer[..<Int(CSharedMemory_epoll_ready(descriptor, milliseconds, buffer.baseAddress))].map {
                Int32($0)
            }
        }
    }
}
