internal import CSharedMemory
internal import Glibc
internal import Synchronization

// The application's side. It is a guest in a foreign process: no thread, no Dispatch, no Foundation, plain
// blocking calls with a deadline. A call takes a free lane, writes its request, and looks at the reply's word
// for as long as that is likely to be worth it (and no longer than other threads can spare the processor),
// then sleeps on it (futex(2)).

/// A connection to one host, for any number of threads. It ends when the last reference goes away.
package final class RingClient: Sendable {
    private let rings: SharedMemory
    private let page: HealthPage
    private let socket: Int32
    private let bell: Int32
    private let guardPage: ForkGuard
    private let free = Atomic<UInt64>(.max)
    private let abandoned = Atomic<UInt64>(0)
    private let isGone = Atomic<Bool>(false)
    private let isRegistered = Atomic<Bool>(false)
    /// A request is waiting for `submit`.
    private let needsBell = Atomic<Bool>(false)
    private let isNoted = Atomic<Bool>(false)
    /// When the host was last woken by a nudge, in nanoseconds of `RingClock`.
    private let nudgedAt = Atomic<Int64>(0)
    /// How late naps have ended lately, in nanoseconds.
    private let lateness = Atomic<Int64>(0)
    /// Naps that were not taken.
    private let naps = Atomic<UInt64>(0)

    /// Connects.
    /// - Parameters:
    ///   - path: The host's socket.
    ///   - deadline: When to give up, in nanoseconds of `RingClock`.
    package convenience init(path: String, deadline: Int64) throws(RingError) {
        let end = min(deadline, RingClock.now() &+ RingLimits.setupNanoseconds)
        guard let guardPage = ForkGuard() else { throw .unreachable }
        self.init(try ClientSetup.connect(path, until: end), guardPage)
    }

    /// Takes the answer to a greeting, which is there. The socket is the caller's when this throws.
    convenience init(answeredOn socket: Int32) throws(RingError) {
        guard let guardPage = ForkGuard() else { throw .unreachable }
        self.init(try ClientSetup.finish(socket), guardPage)
    }

    private init(_ setup: ClientSetup, _ guardPage: ForkGuard) {
        rings = setup.rings
        page = setup.health
        socket = setup.socket
        bell = setup.bell
        self.guardPage = guardPage
    }

    deinit {
        close(socket)
        close(bell)
    }

    /// What the host says of itself.
    package var health: RingHealth { page.health }

    /// What the host has carried out since its start.
    package var tally: RingTally { page.tally }

    /// True when the host has gone, or this process is a child of the one that connected: connect anew.
    package var isLost: Bool { isGone.load(ordering: .relaxed) || !guardPage.isParent }

    fileprivate var expectedNanoseconds: Int64 { page.service }

    /// Looks whether the host is still there: one system call.
    package func check() {
        if SetupSocket.isOver(socket) { isGone.store(true, ordering: .relaxed) }
    }

    /// Tells the host how often this client has turned away from it so far; for people to read.
    package func note(failovers: UInt64) {
        guard guardPage.isParent else { return }
        rings.store64(RingLayout.failovers, failovers)
    }

    /// Tells the host for whom this client speaks, where it is not for itself. Cut off beyond 128 bytes.
    package func note(origin: String) {
        isNoted.store(true, ordering: .relaxed)
        guard guardPage.isParent else { return }
        let bytes = Array(origin.utf8.prefix(RingLayout.originBytes))
        bytes.withUnsafeBytes { rings.put($0, at: RingLayout.origin) }
        rings.store32(RingLayout.originLength, UInt32(bytes.count))
    }

    /// Tells the host that this client is the node itself, and no application that comes through it.
    package func noteOwnWork() {
        guard guardPage.isParent else { return }
        rings.store32(RingLayout.ownWork, 1)
    }

    /// True before the first `note(origin:)`.
    package var isUnnoted: Bool { !isNoted.load(ordering: .relaxed) }

    /// Sends a request and waits for its reply.
    package func call(_ request: [UInt8], deadline: Int64) throws(RingError) -> [UInt8] {
        let call = try begin(request, deadline: deadline)
        guard RingCall.wait(for: call, until: deadline) else {
            call.abandon()
            throw .deadlineExceeded
        }
        return try call.take()
    }

    /// Sends a request.
    /// - Parameters:
    ///   - replyBytes: The most bytes of the reply that is expected.
    ///   - deadline: When nobody waits any more, in nanoseconds of `RingClock`: the host doesn't begin later.
    ///   - sendBy: When to give up waiting for a free lane; nil for the deadline.
    ///   - isBatched: The host is not woken before `submit`.
    /// - Throws: `.busy` when all lanes were taken.
    package func begin(
        _ request: [UInt8], replyBytes: Int = RingLimits.smallReplyBytes, deadline: Int64,
        sendBy: Int64? = nil, isBatched: Bool = false
    ) throws(RingError) -> RingCall {
        guard guardPage.isParent else { throw .forked }
        guard !isGone.load(ordering: .relaxed) else { throw .lost }
        guard request.count <= RingLimits.messageBytes, replyBytes <= RingLimits.messageBytes else {
            throw .tooLarge
        }
        let isSmall =
            request.count <= RingLimits.smallRequestBytes && replyBytes <= RingLimits.smallReplyBytes
        let lane = try takeLane(isSmall: isSmall, deadline: sendBy ?? deadline)
        let header = RingLayout.header(lane)
        request.withUnsafeBytes { rings.put($0, at: RingLayout.request(lane)) }
        rings.store32(header + RingLayout.requestLength, UInt32(request.count))
        rings.store32(header + RingLayout.processor, UInt32(clamping: CSharedMemory_processor() + 1))
        rings.store64(header + RingLayout.deadline, UInt64(bitPattern: RingClock.shared(deadline)))
        rings.store32(header + RingLayout.replyState, ReplyState.awaited)
        // The host keeps serving a ring until it is empty, so only the first request needs a signal.
        if rings.setBits(RingLayout.pending, 1 << UInt64(lane)) == 0 {
            if isBatched { needsBell.store(true, ordering: .relaxed) } else if !isWatched { ring() }
        }
        return RingCall(client: self, lane: lane)
    }

    /// Wakes the host once for all batched requests.
    package func submit() {
        if needsBell.exchange(false, ordering: .relaxed), !isWatched { ring() }
    }

    private var isWatched: Bool { rings.load32(RingLayout.watched) != 0 }

    /// False for a host of an earlier release.
    package var acceptsChannels: Bool { rings.load32(RingLayout.channelVersion) == ChannelOffer.version }

    /// Has the host serve requests on a socket as this client's own. The descriptor remains the caller's to close.
    /// - Returns: Nil if the host takes no socket.
    package func openChannel(on descriptor: Int32, parameters: [UInt8], until end: Int64) -> ChannelLease? {
        guard acceptsChannels else { return nil }
        return ChannelLease(passing: descriptor, parameters: parameters, over: socket, rings, until: end)
    }

    /// Asks the host to wake `set` after its next reply. Older hosts ignore this.
    fileprivate func requestSignal(to set: DescriptorSet) {
        if !isRegistered.load(ordering: .relaxed) {
            isRegistered.store(set.watchSignals(on: socket), ordering: .relaxed)
        }
        if rings.load32(RingLayout.wantsSignal) == 0 { rings.store32(RingLayout.wantsSignal, 1) }
    }

    private func ring() {
        var one: UInt64 = 1
        _ = write(bell, &one, 8)
    }

    // MARK: - Lanes

    private func takeLane(isSmall: Bool, deadline: Int64) throws(RingError) -> Int {
        while true {
            if abandoned.load(ordering: .relaxed) != 0 { reclaim() }
            var present = free.load(ordering: .relaxed)
            while true {
                let small = present & ~RingLayout.largeMask
                let candidates = isSmall ? (small != 0 ? small : present) : present & RingLayout.largeMask
                guard candidates != 0 else { break }
                let lane = candidates.trailingZeroBitCount
                let (done, seen) = free.weakCompareExchange(
                    expected: present, desired: present & ~(1 << UInt64(lane)), ordering: .acquiring)
                if done { return lane }
                present = seen
            }
            guard RingClock.now() < deadline else { throw .busy }
            usleep(50)
            if isGone.load(ordering: .relaxed) { throw .lost }
        }
    }

    /// Takes lanes back whose replies have come after all.
    private func reclaim() {
        var lanes = abandoned.load(ordering: .relaxed)
        while lanes != 0 {
            let lane = lanes.trailingZeroBitCount
            let bit: UInt64 = 1 << UInt64(lane)
            lanes &= ~bit
            // Only one thread takes it, and only then looks: between a look and the taking the lane could have been
            // given back, used for another call and abandoned again by others.
            guard isDone(lane), abandoned.bitwiseAnd(~bit, ordering: .acquiring).oldValue & bit != 0 else {
                continue
            }
            if isDone(lane) { giveBack(lane) } else { abandoned.bitwiseOr(bit, ordering: .releasing) }
        }
    }

    private func giveBack(_ lane: Int) { free.bitwiseOr(1 << UInt64(lane), ordering: .releasing) }

    fileprivate func isDone(_ lane: Int) -> Bool {
        let state = rings.load32(RingLayout.header(lane) + RingLayout.replyState)
        return state != ReplyState.awaited && state != ReplyState.sleeping
    }

    fileprivate func abandon(_ lane: Int) {
        guard guardPage.isParent else { return }
        abandoned.bitwiseOr(1 << UInt64(lane), ordering: .releasing)
    }

    fileprivate func take(_ lane: Int) throws(RingError) -> [UInt8] {
        guard guardPage.isParent else { throw .forked }
        guard isDone(lane) else { throw .lost }
        defer { giveBack(lane) }
        let header = RingLayout.header(lane)
        switch rings.load32(header + RingLayout.replyStatus) {
        case ReplyStatus.served: break
        case ReplyStatus.expired: throw .expired
        default: throw .tooLarge
        }
        let length = Int(rings.load32(header + RingLayout.replyLength))
        guard length <= RingLayout.replyBytes(lane) else { throw .tooLarge }
        return [UInt8](unsafeUninitializedCapacity: length) { buffer, count in
            rings.take(
                RingLayout.reply(lane),
                into: UnsafeMutableRawBufferPointer(start: buffer.baseAddress, count: length))
            count = length
        }
    }

    // MARK: - Waiting

    /// How long a thread of the host may take to come to a request before another one is woken for it.
    fileprivate static let firstSliceNanoseconds: Int64 = 1_000_000
    /// So many short operations may be before this one.
    private static let queue: Int64 = 32
    /// How long a sleeping thread goes without a look whether the host still lives.
    private static let sliceNanoseconds: Int64 = 10_000_000
    /// While the host's operations take longer than this, a thread sleeps through the first half, where that pays.
    private static let worthNanoseconds: Int64 = 400_000
    /// While they take longer than this, replies are not looked for in a loop at all: a wake-up is cheap beside them.
    private static let napNanoseconds: Int64 = 2_000_000
    /// How late the kernel may end a nap (its timer slack).
    private static let slackNanoseconds: Int64 = 60_000
    /// How long a thread looks for a reply that is late before it sleeps: as long as waking up may take, for whoever
    /// spends as much on looking as on sleeping loses at most half (Karlin et al. 1994). An idle processor of a virtual
    /// machine may come back a millisecond late.
    private static let spinNanoseconds: Int64 = 1_000_000
    /// Where naps end late, so many calls go by without one.
    private static let napInterval: UInt64 = 256
    /// So many turns are given to others before the thread sleeps.
    private static let mostTurnsGiven = 2
    /// Threads of this process that wait for replies.
    private static let waiting = Atomic<Int>(0)
    private static let spareProcessors = max(1, Processors.count - 1)

    /// Waits for one lane; false when neither a reply nor the host's end came in time.
    fileprivate func wait(_ lane: Int, until end: Int64) -> Bool {
        guard guardPage.isParent else { return true }
        Self.waiting.add(1, ordering: .relaxed)
        defer { Self.waiting.subtract(1, ordering: .relaxed) }
        let word = rings.word(RingLayout.header(lane) + RingLayout.replyState)
        // What the host needs for an operation, and not what this thread has waited lately: a reply that was late
        // because somebody had to be woken would send the next calls to sleep, and those would be late because of that.
        let expected = page.service
        if expected >= Self.worthNanoseconds, expected < Self.napNanoseconds, isWorthNapping(expected) {
            // The reply is some way off: a nap for half of it, and awake at the end.
            nap(lane, word, min(expected / 2 - Self.slackNanoseconds, end - RingClock.now()))
        }
        if expected < Self.napNanoseconds, spin(lane, expected, until: end) { return true }
        // Short operations may have queued: to wake another thread for them, which waits for the same locks, makes all
        // later.
        var slice = Self.firstSliceNanoseconds
        if expected < Self.worthNanoseconds { slice = max(slice, expected * Self.queue) }
        // The replies of this process's other threads may come first.
        let crowd = Int64(Self.waiting.load(ordering: .relaxed)) * Self.firstSliceNanoseconds
        slice = max(slice, min(crowd, Self.sliceNanoseconds))
        while !isDone(lane) {
            let left = end - RingClock.now()
            guard left > 0 else { return false }
            if CSharedMemory_swap32(word, ReplyState.awaited, ReplyState.sleeping) != 0
                || CSharedMemory_load32(word) == ReplyState.sleeping
            {
                CSharedMemory_futex_wait(word, ReplyState.sleeping, min(left, slice))
            }
            if isDone(lane) { return true }
            nudge(lane)
            slice = Self.sliceNanoseconds
            check()
            if isGone.load(ordering: .relaxed) { return true }
        }
        return true
    }

    /// Wakes another thread of the host when nobody has come to this request yet: the one that watches may be held up.
    /// Once for all that wait: where the host is busy, each would wake it for nothing.
    fileprivate func nudge(_ lane: Int) {
        guard rings.load64(RingLayout.pending) & (1 << UInt64(lane)) != 0 else { return }
        let (now, last) = (RingClock.now(), nudgedAt.load(ordering: .relaxed))
        guard now - last >= Self.firstSliceNanoseconds,
            nudgedAt.compareExchange(expected: last, desired: now, ordering: .relaxed).exchanged
        else { return }
        ring()
    }

    private func nap(_ lane: Int, _ word: UnsafeMutableRawPointer, _ nanoseconds: Int64) {
        guard nanoseconds > 0, CSharedMemory_swap32(word, ReplyState.awaited, ReplyState.sleeping) != 0 else {
            return
        }
        let begin = RingClock.now()
        CSharedMemory_futex_wait(word, ReplyState.sleeping, nanoseconds)
        let late = max(RingClock.now() - begin - nanoseconds, 0)
        let old = lateness.load(ordering: .relaxed)
        lateness.store(old + (min(late, 2 * old + Self.slackNanoseconds) - old) / 8, ordering: .relaxed)
        // Awake: the host need not wake us. Where the reply came meanwhile, nothing changes.
        _ = CSharedMemory_swap32(word, ReplyState.sleeping, ReplyState.awaited)
    }

    /// Napping saves processor time and costs what the kernel wakes this thread too late.
    private func isWorthNapping(_ expected: Int64) -> Bool {
        if lateness.load(ordering: .relaxed) <= expected / 16 { return true }
        return naps.add(1, ordering: .relaxed).newValue % Self.napInterval == 0
    }

    /// Looks for the reply until it is there or late.
    private func spin(_ lane: Int, _ expected: Int64, until end: Int64) -> Bool {
        let limit = min(end, RingClock.now() + expected + Self.spinNanoseconds)
        var turn = ProcessorTurn()
        var turnsGiven = 0
        while true {
            // Those who do the work need processors, too: where more threads wait than can be spared, all sleep. To
            // look between others' turns costs more turns than to sleep, also for the shortest operations.
            if Self.waiting.load(ordering: .relaxed) > Self.spareProcessors { return isDone(lane) }
            for _ in 0..<64 {
                if isDone(lane) { return true }
                CSharedMemory_pause()
            }
            // The kernel counts every turn that is given away, and whoever does that too often waits for long when it
            // matters.
            if turn.give() { turnsGiven += 1 }
            guard RingClock.now() < limit, turnsGiven < Self.mostTurnsGiven else { return isDone(lane) }
        }
    }

    /// True when a reply is there or will never come.
    fileprivate func isOver(_ lane: Int) -> Bool {
        !guardPage.isParent || isDone(lane) || isGone.load(ordering: .relaxed)
    }
}

/// A request on its way. Used by one thread at a time.
package final class RingCall: PolledCall {
    private let client: RingClient
    private let lane: Int
    private let isOpen = Atomic<Bool>(true)

    init(client: RingClient, lane: Int) {
        self.client = client
        self.lane = lane
    }

    deinit { abandon() }

    /// Waits until the reply is there or the host is gone; false when `end` comes first (nanoseconds of
    /// `RingClock`).
    package static func wait(for call: RingCall, until end: Int64) -> Bool {
        call.client.wait(call.lane, until: end)
    }

    /// Waits until one of the replies is there or its host is gone.
    /// - Returns: Its position; nil when `end` comes first.
    package static func wait(forAnyOf calls: [RingCall], until end: Int64) -> Int? {
        if calls.count == 1 { return wait(for: calls[0], until: end) ? 0 : nil }
        var looks = 0
        while true {
            if let position = calls.firstIndex(where: { $0.client.isOver($0.lane) }) { return position }
            guard RingClock.now() < end else { return nil }
            // Two at once are rare (a host was slow), so a coarse sleep does.
            usleep(100)
            looks += 1
            if looks % 16 == 0 { for call in calls { call.nudge() } }
            if looks % 64 == 0 { for call in calls { call.client.check() } }
        }
    }

    /// True when the reply is there or will never come; looks without waiting.
    package var isOver: Bool { client.isOver(lane) }

    /// The reply, once a wait has said that the call is over.
    /// - Throws: `RingError`; `.lost` when there is no reply.
    package func take() throws(RingError) -> [UInt8] {
        guard isOpen.exchange(false, ordering: .relaxed) else { throw .lost }
        do throws(RingError) {
            return try client.take(lane)
        } catch {
            if error == .lost { client.abandon(lane) }
            throw error
        }
    }

    /// What a call usually takes at the host, in nanoseconds; 0 when unknown.
    package var expectedNanoseconds: Int64 { client.expectedNanoseconds }

    func requestSignal(to set: DescriptorSet) { client.requestSignal(to: set) }

    /// Looks whether the host is still there.
    package func check() { client.check() }

    /// To be called when the reply is not there after a while: makes sure that somebody has come to the request.
    package func nudge() { client.nudge(lane) }

    /// After how many nanoseconds `nudge` is due.
    package static var patience: Int64 { RingClient.firstSliceNanoseconds }

    /// The reply is no longer wanted.
    package func abandon() {
        if isOpen.exchange(false, ordering: .relaxed) { client.abandon(lane) }
    }
}
