import ClusterModel
import PKCS11
import RingLink
import TokenHostLink
import TokenOperations

// A fixed number of threads, each with a session of its own, take requests from one bounded queue. A thread
// that doesn't come back from the module can't be stopped; it stays counted, another takes its place, and
// when too many are lost nobody is replaced any more: the supervisor will replace the whole process.

/// The session threads of a token host. The methods may be called from any thread.
final class SessionPool: Sendable {
    /// What a thread is doing.
    private struct Worker {
        var job: EndpointJob?
        var since: HostInstant
        var isStuck = false
    }

    private struct State {
        var queue: [EndpointJob] = []
        var workers: [Int: Worker] = [:]
        var nextWorker = 0
        var mustStop = false
    }

    /// Whether a thread goes on.
    private enum Assignment {
        case job(EndpointJob)
        case leave
    }

    private let shared = Monitor<State>(State())
    private let threads: Int
    private let queueBound: Int
    private let timing: HostTiming
    private let custodian: Custodian
    private let inbox: HostInbox
    private let log: HostLog
    /// Told of every request that a thread has carried out.
    private let dataPath: DataPath
    private let crashes: CheckCrashes

    init(
        threads: Int, queueBound: Int, timing: HostTiming, custodian: Custodian, inbox: HostInbox,
        log: HostLog, dataPath: DataPath, crashes: CheckCrashes
    ) {
        self.crashes = crashes
        self.dataPath = dataPath
        self.threads = threads
        self.queueBound = queueBound
        self.timing = timing
        self.custodian = custodian
        self.inbox = inbox
        self.log = log
    }

    /// Starts the threads. Once.
    func start() throws(SystemCallError) {
        for _ in 0..<threads { try startWorker() }
    }

    /// Queues a request; false when the queue is full or the pool is stopping.
    func submit(_ job: EndpointJob) -> Bool {
        shared.change { state in
            guard state.queue.count < queueBound, !state.mustStop else { return false }
            // Results that are already computed wait for a proof.
            state.queue.insert(
                job,
                at: job.expected == nil ? state.queue.count : state.queue.prefix { $0.expected != nil }.count)
            return true
        }
    }

    /// Finds threads that are past their deadline and puts others in their place, as long as no more than
    /// twice the configured number exist.
    func replaceStuck(now: HostInstant) {
        let missing = shared.change { state in
            for (number, worker) in state.workers {
                guard let job = worker.job, !worker.isStuck else { continue }
                let limit = job.deadline.adding(milliseconds: timing.stuckMilliseconds)
                if now > limit { state.workers[number]?.isStuck = true }
            }
            let able = state.workers.values.count { !$0.isStuck }
            return state.mustStop ? 0 : min(threads - able, 2 * threads - state.workers.count)
        }
        for _ in 0..<max(0, missing) {
            log.line("a thread is stuck in the module; starting a replacement")
            do {
                try startWorker()
            } catch {
                log.line("no thread could be started: \(error)")
            }
        }
    }

    /// How busy the pool is, and the age in milliseconds of the request that has run longest.
    func vitals(now: HostInstant) -> (busy: Int, stuck: Int, queued: Int, longestMilliseconds: Int64) {
        shared.look { state in
            let busy = state.workers.values.filter { $0.job != nil }
            return (
                busy.count, busy.count { $0.isStuck }, state.queue.count,
                busy.map { now.milliseconds(since: $0.since) }.max() ?? 0
            )
        }
    }

    /// Refuses new requests, drops the waiting ones and lets the threads end. Returns what was dropped.
    func stop() -> [EndpointJob] {
        shared.change { state in
            state.mustStop = true
            defer { state.queue = [] }
            return state.queue
        }
    }

    /// Waits until all threads have closed their sessions and ended; false when `end` comes first.
    func waitUntilStopped(_ end: HostInstant) -> Bool {
        shared.wait(until: end) { $0.workers.isEmpty ? true : nil } ?? false
    }

    // MARK: - The threads

    private func startWorker() throws(SystemCallError) {
        let number = shared.change { state in
            defer { state.nextWorker += 1 }
            state.workers[state.nextWorker] = Worker(since: .now)
            return state.nextWorker
        }
        do throws(SystemCallError) {
            try OwnedThread.start { [self] in
                work(number)
                shared.change { $0.workers[number] = nil }
            }
        } catch {
            shared.change { $0.workers[number] = nil }
            throw error
        }
    }

    private func work(_ number: Int) {
        let worker = SessionWorker(custodian: custodian)
        let crashSlot = CrashReporter.Slot()
        while true {
            let assignment: Assignment? = shared.wait { state in
                if state.mustStop { return .leave }
                // A thread that was given up and came back is one too many.
                let able = state.workers.values.count { !$0.isStuck }
                if state.workers[number]?.isStuck == true {
                    if able >= threads { return .leave }
                    state.workers[number]?.isStuck = false
                }
                // A key trial can take minutes, so they run one at a time and leave the other threads to service.
                let isTrying = state.workers.values.contains { !$0.isStuck && $0.job?.isKeyTrial == true }
                guard let next = state.queue.firstIndex(where: { !isTrying || !$0.isKeyTrial }) else {
                    return nil
                }
                let job = state.queue.remove(at: next)
                state.workers[number]?.job = job
                state.workers[number]?.since = .now
                return .job(job)
            }
            guard case .job(let job)? = assignment else { return worker.closeSession() }
            let begin = RingClock.now()
            let result = crashSlot.serve(check: job.check.map { crashes.begin($0, at: begin) }) {
                ModuleCalls.retrying(with: job.overloadRetry) { worker.run(job) }
            }
            let failure: EndpointFailure? = if case .failure(let failure) = result { failure } else { nil }
            dataPath.count(job.request, nanoseconds: RingClock.now() - begin, failure: failure)
            shared.change { $0.workers[number]?.job = nil }
            if let completion = job.completion {
                completion(result)
            } else {
                inbox.post(.finished(number: job.number, result: result))
            }
        }
    }
}

/// One thread's session, and what to do when it has gone stale.
private final class SessionWorker {
    /// How often a request is tried: on the session at hand, on a new one, after a restored login.
    private static let attempts = 3

    private let custodian: Custodian
    private var performer: (any EndpointPerformer)?

    init(custodian: Custodian) { self.custodian = custodian }

    func closeSession() { performer = nil }

    /// Carries a request out; again when the session or the login turns out to be gone.
    func run(_ job: EndpointJob) -> Result<EndpointReply, EndpointFailure> {
        if let latestStart = job.latestStart, latestStart < .now {
            return .failure(EndpointFailure(.busy, detail: "the HSM is overloaded; try again"))
        }
        var failure = EndpointFailure.waitedTooLong
        for _ in 0..<Self.attempts where HostInstant.now < job.deadline {
            let login = custodian.login()
            do throws(EndpointFailure) {
                try custodian.checkToken()
                if !login.stands { try custodian.restoreLogin(newerThan: login.number, until: job.deadline) }
            } catch {
                return .failure(error)
            }
            do throws(EndpointFailure) {
                return .success(try attempt(job))
            } catch {
                failure = error
            }
            // What is wrong with a key or a request says nothing against the session, so the session stays.
            let aftermath = custodian.aftermath(of: failure, login: login.number, until: job.deadline)
            if aftermath != .sound { performer = nil }
            switch aftermath {
            case .stale: break
            // Only what changes nothing is repeated.
            case .interrupted, .broken: if job.request.mayHaveEffect { return .failure(failure) }
            case .sound, .loggedOut: return .failure(failure)
            }
        }
        return .failure(failure)
    }

    private func attempt(_ job: EndpointJob) throws(EndpointFailure) -> EndpointReply {
        let session = try session()
        if let expected = job.expected, let token = session as? TokenOperator,
            let isIntact = try reproduces(expected, job, on: token)
        {
            guard isIntact else { throw EndpointFailure(.keyMismatch, detail: "the replica fails its proof") }
            return .proof(expected.proof)
        }
        try checkLogin(session)
        do throws(EndpointFailure) {
            let reply = try session.perform(job.request)
            // Without a login keys are hidden, not refused: what wasn't found may be there.
            if reply.mayOmit { try checkLogin(session) }
            return reply
        } catch {
            if error.kind == .keyNotFound { try checkLogin(session) }
            throw error
        }
    }

    /// Nil if the job's request has to decide.
    private func reproduces(_ expected: ExpectedProof, _ job: EndpointJob, on token: TokenOperator)
        throws(EndpointFailure) -> Bool?
    {
        if let alternative = job.alternative {
            return try token.reproduces(alternative, with: expected.replica)
        }
        return try token.reproduces(
            expected, derives: job.prefersDerivation, isBusy: custodian.meaning.isLackOfCapacity)
    }

    private func checkLogin(_ session: any EndpointPerformer) throws(EndpointFailure) {
        guard try session.isLoggedIn() else {
            throw EndpointFailure(.notLoggedIn, detail: "the session has lost its login")
        }
    }

    private func session() throws(EndpointFailure) -> any EndpointPerformer {
        if let performer { return performer }
        let opened = try custodian.makePerformer()
        performer = opened
        return opened
    }
}

extension EndpointJob {
    /// Nil for calls that another HSM can serve, and for the token host's own checks, which treat load themselves.
    fileprivate var overloadRetry: OverloadRetry? {
        guard completion == nil, request.needsThisHSM else { return nil }
        return OverloadRetry(withinMilliseconds: deadline.milliseconds(since: .now) * 3 / 4) {
            ModuleFailures.current.isBusy(UInt64($0.rawValue))
        }
    }

    fileprivate var isKeyTrial: Bool {
        switch request {
        case .hsm(.tryKey), .asOwner(_, .hsm(.tryKey)): true
        default: false
        }
    }
}

extension EndpointRequest {
    /// Whether it is a step in the creation of a replica or in a migration, or a trial.
    fileprivate var needsThisHSM: Bool {
        switch self {
        case .generate, .importKey, .exportKey, .verify, .adoptKey, .examine, .packageObject, .combine,
            .importWrapped, .transportKey, .hsm(.adoptObject), .hsm(.describeForeign),
            .hsm(.packageRandomKey), .hsm(.native), .hsm(.checkReplica), .destroy, .restrict,
            .hsm(.repairReplica), .hsm(.qualify), .hsm(.tryKey), .hsm(.sealing):
            true
        case .asOwner(_, let request): request.needsThisHSM
        default: false
        }
    }
}

extension EndpointReply {
    /// True for answers that would be smaller if the token hid something.
    fileprivate var mayOmit: Bool {
        switch self {
        case .hsm, .objects, .destroyed: true
        default: false
        }
    }
}
