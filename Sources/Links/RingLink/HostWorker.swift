internal import CSharedMemory
internal import Glibc
internal import Synchronization

// The threads that serve. Whoever finds a request carries it out itself: to hand it to another thread would
// cost more than most operations. At most one idle thread looks at the rings in a loop, for a short while
// after the last request; the health page says so, and when nobody looks, clients ring a bell on which the
// idle threads sleep:
//
//   parked ──bell──▶ looking ──request──▶ serving ──done──▶ looking (or parked, when another one looks)
//     ▲                 └──nothing for a while──▶ parked
//
// A thread says that it stops looking and then looks once more; a client writes its request and then reads
// whether anyone looks. So a request can't fall in between (Dekker's pattern; all these accesses are
// sequentially consistent).

/// What carries requests out. Made on the worker's thread and used there only.
package protocol RingWorker: AnyObject {
    /// Called before each `serve`. The lane must not be kept beyond that.
    func willServe(in lane: RingLane)
    /// Carries one request out.
    /// - Parameters:
    ///   - request: Private memory; wiped afterwards.
    ///   - reply: Empty; receives the reply. Wiped afterwards.
    func serve(
        _ request: UnsafeRawBufferPointer, from client: UInt64, deadline: Int64, into reply: inout [UInt8])
    /// Whether another thread finishes the last request, because that takes longer than this one should wait.
    /// - Parameter makeAnswer: Called once if so; what was put into `reply` then counts for nothing.
    func finishLater(_ makeAnswer: () -> RingAnswer) -> Bool
    /// What the last request was, to be counted; nil for what is not.
    var lastDeed: RingDeed? { get }
    /// The thread is about to sleep, or to end.
    func rest()
}

/// The lane of a request, for a last reply from a process that crashes while serving it.
package struct RingLane: Sendable {
    fileprivate let connection: HostConnection
    fileprivate let number: Int

    /// Takes no lock and allocates no memory. `serve` must not return afterwards.
    package func reply(_ bytes: UnsafeRawBufferPointer) {
        connection.reply(number, status: ReplyStatus.served, bytes)
    }
}

extension RingWorker {
    /// The lane is not needed.
    package func willServe(in lane: RingLane) {}
    /// Nothing is counted.
    package var lastDeed: RingDeed? { nil }
    /// Everything is done at once.
    package func finishLater(_ makeAnswer: () -> RingAnswer) -> Bool { false }
}

/// Where the reply to one request goes. Without a reply the client hears that the request has expired.
package final class RingAnswer: Sendable {
    private let connection: HostConnection
    private let lane: Int
    private let isGiven = Atomic<Bool>(false)

    init(_ connection: HostConnection, _ lane: Int) {
        self.connection = connection
        self.lane = lane
    }

    deinit { end(ReplyStatus.expired, UnsafeRawBufferPointer(start: nil, count: 0)) }

    /// Gives the reply, from any thread. Only the first one counts.
    package func give(_ reply: [UInt8]) { reply.withUnsafeBytes { end(ReplyStatus.served, $0) } }

    private func end(_ status: UInt32, _ bytes: UnsafeRawBufferPointer) {
        guard !isGiven.exchange(true, ordering: .relaxed) else { return }
        connection.reply(lane, status: status, bytes)
    }
}

/// What a host serves.
package protocol RingService: Sendable {
    /// Whether this process may connect. Called on the host's setup thread.
    func mayConnect(_ peer: RingPeer) -> Bool
    /// How many connections a process may have. Called on the host's setup thread.
    func connectionLimit(of peer: RingPeer) -> Int
    /// A client is there. Called before its first request is served.
    func connected(_ client: UInt64, _ peer: RingPeer, _ notes: RingClientNotes)
    /// A client is gone; requests of it may still be under way. Called on the setup thread, and must not
    /// block.
    func disconnected(_ client: UInt64)
    /// A worker for the calling thread.
    func makeWorker() -> any RingWorker
}

extension RingService {
    /// As many as `RingLimits.connectionsOfProcess` says.
    package func connectionLimit(of peer: RingPeer) -> Int { RingLimits.connectionsOfProcess }
}

/// What a worker is doing, for whoever watches it.
final class WorkerRecord: Sendable {
    /// When the present request was begun, in nanoseconds of `RingClock`; 0 for none.
    let since = Atomic<Int64>(0)
}

/// One thread's loop.
struct HostWorker {
    /// How long an idle thread looks at the rings before it sleeps: the longer time where requests follow each other so
    /// closely, since to be woken may take as long; the shorter one otherwise.
    private static let watchNanoseconds: (least: Int64, most: Int64) = (50_000, 1_000_000)
    /// Calls that take less than this do not need a second thread to wait beside them.
    private static let quickNanoseconds: Int64 = 200_000
    /// Computing that takes less than this is not worth a second processor, which the clients need as well.
    private static let worthHelpNanoseconds: Int64 = 50_000
    /// Requests that wait for one thread that computes, so that another one is worth its trouble.
    private static let longQueue = 5
    /// What is usual grows from here.
    private static let leastNanoseconds: Int64 = 10_000
    /// How often a thread changes its processor at most.
    private static let stepNanoseconds: Int64 = 1_000_000
    private var steppedAsideAt: Int64 = 0
    private var effort = ServingEffort()
    private let shared: HostShared
    private let worker: any RingWorker
    private let record: WorkerRecord
    /// The most requests of one client, or one group, at once while there are others.
    private let share: Int
    private let all: Int
    private let workers: Int
    private let scratch = UnsafeMutableRawBufferPointer.allocate(
        byteCount: RingLimits.messageBytes, alignment: 16)
    private var connections: [HostConnection] = []
    private var groups: [ClientGroup] = []
    private var generation = -1
    private var next = 0
    private var isWatching = false

    init(_ shared: HostShared, _ worker: any RingWorker, _ record: WorkerRecord, workers: Int) {
        self.shared = shared
        self.worker = worker
        self.record = record
        share = max(1, workers - 1)
        self.workers = workers
        all = RingLimits.lanes
    }

    /// Serves until the host stops.
    mutating func run() {
        defer {
            worker.rest()
            scratch.deallocate()
            // Pass the news on: a bell wakes one thread.
            shared.wakeOne()
        }
        while !shared.mustStop.load(ordering: .relaxed) {
            if let claimed = claim() {
                // Whoever is back in no time goes on watching while it serves: to wake another thread for what comes
                // meanwhile takes longer. Should this call take long after all, clients ring (`RingClient.nudge`).
                if !isQuick || !startWatching() { stopWatching() }
                if hasWork, isHelpWelcome, shared.parked.load(ordering: .sequentiallyConsistent) > 0 {
                    shared.wakeOne()
                }
                serve(claimed)
                claimed.load.serving.subtract(1, ordering: .relaxed)
            } else if !startWatching() || !watch() {
                park()
            }
        }
        stopWatching()
    }

    // MARK: - Looking

    /// What is computed takes longer where others compute, too.
    private var isQuick: Bool {
        let limit = Self.quickNanoseconds * (shared.page.isComputing ? 2 : 1)
        return (1..<limit).contains(shared.page.service)
    }

    /// Whether another thread beside this one gets more done. Of short computations that is true only where many wait:
    /// two threads spend much of their time on the module's locks, and applications go to as many hosts as there are
    /// processors.
    private var isHelpWelcome: Bool {
        if !isQuick || !isWatching { return true }
        return shared.page.isComputing && shared.page.service >= Self.worthHelpNanoseconds
            && workers - shared.parked.load(ordering: .relaxed) < Processors.count
            && connections.reduce(0) { $0 + $1.pendingCount } >= Self.longQueue
    }

    private var limit: Int { connections.count > 1 ? share : all }

    private mutating func refresh() {
        let present = shared.generation.load(ordering: .sequentiallyConsistent)
        guard present != generation else { return }
        (connections, groups) = shared.table.withLock { ($0.connections, $0.groups) }
        generation = present
    }

    /// Serves the group that has the fewest workers. Groups with equally many take turns.
    private mutating func claim() -> ClaimedLane? {
        refresh()
        guard groups.count > 1 else { return groups.first?.claim(limit: limit) }
        var (chosen, fewest): (Int?, Int) = (nil, groupShare)
        for step in 0..<groups.count {
            let index = (next + step) % groups.count
            let serving = groups[index].load.serving.load(ordering: .relaxed)
            if serving < fewest, groups[index].hasWork(limit: limit) { (chosen, fewest) = (index, serving) }
        }
        guard let chosen else { return nil }
        next = chosen + 1
        return groups[chosen].claim(limit: limit)
    }

    /// One worker stays free for other groups. Workers that are stuck in a call do not count.
    private var groupShare: Int { share + shared.stuck.load(ordering: .relaxed) }

    private var hasWork: Bool {
        groups.contains {
            $0.hasWork(limit: limit)
                && (groups.count == 1 || $0.load.serving.load(ordering: .relaxed) < groupShare)
        }
    }

    private mutating func startWatching() -> Bool {
        if !isWatching { isWatching = shared.page.memory.swap32(HealthLayout.watching, 0, 1) }
        return isWatching
    }

    private mutating func stopWatching() {
        guard isWatching else { return }
        isWatching = false
        shared.page.memory.store32(HealthLayout.watching, 0)
    }

    /// Looks for a request for a while; true when there is one.
    private mutating func watch() -> Bool {
        let watch = Self.watchNanoseconds
        var turn = ProcessorTurn()
        let end = RingClock.now() + (shared.isBusy.load(ordering: .relaxed) ? watch.most : watch.least)
        while true {
            for _ in 0..<64 {
                if hasWork { return true }
                CSharedMemory_pause()
            }
            refresh()
            guard RingClock.now() < end, !shared.mustStop.load(ordering: .relaxed) else { break }
            // Others want this processor: whoever is woken gets it sooner than whoever keeps giving it away.
            if turn.give() {
                if hasWork { return true }
                break
            }
        }
        stopWatching()
        return false
    }

    /// Sleeps until a bell rings, unless a request has come meanwhile.
    private mutating func park() {
        shared.parked.add(1, ordering: .sequentiallyConsistent)
        defer { shared.parked.subtract(1, ordering: .sequentiallyConsistent) }
        refresh()
        guard !hasWork else { return }
        worker.rest()
        // A parked thread must not keep the memory of clients that are gone.
        (connections, groups) = ([], [])
        generation = -1
        _ = CSharedMemory_epoll_wait(shared.bells, -1)
    }

    // MARK: - Serving

    private mutating func serve(_ claimed: ClaimedLane) {
        let connection = claimed.connection
        let deadline = connection.deadline(claimed.lane)
        guard let request = connection.read(claimed.lane, into: scratch) else { return connection.condemn() }
        defer { if let start = request.baseAddress { explicit_bzero(start, request.count) } }
        let begin = RingClock.now()
        guard begin < deadline else {
            let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
            return connection.reply(claimed.lane, status: ReplyStatus.expired, nothing)
        }
        stepAside(from: claimed, at: begin)
        record.since.store(begin, ordering: .relaxed)
        let pause = begin - shared.servedAt.load(ordering: .relaxed)
        shared.isBusy.store(pause < Self.watchNanoseconds.most, ordering: .relaxed)
        count(1)
        var reply: [UInt8] = []
        effort.begin()
        worker.willServe(in: RingLane(connection: connection, number: claimed.lane))
        worker.serve(
            UnsafeRawBufferPointer(request), from: connection.number, deadline: deadline, into: &reply)
        let end = RingClock.now()
        if let isComputing = effort.end(after: end - begin) { shared.page.note(isComputing: isComputing) }
        record.since.store(0, ordering: .relaxed)
        shared.servedAt.store(end, ordering: .relaxed)
        count(-1)
        if worker.finishLater({ RingAnswer(connection, claimed.lane) }) { return }
        learn(end - begin)
        if let deed = worker.lastDeed { shared.page.count(deed, nanoseconds: end - begin) }
        reply.withUnsafeMutableBytes { bytes in
            connection.reply(
                claimed.lane, status: ReplyStatus.served, UnsafeRawBufferPointer(bytes), mayBatch: isQuick)
            if let start = bytes.baseAddress { explicit_bzero(start, bytes.count) }
        }
    }

    /// A thread that is woken often finds itself on the processor of the one that woke it. The client would then look
    /// for the reply in the very time that this thread needs to make it, with another processor idle beside them.
    private mutating func stepAside(from claimed: ClaimedLane, at now: Int64) {
        guard now - steppedAsideAt >= Self.stepNanoseconds,
            let processor = claimed.connection.processor(claimed.lane),
            processor == CSharedMemory_processor()
        else { return }
        steppedAsideAt = now
        CSharedMemory_leave_processor(processor)
    }

    private func count(_ change: Int) {
        let memory = shared.page.memory
        while true {
            let old = memory.load32(HealthLayout.outstanding)
            let new = UInt32(clamping: Int(old) + change)
            if memory.swap32(HealthLayout.outstanding, old, new) { return }
        }
    }

    /// A lost update of two threads at once only makes the average a little older.
    private func learn(_ nanoseconds: Int64) {
        let memory = shared.page.memory
        let old = Int64(bitPattern: memory.load64(HealthLayout.service))
        // One that was held up by something else says little about the next.
        let new =
            old == 0 ? nanoseconds : old + (min(nanoseconds, 2 * old + Self.leastNanoseconds) - old) / 8
        memory.store64(HealthLayout.service, UInt64(bitPattern: new))
    }
}
