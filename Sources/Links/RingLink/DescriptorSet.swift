internal import CSharedMemory
internal import Glibc

// A gateway polls every few microseconds, and most of its connections are idle.

/// Waits for many descriptors at a cost that does not depend on the idle ones (epoll(7)).
package final class DescriptorSet: Sendable {
    private let descriptor: Int32 = CSharedMemory_epoll_make()

    package init() {}

    deinit { close(descriptor) }

    /// Adds a descriptor or changes what is waited for; false if the kernel refuses.
    package func watch(_ watched: WatchedDescriptor) -> Bool {
        CSharedMemory_epoll_watch(
            descriptor, watched.descriptor, watched.forData ? 1 : 0, watched.forRoom ? 1 : 0) == 0
    }

    package func remove(_ watched: Int32) { _ = CSharedMemory_epoll_remove(descriptor, watched) }

    /// The descriptors that are ready, after waiting at most `nanoseconds` for the first.
    package func wait(nanoseconds: Int64) -> [Int32] {
        [Int32](unsafeUninitializedCapacity: Int(CSharedMemory_most_ready)) { buffer, count in
            count = Int(CSharedMemory_epoll_ready(descriptor, max(0, nanoseconds), buffer.baseAddress))
        }
    }
}
