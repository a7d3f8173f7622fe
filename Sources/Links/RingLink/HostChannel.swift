internal import Glibc

// A ring client can pass a socket to its host. Requests on that socket count as the client's own, with the same login,
// objects and share of the workers. The service supplies the protocol on the socket.

/// A request that has arrived on a channel.
package struct ChannelRequest: Sendable {
    package var number: UInt64
    package var bytes: [UInt8]
    /// In nanoseconds of `RingClock`.
    package var deadline: Int64

    package init(number: UInt64, bytes: [UInt8], deadline: Int64) {
        self.number = number
        self.bytes = bytes
        self.deadline = deadline
    }
}

/// The host's end of a socket that a client has passed. No method blocks, and any thread may call them.
package protocol HostChannel: AnyObject, Sendable {
    var socket: ChannelSocket { get }
    /// The number of requests that `claim` would return now.
    var pendingCount: Int { get }
    var isClosed: Bool { get }
    /// Reads and writes. Called when the socket is ready.
    func transfer()
    /// Each claimed request is followed by `reply` or `reject`.
    func claim() -> ChannelRequest?
    /// - Parameter mayBatch: Requests are short, so the reply may wait for those of the pending ones.
    func reply(to number: UInt64, _ bytes: [UInt8], mayBatch: Bool)
    /// The request's deadline passed before it was started.
    func reject(expired number: UInt64)
    /// Sends what is due and enforces time limits. Returns true if it must be called again within milliseconds.
    func maintain() -> Bool
    func close()
}

/// The socket of a channel, and the host's side of its `ChannelLease`.
package final class ChannelSocket: Sendable {
    package enum Lease: Sendable {
        case valid
        /// The ring client has not renewed it in time, and may be unable to revoke it.
        case lapsed
        case revoked
    }

    package let descriptor: Int32
    private let serial: UInt64
    private let client: UInt64
    private let rings: SharedMemory
    private let page: HealthPage
    private let events: HostEvents

    /// Takes ownership of the descriptor.
    init(_ descriptor: Int32, serial: UInt64, of connection: HostConnection, _ scheduler: HostScheduler) {
        self.descriptor = descriptor
        self.serial = serial
        client = connection.number
        rings = connection.rings
        page = scheduler.page
        events = scheduler.events
    }

    deinit {
        // A child process of the module may hold a copy, which would keep the socket open and in the set.
        shutDown()
        close(descriptor)
    }

    package var isHostServing: Bool { page.health.state == .serving }

    package func lease(at now: Int64) -> Lease {
        let end = RingClock.own(Int64(bitPattern: rings.load64(RingLayout.channelValidUntil)))
        guard rings.load64(RingLayout.channelSerial) == serial else { return .revoked }
        return now < end ? .valid : .lapsed
    }

    /// See `ChannelLease.streamStepAt`.
    package func noteStreamStep(at now: Int64) {
        rings.store64(RingLayout.channelStreamStepAt, UInt64(bitPattern: RingClock.shared(now)))
    }

    /// See `ChannelLease.hasCrashNotice`. It takes no lock and allocates no memory, so a signal handler may call it.
    func writeCrashNotice(for number: UInt64) {
        while true {
            let index = rings.load32(RingLayout.crashNoticeCount)
            guard Int(index) < RingLayout.mostCrashNotices else { return }
            guard rings.swap32(RingLayout.crashNoticeCount, index, index + 1) else { continue }
            let notice = RingLayout.crashNotice(Int(index))
            rings.store64(notice.number, number)
            return rings.store64(notice.serial, serial)
        }
    }

    /// Chooses when `HostChannel.transfer` is called; false if the kernel refuses.
    package func watch(forData: Bool, forRoom: Bool) -> Bool {
        events.watch(channel: WatchedDescriptor(descriptor, forData: forData, forRoom: forRoom), of: client)
    }

    /// Ends the connection. The descriptor stays valid for threads that still use it.
    package func shutDown() {
        events.remove(descriptor)
        shutdown(descriptor, Int32(SHUT_RDWR))
    }
}
