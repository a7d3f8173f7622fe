import ClusterModel
import Glibc
import PKCS11
import RingLink
import TokenHostLink
import TokenOperations

// The heart of hsmtokend: one thread that owns the socket and a poll(2) loop. It never calls the module, so
// it answers pings and deadlines whatever the module does; all else is done by the custodian and the session
// threads, which leave their results in the inbox.

/// Serves one endpoint on one Unix socket. Confined to the thread that calls `run()`, except where noted.
package final class TokenHostServer {
    /// Exit statuses of hsmtokend beyond 0 and 1 (sysexits.h).
    package enum ExitStatus {
        /// The socket or the lock can't be had.
        package static let cannotServe: Int32 = 75
        /// A fresh process is wanted because the module can't recover in this one.
        package static let restartWanted: Int32 = 76
    }

    private static let backlog: Int32 = 16
    private static let busyTickMilliseconds: Int32 = 100
    private static let idleTickMilliseconds: Int32 = 1_000

    private struct Pending {
        let connection: UInt64
        let id: UInt64
        let deadline: HostInstant
    }

    private let configuration: TokenHostConfiguration
    private let hello: TokenHostHello
    private let timing: HostTiming
    private let log: HostLog
    private let inbox: HostInbox
    private let custodian: Custodian
    private let pool: SessionPool
    private let dataPath: DataPath
    private let desk: ObjectDesk
    private var listener: Int32 = -1
    private var connections: [UInt64: HostConnection] = [:]
    private var pending: [UInt64: Pending] = [:]
    private var nextNumber: UInt64 = 1
    private var state = TokenHostState.starting
    private var isAnnounced = true
    private var drainUntil: HostInstant?
    private var acceptAgainAt = HostInstant.now
    private var status: Int32 = 0

    /// Prepares a server; `backend` is the module to serve.
    /// - Throws: when the configuration can't be digested or no pipe can be made.
    package convenience init(configuration: TokenHostConfiguration, backend: any EndpointBackend) throws {
        try self.init(configuration: configuration, backend: backend, timing: HostTiming())
    }

    init(
        configuration: TokenHostConfiguration, backend: any EndpointBackend, timing: HostTiming
    ) throws {
        self.configuration = configuration
        self.timing = timing
        hello = TokenHostHello(
            process: getpid(), configurationDigest: try configuration.digest(),
            program: SystemFile.fingerprint("/proc/self/exe"))
        log = HostLog(endpoint: configuration.endpoint.rawValue)
        inbox = try HostInbox()
        custodian = Custodian(
            backend: backend, timing: timing, log: log, inbox: inbox, meaning: FailureMeaning(configuration))
        desk = ObjectDesk(inbox: inbox)
        dataPath = DataPath(configuration: configuration, custodian: custodian, log: log, desk: desk)
        pool = SessionPool(
            threads: configuration.sessionThreads, queueBound: configuration.queueBound, timing: timing,
            custodian: custodian, inbox: inbox, log: log, dataPath: dataPath,
            crashes: CheckCrashes(
                path: configuration.checkCrashPath, at: RingClock.now(), log: log.line))
    }

    /// What asks this server to stop; may be called from any thread, also before `run()`.
    package var stopper: @Sendable () -> Void {
        let inbox = inbox
        return { inbox.post(.stop) }
    }

    /// Serves until asked to stop; returns the exit status of the process. The caller should end the process
    /// with `_exit`: a vendor module may still hold threads.
    package func run() -> Int32 {
        let lock: Int32
        do throws(SystemCallError) {
            lock = try openSocket()
            TrialObjects.setOwner(socketPath: configuration.socketPath)
            let keeper = CredentialKeeper(
                source: configuration.pinSource, recordPath: configuration.credentialRecordPath, log: log,
                meaning: custodian.meaning)
            try custodian.start(keeper: keeper)
            try pool.start()
            dataPath.start(submit: pool.submit)
        } catch {
            log.line("cannot serve \(configuration.socketPath): \(error)")
            return ExitStatus.cannotServe
        }
        while !isDrained { turn() }
        finish()
        close(lock)
        return status
    }

    private func openSocket() throws(SystemCallError) -> Int32 {
        let path = configuration.socketPath
        let directory = SystemFile.directory(of: path)
        if mkdir(directory, 0o700) != 0 && errno != EEXIST { throw SystemCallError("mkdir") }
        let lock = try ServingLock.take(configuration.lockPath)
        // We hold the lock, so whatever lies there is a leftover.
        try SystemFile.remove(path, durably: false)
        listener = try UnixSocket.listen(path, backlog: Self.backlog)
        return lock
    }

    // MARK: - The loop

    private func turn() {
        let ordered = connections.values.sorted { $0.number < $1.number }
        var polls = [
            pollfd(fd: inbox.readEnd, events: Int16(POLLIN), revents: 0),
            pollfd(fd: mayAccept ? listener : -1, events: Int16(POLLIN), revents: 0),
        ]
        polls += ordered.map { pollfd(fd: $0.descriptor, events: $0.interest, revents: 0) }
        let isBusy = !pending.isEmpty || drainUntil != nil
        _ = poll(&polls, nfds_t(polls.count), isBusy ? Self.busyTickMilliseconds : Self.idleTickMilliseconds)

        for event in inbox.drain() { handle(event) }
        if polls[1].revents != 0 { acceptAll() }
        for (connection, poll) in zip(ordered, polls.dropFirst(2)) where poll.revents != 0 {
            if poll.revents & Int16(POLLOUT) != 0 { connection.flush() }
            for message in connection.readAvailable() where connection.fault == nil {
                receive(message, connection)
            }
        }
        let now = HostInstant.now
        expire(now)
        pool.replaceStuck(now: now)
        dataPath.followPolicy()
        dataPath.announceAvailability()
        announceState()
        dropFaulty()
    }

    private var mayAccept: Bool {
        connections.count < TokenHostLimits.links && drainUntil == nil && acceptAgainAt <= HostInstant.now
    }

    private func acceptAll() {
        while mayAccept {
            do throws(SystemCallError) {
                guard let descriptor = try UnixSocket.accept(listener) else { return }
                let connection = HostConnection(number: takeNumber(), descriptor: descriptor)
                guard let peer = UnixSocket.peer(of: descriptor), peer.user == geteuid() || peer.user == 0
                else {
                    log.line("rejected a connection from another user's process")
                    continue
                }
                connection.process = peer.process
                connections[connection.number] = connection
                _ = connection.send(.hello(hello))
            } catch {
                // Out of descriptors, say: the listener stays readable, so looking away saves the processor.
                acceptAgainAt = HostInstant.now.adding(milliseconds: Int64(Self.idleTickMilliseconds))
                return log.line("cannot accept: \(error)")
            }
        }
    }

    private func takeNumber() -> UInt64 {
        defer { nextNumber += 1 }
        return nextNumber
    }

    private func dropFaulty() {
        for (number, connection) in connections {
            guard let fault = connection.fault else { continue }
            if fault != HostConnection.farewell { log.line("link \(number): \(fault)") }
            connections[number] = nil
            dataPath.nodes.change { $0[number] = nil }
            // Their work goes on; only nobody is told.
            for (job, entry) in pending where entry.connection == number { pending[job] = nil }
            desk.lost(number)
        }
    }

    // MARK: - Messages

    private func receive(_ message: TokenHostMessage, _ connection: HostConnection) {
        switch message {
        case .hello(let hello) where !connection.isGreeted:
            guard hello.version == TokenHostHello.currentVersion else {
                return connection.give(up: "unsupported protocol version \(hello.version)")
            }
            connection.isGreeted = true
            dataPath.nodes.change { $0[connection.number] = connection.process }
            _ = connection.send(.state(state))
        case .ping(let sequence, let terms) where connection.isGreeted:
            if let terms { dataPath.impose(terms) }
            if configuration.defersLogins == true { custodian.deferLogins() }
            var vitals = vitals()
            vitals.activity = dataPath.takeActivity()
            vitals.usage = dataPath.takeUsage(after: &connection.reportedApplications)
            vitals.calls = dataPath.assessCalls()
            vitals.terms = terms
            _ = connection.send(.pong(sequence: sequence, vitals: vitals))
        case .request(let id, let request, let deadline, let pinned) where connection.isGreeted:
            if let failure = request.rejection(unlessPinned: pinned) {
                log.line("rejected a request: \(failure.detail)")
                return answer(connection, id, .failure(failure))
            }
            accept(request, id: id, deadlineMilliseconds: deadline, connection)
        case .objectsDone(let id, let outcome) where connection.isGreeted:
            desk.settle(id, outcome)
        default:
            connection.give(up: "unexpected message")
        }
    }

    private func accept(
        _ request: EndpointRequest, id: UInt64, deadlineMilliseconds: UInt64, _ connection: HostConnection
    ) {
        guard drainUntil == nil else {
            return answer(connection, id, .failure(Self.stopping))
        }
        // Replication and repair continue, because only a leader with a quorum requests them.
        switch request {
        case .diversify where !dataPath.gate.isOpen, .computeForCard where !dataPath.gate.isOpen:
            let detail = "the node of this token host may be out of date; see 'hsmcluster status'"
            return answer(connection, id, .failure(EndpointFailure(.tokenHostLost, detail: detail)))
        default: break
        }
        let longest = TokenHostLimits.longestDeadline.wholeMilliseconds
        let limit = min(Int64(clamping: deadlineMilliseconds), longest)
        var job = EndpointJob(
            number: takeNumber(), request: request, deadline: HostInstant.now.adding(milliseconds: limit))
        switch request {
        case .diversify, .computeForCard:
            job.latestStart = job.deadline.adding(milliseconds: -LoadShedding.reserve(ofMilliseconds: limit))
        default: break
        }
        let isAccepted =
            switch request {
            case .inspect, .logIn, .forgetRejectedPIN: custodian.submit(job)
            default: pool.submit(job)
            }
        guard isAccepted else {
            let detail = "all sessions of \(configuration.endpoint) are busy and the queue is full; try again"
            return answer(connection, id, .failure(EndpointFailure(.busy, detail: detail)))
        }
        pending[job.number] = Pending(connection: connection.number, id: id, deadline: job.deadline)
    }

    private func answer(
        _ connection: HostConnection, _ id: UInt64, _ result: Result<EndpointReply, EndpointFailure>
    ) {
        if connection.send(.reply(id: id, outcome: EndpointOutcome(result))) { return }
        let detail = "the response is larger than \(TokenHostLimits.replyBytes) bytes: request less data"
        let failure = EndpointFailure(.invalidRequest, detail: detail)
        _ = connection.send(.reply(id: id, outcome: .failure(failure)))
    }

    /// Passes an application's request on to the node that has been linked longest.
    private func ask(_ id: RequestID, _ request: ObjectRequest, for caller: ApplicationCaller) {
        let greeted = connections.values.filter { $0.isGreeted && $0.fault == nil }
        guard let node = greeted.min(by: { $0.number < $1.number }) else {
            log.line("an application requested a token object, but no node is connected: start hsmclusterd")
            return desk.settle(
                id, .refused(returnValue: CKR.DEVICE_ERROR, reason: "the token host's node is not running"))
        }
        desk.sent(id, over: node.number)
        guard node.send(.objects(id, request, user: caller.user, caller: caller)) else {
            return desk.settle(
                id, .refused(returnValue: CKR.DEVICE_ERROR, reason: "the object is too large"))
        }
    }

    private func vitals() -> TokenHostVitals {
        let now = HostInstant.now
        let sessions = pool.vitals(now: now)
        let custody = custodian.busyMilliseconds(now: now)
        let data = dataPath.vitals()
        var longest = max(sessions.longestMilliseconds, custody.working, data.longestMilliseconds)
        // A request that makes progress is not hung, unless it has outlived every deadline.
        if let call = custodian.longestCallMilliseconds,
            longest < TokenHostLimits.longestDeadline.wholeMilliseconds
        {
            longest = min(longest, call)
        }
        var vitals: TokenHostVitals = TokenHostVitals(
            busyThreads: sessions.busy + data.busy, stuckThreads: sessions.stuck,
            queuedRequests: sessions.queued,
            longestCallMilliseconds: UInt64(longest), openingMilliseconds: UInt64(custody.opening),
            residentKibibytes: ProcessMemory.residentKibibytes())
        vitals.oldestFunction = custodian.oldestFunction
        return vitals
    }

    // MARK: - Events

    private func handle(_ event: HostEvent) {
        switch event {
        case .finished(let number, let result):
            guard let entry = pending.removeValue(forKey: number),
                let connection = connections[entry.connection]
            else { return }
            answer(connection, entry.id, result)
        case .state(let news):
            state = news
            isAnnounced = false
            announceState()
            for connection in connections.values where connection.isGreeted {
                _ = connection.send(.state(news))
            }
        case .objects(let id, let request, let caller): ask(id, request, for: caller)
        case .restartWanted(let reason):
            log.line("exiting for a restart: \(reason)")
            beginDraining(status: ExitStatus.restartWanted)
        case .stop:
            beginDraining(status: 0)
        }
    }

    /// Applications keep sending requests while a lost login is being restored, because this may be their only HSM.
    private func announceState() {
        guard !isAnnounced else { return }
        if case .serving(_, pin: .accepted) = state, custodian.awaitsLogin { return }
        isAnnounced = true
        dataPath.announce(state)
    }

    private func expire(_ now: HostInstant) {
        for (number, entry) in pending where entry.deadline <= now {
            pending[number] = nil
            guard let connection = connections[entry.connection] else { continue }
            let detail = "\(configuration.endpoint) did not respond within the deadline"
            answer(connection, entry.id, .failure(EndpointFailure(.deadlineExceeded, detail: detail)))
        }
    }

    // MARK: - The end

    private static let stopping = EndpointFailure(.tokenHostLost, detail: "the token host is stopping")

    private func beginDraining(status: Int32) {
        guard drainUntil == nil else { return }
        self.status = status
        dataPath.stop()
        drainUntil = HostInstant.now.adding(milliseconds: timing.drainMilliseconds)
        for job in pool.stop() where job.completion == nil {
            handle(.finished(number: job.number, result: .failure(Self.stopping)))
        }
    }

    private var isDrained: Bool {
        guard let drainUntil else { return false }
        return pending.isEmpty || HostInstant.now >= drainUntil
    }

    private func finish() {
        custodian.stop()
        let end = HostInstant.now.adding(milliseconds: timing.finalizeMilliseconds)
        if !dataPath.waitUntilStopped(end) || !pool.waitUntilStopped(end) || !custodian.waitUntilStopped(end)
        {
            log.line("the module did not shut down in time; exiting without finalizing it")
        }
        close(listener)
        try? SystemFile.remove(configuration.socketPath, durably: false)
        connections = [:]
    }
}
