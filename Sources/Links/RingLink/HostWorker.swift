internal import CSharedMemory
internal import Glibc
internal import Synchronization

// A thread that serves requests. `HostScheduler` tells it what to do next.

/// What a worker is doing, for whoever watches it.
final class WorkerRecord: Sendable {
    /// When the present request was begun, in nanoseconds of `RingClock`; 0 for none.
    let since = Atomic<Int64>(0)
}

/// One thread's loop.
struct HostWorker {
    /// What is usual grows from here.
    private static let leastNanoseconds: Int64 = 10_000
    /// How often a thread changes its processor at most.
    private static let stepNanoseconds: Int64 = 1_000_000
    private var steppedAsideAt: Int64 = 0
    private var effort = ServingEffort()
    private var spinning = SpinBudget()
    private let scheduler: HostScheduler
    private let worker: any RingWorker
    private let record: WorkerRecord
    private let word = WaitWord()
    private let scratch = UnsafeMutableRawBufferPointer.allocate(
        byteCount: RingLimits.messageBytes, alignment: 16)

    init(_ scheduler: HostScheduler, _ worker: any RingWorker, _ record: WorkerRecord) {
        self.scheduler = scheduler
        self.worker = worker
        self.record = record
    }

    /// Serves until the host stops or has too many workers.
    mutating func run() {
        defer { scratch.deallocate() }
        scheduler.addWorker()
        var step = scheduler.next(for: word, at: RingClock.now())
        while true {
            switch consume step {
            case .serve(var claim):
                let share = serve(&claim.request, of: claim.client.connection)
                step = scheduler.next(
                    for: word, after: claim, releasesShare: share == .released,
                    maySpin: { spinning.allowsSpinning() }, at: RingClock.now())
            case .poll(let blocks): step = scheduler.next(for: word, at: scheduler.poll(blocks: blocks))
            case .spin(let connection):
                spinning.record(hasPaid: scheduler.spin(watching: connection))
                step = scheduler.next(for: word, at: RingClock.now())
            case .park:
                word.wait()
                step = scheduler.next(for: word, at: RingClock.now())
            case .stop: return
            }
        }
    }

    private mutating func serve(_ request: inout HostRequest, of connection: HostConnection)
        -> RingAnswer.Share
    {
        let lane = RingLane(connection: connection, source: request.source)
        guard case .lane(let number) = request.source else {
            let deadline = request.deadline
            return request.bytes.withUnsafeMutableBytes { serve($0, in: lane, deadline: deadline) }
        }
        guard let bytes = connection.read(number, into: scratch) else {
            connection.condemn()
            return .released
        }
        stepAside(from: connection, number)
        return serve(bytes, in: lane, deadline: request.deadline)
    }

    private mutating func serve(_ request: UnsafeMutableRawBufferPointer, in lane: RingLane, deadline: Int64)
        -> RingAnswer.Share
    {
        defer { if let start = request.baseAddress { explicit_bzero(start, request.count) } }
        let begin = RingClock.now()
        guard begin < deadline else {
            lane.expire()
            return .released
        }
        // Includes the reply, which a stopping host waits for.
        record.since.store(begin, ordering: .relaxed)
        defer { record.since.store(0, ordering: .relaxed) }
        count(1)
        var reply: [UInt8] = []
        effort.begin()
        worker.willServe(in: lane)
        worker.serve(
            UnsafeRawBufferPointer(request), from: lane.connection.number, deadline: deadline, into: &reply)
        let elapsed = RingClock.now() - begin
        if let isComputing = effort.end(after: elapsed) { scheduler.page.note(isComputing: isComputing) }
        count(-1)
        var share = RingAnswer.Share.released
        let isDeferred = worker.finishLater { [scheduler] in
            share = $0
            return RingAnswer(lane, share == .kept ? scheduler : nil)
        }
        guard share == .released else { return share }
        learn(elapsed)
        if let deed = worker.lastDeed { scheduler.page.count(deed, nanoseconds: elapsed) }
        if !isDeferred { lane.send(reply, mayBatch: scheduler.isQuick) }
        explicit_bzero(&reply, reply.count)
        worker.didReply()
        return .released
    }

    /// A thread that is woken often finds itself on the processor of the one that woke it. The client would then look
    /// for the reply in the very time that this thread needs to make it, with another processor idle beside them.
    private mutating func stepAside(from connection: HostConnection, _ lane: Int) {
        let now = RingClock.now()
        guard now - steppedAsideAt >= Self.stepNanoseconds,
            let processor = connection.processor(lane),
            processor == CSharedMemory_processor()
        else { return }
        steppedAsideAt = now
        CSharedMemory_leave_processor(processor)
    }

    private func count(_ change: Int) {
        let memory = scheduler.page.memory
        while true {
            let old = memory.load32(HealthLayout.outstanding)
            let new = UInt32(clamping: Int(old) + change)
            if memory.swap32(HealthLayout.outstanding, old, new) { return }
        }
    }

    /// A lost update of two threads at once only makes the average a little older.
    private func learn(_ nanoseconds: Int64) {
        let memory = scheduler.page.memory
        let old = Int64(bitPattern: memory.load64(HealthLayout.service))
        // One that was held up by something else says little about the next.
        let new =
            old == 0 ? nanoseconds : old + (min(nanoseconds, 2 * old + Self.leastNanoseconds) - old) / 8
        memory.store64(HealthLayout.service, UInt64(bitPattern: new))
    }
}
