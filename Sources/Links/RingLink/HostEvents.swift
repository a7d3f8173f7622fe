internal import CSharedMemory
internal import Glibc

// The kernel reports which clients have sent something, so a host never scans its connections.

/// The epoll(7) set of a host: each client's eventfd and channel socket.
final class HostEvents: Sendable {
    struct Event {
        fileprivate let tag: UInt64

        /// No client has the number 0.
        var client: UInt64 { tag >> 1 }
        var isFromChannel: Bool { tag & 1 == 1 }
    }

    private let set: Int32 = CSharedMemory_epoll_make()
    private let interruption: Int32 = CSharedMemory_eventfd()

    init?() { guard add(bell: interruption, of: 0) else { return nil } }

    deinit {
        close(set)
        close(interruption)
    }

    func add(bell: Int32, of client: UInt64) -> Bool { CSharedMemory_epoll_add(set, bell, client << 1) == 0 }

    func watch(channel: WatchedDescriptor, of client: UInt64) -> Bool {
        CSharedMemory_epoll_watch(
            set, channel.descriptor, channel.forData ? 1 : 0, channel.forRoom ? 1 : 0, client << 1 | 1) == 0
    }

    func remove(_ descriptor: Int32) { _ = CSharedMemory_epoll_remove(set, descriptor) }

    /// Ends the current or next wait.
    func interrupt() {
        var one: UInt64 = 1
        _ = write(interruption, &one, 8)
    }

    /// False if there was no event.
    func poll(blocks: Bool, _ handle: (Event) -> Void) -> Bool {
        withUnsafeTemporaryAllocation(of: UInt64.self, capacity: Int(CSharedMemory_most_ready)) { tags in
            let count = CSharedMemory_epoll_ready(set, blocks ? -1 : 0, tags.baseAddress)
            for index in 0..<Int(count) { handle(Event(tag: tags[index])) }
            return count > 0
        }
    }
}
