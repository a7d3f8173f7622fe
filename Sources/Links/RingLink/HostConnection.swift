internal import CSharedMemory
internal import Glibc
internal import Synchronization

// One client as the host sees it. The client may write anything into the rings at any time, so the host keeps
// its own account of the lanes: a lane that is being served can't be claimed again, and a length is read once
// and checked.

/// A request that a worker has claimed.
struct HostRequest {
    enum Source {
        case lane(Int)
        case channel(any HostChannel, number: UInt64)
    }

    let source: Source
    let deadline: Int64
    /// Empty if the request is still in its lane.
    var bytes: [UInt8] = []

    var isInRing: Bool { if case .lane = source { true } else { false } }
}

/// What a client says of itself, for people to read. It may say anything.
package final class RingClientNotes: Sendable {
    let rings: SharedMemory

    private let group = Atomic<Int>(0)
    private let regroup: @Sendable (Int) -> Void

    init(_ rings: SharedMemory, regroup: @escaping @Sendable (Int) -> Void) {
        self.rings = rings
        self.regroup = regroup
    }

    /// Called by the service to choose whose share of the workers the client uses. Clients start in group 0.
    package func join(group number: Int) {
        if group.exchange(number, ordering: .relaxed) != number { regroup(number) }
    }

    /// How often it has turned away from this host so far.
    package var failovers: UInt64 { rings.load64(RingLayout.failovers) }

    /// Whether it says that it is a node that works for itself.
    package var isOwnWork: Bool { rings.load32(RingLayout.ownWork) == 1 }

    /// For whom it speaks; empty when for itself.
    package var origin: String {
        let length = min(Int(rings.load32(RingLayout.originLength)), RingLayout.originBytes)
        let bytes = [UInt8](unsafeUninitializedCapacity: length) { buffer, count in
            rings.copy(
                RingLayout.origin,
                into: UnsafeMutableRawBufferPointer(start: buffer.baseAddress, count: length))
            count = length
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// A connection whose rings are set up. Claimed from and answered to by any worker.
final class HostConnection: Sendable {
    let number: UInt64
    let peer: RingPeer
    let rings: SharedMemory
    /// Where the client rings when no worker looks.
    let bell: Int32
    private let socket: Int32
    private let busy = Atomic<UInt64>(0)
    private let attached = UnfairMutex<(any HostChannel)?>(nil)
    /// The ring and the channel take turns.
    private let prefersChannel = Atomic<Bool>(false)
    private let isFaulty = Atomic<Bool>(false)
    /// The lane from which the next request is looked for.
    private let turn = Atomic<UInt64>(0)

    /// Takes ownership of both descriptors.
    init(number: UInt64, peer: RingPeer, rings: SharedMemory, bell: Int32, socket: Int32) {
        self.socket = socket
        self.number = number
        self.peer = peer
        self.rings = rings
        self.bell = bell
    }

    deinit {
        close(bell)
        close(socket)
    }

    /// How often the client has turned away from this host, as it says.
    var failovers: UInt64 { rings.load64(RingLayout.failovers) }

    /// The client has broken the rules or is gone: it isn't served any more.
    func condemn() { isFaulty.store(true, ordering: .relaxed) }
    var isCondemned: Bool { isFaulty.load(ordering: .relaxed) }

    var channel: (any HostChannel)? { attached.withLock { $0 } }

    func replaceChannel(with channel: (any HostChannel)?) {
        attached.withLock { exchange(&$0, with: channel) }?.close()
    }

    /// See `HostChannel.maintain`. Also releases a closed channel.
    @discardableResult func maintainChannel() -> Bool {
        guard let channel else { return false }
        let isBusy = channel.maintain()
        if channel.isClosed { attached.withLock { if $0 === channel { $0 = nil } } }
        return isBusy
    }

    /// Tells the client whether a new request is noticed without a signal.
    func announce(isWatched: Bool) { rings.store32(RingLayout.watched, isWatched ? 1 : 0) }

    /// How many requests wait.
    var pendingCount: Int { isCondemned ? 0 : pendingLanes.nonzeroBitCount + (channel?.pendingCount ?? 0) }

    private var pendingLanes: UInt64 { rings.load64(RingLayout.pending) }

    /// Checks one word for a few microseconds; true as soon as a lane has a request.
    func awaitLane() -> Bool {
        let word = rings.word(RingLayout.pending)
        for _ in 0..<128 {
            if CSharedMemory_load64(word) != 0 { return true }
            CSharedMemory_pause()
        }
        return false
    }

    /// Takes one request. Called by one thread at a time.
    func claim() -> HostRequest? {
        guard !isCondemned else { return nil }
        if pendingLanes == 0 || prefersChannel.logicalXor(true, ordering: .relaxed).oldValue,
            let channel, let request = channel.claim()
        {
            return HostRequest(
                source: .channel(channel, number: request.number), deadline: request.deadline,
                bytes: request.bytes)
        }
        return claimLane().map { HostRequest(source: .lane($0), deadline: deadline($0)) }
    }

    /// Lanes take turns: a client with more requests than the host can serve always has some in low lanes, since those
    /// are free first.
    private func claimLane() -> Int? {
        let pending = pendingLanes
        guard pending != 0 else { return nil }
        let later = pending & (UInt64.max << turn.load(ordering: .relaxed))
        let lane = (later != 0 ? later : pending).trailingZeroBitCount
        let bit: UInt64 = 1 << UInt64(lane)
        turn.store(UInt64(lane + 1) & 63, ordering: .relaxed)
        _ = rings.clearBits(RingLayout.pending, bit)
        guard busy.bitwiseOr(bit, ordering: .acquiringAndReleasing).oldValue & bit == 0 else {
            // A lane twice: no client of ours does that.
            condemn()
            return nil
        }
        return lane
    }

    /// Copies a claimed request into `scratch`, which holds the largest one. Nil when the length can't be
    /// true.
    func read(_ lane: Int, into scratch: UnsafeMutableRawBufferPointer) -> UnsafeMutableRawBufferPointer? {
        let length = Int(rings.load32(RingLayout.header(lane) + RingLayout.requestLength))
        guard length <= RingLayout.requestBytes(lane) else { return nil }
        let target = UnsafeMutableRawBufferPointer(rebasing: scratch[0..<length])
        rings.take(RingLayout.request(lane), into: target)
        return target
    }

    /// When the client stops waiting, in nanoseconds of `RingClock`. Whatever it says only concerns itself.
    private func deadline(_ lane: Int) -> Int64 {
        RingClock.own(Int64(bitPattern: rings.load64(RingLayout.header(lane) + RingLayout.deadline)))
    }

    /// The processor on which the client waits awake for a claimed request; nil when it sleeps, or does not say.
    func processor(_ lane: Int) -> Int32? {
        let header = RingLayout.header(lane)
        let processor = Int32(truncatingIfNeeded: rings.load32(header + RingLayout.processor)) - 1
        guard processor >= 0, rings.load32(header + RingLayout.replyState) == ReplyState.awaited,
            rings.load32(RingLayout.wantsSignal) == 0
        else {
            return nil
        }
        return processor
    }

    /// Answers a claimed request.
    /// - Parameter mayBatch: Requests are short, so one signal follows the last of those that are waiting.
    func reply(_ lane: Int, status: UInt32, _ bytes: UnsafeRawBufferPointer, mayBatch: Bool = false) {
        let header = RingLayout.header(lane)
        var status = status
        var length = bytes.count
        if length > RingLayout.replyBytes(lane) {
            status = ReplyStatus.tooLarge
            length = 0
        }
        rings.put(UnsafeRawBufferPointer(rebasing: bytes[0..<length]), at: RingLayout.reply(lane))
        rings.store32(header + RingLayout.replyStatus, status)
        rings.store32(header + RingLayout.replyLength, UInt32(length))
        busy.bitwiseAnd(~(1 << UInt64(lane)), ordering: .acquiringAndReleasing)
        let state = header + RingLayout.replyState
        if rings.exchange32(state, ReplyState.done) == ReplyState.sleeping {
            CSharedMemory_futex_wake(rings.word(state))
        } else if !mayBatch || pendingLanes == 0, rings.exchange32(RingLayout.wantsSignal, 0) != 0 {
            var signal: UInt8 = 0
            send(socket, &signal, 1, Int32(MSG_DONTWAIT | MSG_NOSIGNAL))
        }
    }
}
