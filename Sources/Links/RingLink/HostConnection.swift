internal import CSharedMemory
internal import Glibc
internal import Synchronization

// One client as the host sees it. The client may write anything into the rings at any time, so the host keeps
// its own account of the lanes: a lane that is being served can't be claimed again, and a length is read once
// and checked.

/// A request that was taken from a client's rings.
struct ClaimedLane {
    let connection: HostConnection
    let lane: Int
    let load: ClientGroup.Load
}

/// What a client says of itself, for people to read. It may say anything.
package final class RingClientNotes: Sendable {
    private let rings: SharedMemory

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
    private let serving = Atomic<Int>(0)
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

    /// True when there is something to claim.
    func hasWork(limit: Int) -> Bool {
        rings.load64(RingLayout.pending) != 0 && serving.load(ordering: .relaxed) < limit && !isCondemned
    }

    /// How many requests wait.
    var pendingCount: Int { rings.load64(RingLayout.pending).nonzeroBitCount }

    /// Takes one request, if there is one and the client has fewer than `limit` under way. Lanes are looked
    /// at in turn: a client with more requests than the host can serve always has some in low lanes, since
    /// those are free first.
    func claim(limit: Int) -> Int? {
        while hasWork(limit: limit) {
            let pending = rings.load64(RingLayout.pending)
            guard pending != 0 else { return nil }
            let later = pending & (UInt64.max << turn.load(ordering: .relaxed))
            let lane = (later != 0 ? later : pending).trailingZeroBitCount
            let bit: UInt64 = 1 << UInt64(lane)
            turn.store(UInt64(lane + 1) & 63, ordering: .relaxed)
            guard rings.clearBits(RingLayout.pending, bit) & bit != 0 else { continue }
            guard busy.bitwiseOr(bit, ordering: .acquiringAndReleasing).oldValue & bit == 0 else {
                // A lane twice: no client of ours does that.
                condemn()
                return nil
            }
            serving.add(1, ordering: .relaxed)
            return lane
        }
        return nil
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
    func deadline(_ lane: Int) -> Int64 {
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
        serving.subtract(1, ordering: .relaxed)
        busy.bitwiseAnd(~(1 << UInt64(lane)), ordering: .acquiringAndReleasing)
        let state = header + RingLayout.replyState
        if rings.exchange32(state, ReplyState.done) == ReplyState.sleeping {
            CSharedMemory_futex_wake(rings.word(state))
        } else if !mayBatch || pendingCount == 0, rings.exchange32(RingLayout.wantsSignal, 0) != 0 {
            var signal: UInt8 = 0
            send(socket, &signal, 1, Int32(MSG_DONTWAIT | MSG_NOSIGNAL))
        }
    }
}

/// All connections, and what the workers share.
final class HostShared: Sendable {
    struct Table {
        var connections: [HostConnection] = []
        var groups: [ClientGroup] = []
        var nextNumber: UInt64 = 1
    }

    let page: HealthPage
    /// An epoll(7) set of all bells.
    let bells: Int32
    /// A bell of the host's own.
    let ownBell: Int32
    let table = Mutex(Table())
    /// Counts changes of the table.
    let generation = Atomic<Int>(0)
    /// Workers that sleep, or are about to.
    let parked = Atomic<Int>(0)
    /// Workers whose request has run for too long.
    let stuck = Atomic<Int>(0)
    let mustStop = Atomic<Bool>(false)
    /// When the last request was served, in nanoseconds of `RingClock`.
    let servedAt = Atomic<Int64>(0)
    /// Whether the last request came soon after the one before.
    let isBusy = Atomic<Bool>(false)

    init(page: HealthPage, bells: Int32, ownBell: Int32) {
        self.page = page
        self.bells = bells
        self.ownBell = ownBell
    }

    deinit {
        close(bells)
        close(ownBell)
    }

    /// Wakes one worker.
    func wakeOne() {
        var one: UInt64 = 1
        _ = write(ownBell, &one, 8)
    }

    func add(_ connection: HostConnection) {
        table.withLock { table in
            table.connections.append(connection)
            table.groups.add(connection, to: 0)
        }
        generation.add(1, ordering: .sequentiallyConsistent)
        _ = CSharedMemory_epoll_add(bells, connection.bell)
        // A request may have been there before the bell was in the set.
        wakeOne()
    }

    func remove(_ connection: HostConnection) {
        connection.condemn()
        _ = CSharedMemory_epoll_remove(bells, connection.bell)
        table.withLock { table in
            table.connections.removeAll { $0 === connection }
            table.groups.remove(connection)
        }
        generation.add(1, ordering: .sequentiallyConsistent)
    }
}
