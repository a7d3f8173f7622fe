internal import Synchronization

// A reply returns the way that its request came: through shared memory or on the client's channel.

/// Where the reply to one request goes.
package struct RingLane: Sendable {
    let connection: HostConnection
    let source: HostRequest.Source

    /// Blames the request for a crash. Allocates no memory. `serve` must not return afterwards.
    /// - Parameter notice: The reply in shared memory. A signal handler cannot use TLS, so a request from a channel is
    ///   only named in the ring, and the ring's client replies for the host.
    package func reportCrash(_ notice: UnsafeRawBufferPointer) {
        switch source {
        case .lane(let number): connection.reply(number, status: ReplyStatus.served, notice)
        case .channel(let channel, let number): channel.socket.writeCrashNotice(for: number)
        }
    }

    /// Ends the channel on which the request came, if any. Allocates no memory.
    package func shutDownChannel() { if case .channel(let channel, _) = source { channel.socket.shutDown() } }

    func send(_ reply: [UInt8], mayBatch: Bool) {
        switch source {
        case .lane(let number):
            reply.withUnsafeBytes {
                connection.reply(number, status: ReplyStatus.served, $0, mayBatch: mayBatch)
            }
        case .channel(let channel, let number): channel.reply(to: number, reply, mayBatch: mayBatch)
        }
    }

    func expire() {
        switch source {
        case .lane(let number):
            connection.reply(
                number, status: ReplyStatus.expired, UnsafeRawBufferPointer(start: nil, count: 0))
        case .channel(let channel, let number): channel.reject(expired: number)
        }
    }
}

/// A reply that another thread sends. If it is released without one, the client learns that the request has expired.
package final class RingAnswer: Sendable {
    /// Whether the request counts against its client's share of the workers until it has a reply.
    package enum Share { case kept, released }

    private let lane: RingLane
    /// Nil if the share is already released.
    private let scheduler: HostScheduler?
    private let isGiven = Atomic<Bool>(false)

    init(_ lane: RingLane, _ scheduler: HostScheduler?) {
        self.lane = lane
        self.scheduler = scheduler
    }

    deinit { end(nil) }

    /// May be called from any thread. Only the first reply counts.
    package func give(_ reply: [UInt8]) { end(reply) }

    private func end(_ reply: [UInt8]?) {
        guard !isGiven.exchange(true, ordering: .relaxed) else { return }
        if let reply { lane.send(reply, mayBatch: false) } else { lane.expire() }
        scheduler?.replied(to: lane.connection.number)
    }
}
