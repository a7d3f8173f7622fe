import Glibc
import OperationWire
import RingLink
import Synchronization
import TransportSecurity

// One link to one node, shared by all threads of an application. There is no thread of its own: whoever waits
// for a reply reads the socket for all others, one at a time, and hands that on when its own reply has come.
// Connecting, TLS and the greeting go on in passing, in steps that never wait.

/// A link to one node. Safe to use from any thread.
final class NodeLink: Sendable {
    private enum Phase {
        case down(since: Int64)
        case connecting(Int32, until: Int64)
        case greeting(SecureStream, until: Int64)
        case up(SecureStream)
    }

    private struct Waiter {
        var word: WaitWord
        var numbers: [UInt64]
    }

    private struct State {
        var phase = Phase.down(since: 0)
        /// The delay before the next attempt to connect.
        var pause: Int64 = 0
        /// The node has announced `ApplicationLinkLimits.extensions`.
        var hasExtensions = false
        /// The node's number, from its welcome.
        var node: UInt64?
        /// Since when the node has owed an answer, once that is suspiciously long. It outlasts abandoned calls.
        var silentSince: Int64?
        var turn = 0
        var dialedAt: Int64 = 0
        var calls: [UInt64: LinkCall] = [:]
        var nextNumber: UInt64 = 1
        var waiters: [Waiter] = []
        /// A thread is in poll(2) on the socket, which must not be closed under it.
        var isWatched = false
        var isDoomed = false
        var heardAt: Int64 = 0
        /// The present calls began after a long silence.
        var wasIdle = false
        var hosts: [String: ApplicationHostStatus] = [:]
        var incoming: [UInt8] = []
        var incomingTotal = 0
        var directory: [UInt8]?
        var lastFailure: LinkFailure?
        var isClosed = false
    }

    let dialer: NodeDialer
    private let secret: [UInt8]
    private let state = Mutex(State())
    private let epoch = Atomic<UInt64>(0)
    private let upFlag = Atomic<Bool>(false)

    init(_ dialer: NodeDialer, secret: [UInt8]) {
        self.dialer = dialer
        self.secret = secret
    }

    /// It was up a moment ago.
    var isUp: Bool { upFlag.load(ordering: .relaxed) }
    /// The epoch of `directory`; 0 while there is none.
    var directoryEpoch: UInt64 { epoch.load(ordering: .acquiring) }
    /// The last directory of this connection.
    var directory: [UInt8]? { state.withLock { $0.directory } }
    /// Why the last attempt failed; nil while the link is up.
    var lastFailure: LinkFailure? { state.withLock { $0.lastFailure } }
    /// It is up and not suspiciously silent.
    var isResponsive: Bool { isUp && state.withLock { $0.silentSince == nil } }
    /// The node understands the protocol extensions.
    var hasExtensions: Bool { state.withLock { $0.hasExtensions } }

    /// An attempt to connect is in progress or due.
    var isConnecting: Bool {
        state.withLock { state in
            switch state.phase {
            case .down: state.pause == 0 && !state.isClosed
            case .connecting, .greeting: true
            case .up: false
            }
        }
    }

    /// The path to a token host over this link; nil if there is none.
    func path(to route: RouteName) -> LinkPath? {
        guard isUp else { return nil }
        return state.withLock { state in
            let isRelayed = route.node != nil && route.node != state.node
            let status = state.hosts[isRelayed ? route.description : route.endpoint]
            guard status != nil || !isRelayed else { return nil }
            return LinkPath(
                link: self, isRelayed: isRelayed,
                isReady: status?.isReady == true && state.silentSince == nil,
                outstanding: Int(status?.outstanding ?? 0))
        }
    }

    // MARK: - Steps

    /// Takes in what has come and goes on connecting, where `connects` says so, without waiting.
    /// - Parameter isUrgent: Shortens the pause between attempts.
    func step(connects: Bool, isUrgent: Bool = false) {
        state.withLock { state in
            let now = RingClock.now()
            do throws(LinkFailure) {
                if case .down(let since) = state.phase {
                    let pause = isUrgent ? min(state.pause, NodeLinkLimits.urgentPause) : state.pause
                    guard connects, now - since >= pause, !state.isClosed else { return }
                    state.dialedAt = now
                    defer { state.turn += 1 }
                    state.phase = .connecting(
                        try dialer.connect(attempt: state.turn), until: now + NodeLinkLimits.setupNanoseconds)
                }
                try advance(&state, now)
            } catch { fail(&state, error, now) }
        }
    }

    private func advance(_ state: inout State, _ now: Int64) throws(LinkFailure) {
        switch state.phase {
        case .down: break
        case .connecting(let socket, let until):
            var entry = pollfd(fd: socket, events: Int16(POLLOUT), revents: 0)
            guard poll(&entry, 1, 0) > 0 else {
                if now >= until { throw .connectTimedOut }
                return
            }
            let problem = SystemCalls.pendingError(of: socket)
            guard problem == 0 else { throw .connectFailed(errno: problem) }
            // The stream owns the socket, whatever comes of this.
            state.phase = .down(since: now)
            let stream = try dialer.stream(on: socket)
            state.phase = .greeting(stream, until: now + NodeLinkLimits.setupNanoseconds)
            if stream.isSecure { try greet(stream, &state, now) } else { try stream.begin() }
        case .greeting(let stream, _):
            // Read first: the delay may be the application's, which has not called for a while.
            pump(stream, &state, now)
            if case .greeting(_, let until) = state.phase, now >= until { throw .handshakeTimedOut }
        case .up(let stream):
            // Reading under a thread that polls the socket would leave it asleep with its reply delivered.
            if !state.isWatched { pump(stream, &state, now) } else if !state.isDoomed { try stream.flush() }
        }
    }

    /// Reads what is there, until there is no more.
    private func pump(_ stream: SecureStream, _ state: inout State, _ now: Int64) {
        do throws(LinkFailure) {
            var wasSecure = stream.isSecure
            while try stream.receive() {
                state.heardAt = now
                state.silentSince = nil
                state.wasIdle = false
                if !wasSecure, stream.isSecure {
                    wasSecure = true
                    try greet(stream, &state, now)
                }
                do throws(WireError) {
                    while let frame = try stream.next() {
                        if case .rejected(let reason) = frame {
                            return fail(&state, .refusedByPeer(reason), now)
                        }
                        try take(frame, &state)
                    }
                } catch { throw .tlsFailed("the node says what is no frame") }
                // Sending has failed, and the socket is closed.
                if case .down = state.phase { return }
            }
            try stream.flush()
            // What had come was read first, so this is silence and not a process that slept.
            try checkSilence(&state, now)
        } catch { fail(&state, error, now) }
    }

    private func checkSilence(_ state: inout State, _ now: Int64) throws(LinkFailure) {
        if let since = state.silentSince {
            if now - since > NodeLinkLimits.lostNanoseconds { throw .connectionLost(errno: ETIMEDOUT) }
        } else if let oldest = state.calls.values.lazy.map({ $0.sentAt }).min(),
            now - max(oldest, state.heardAt) > NodeLinkLimits.suspectNanoseconds
        {
            if state.wasIdle { throw .connectionLost(errno: ETIMEDOUT) }
            state.silentSince = max(oldest, state.heardAt)
            if state.hasExtensions { send(.ping, &state) }
        }
    }

    private func greet(_ stream: SecureStream, _ state: inout State, _ now: Int64) throws(LinkFailure) {
        try dialer.authenticate(stream)
        state.phase = .greeting(stream, until: now + NodeLinkLimits.setupNanoseconds)
        let hello = ApplicationFrame.hello(
            version: ApplicationLinkLimits.version, process: UInt32(bitPattern: getpid()))
        guard let bytes = try? hello.encode() else { throw .helloMalformed }
        try stream.send(bytes)
    }

    /// The first status completes the greeting.
    private func open(_ stream: SecureStream, _ state: inout State) {
        state.phase = .up(stream)
        state.lastFailure = nil
        state.hasExtensions = state.hosts[ApplicationLinkLimits.extensions] != nil
        upFlag.store(true, ordering: .relaxed)
        if state.hasExtensions { send(.identify(secret: secret), &state) }
    }

    private func take(_ frame: ApplicationFrame, _ state: inout State) throws(WireError) {
        switch frame {
        case .welcome(ApplicationLinkLimits.version, let node):
            guard state.node == nil else { throw .wrongFormat }
            state.node = node
        case .reply(let number, let reply): end(number, .reply(reply), &state)
        case .failed(let number, let failure): end(number, .failed(failure), &state)
        case .status(let hosts):
            state.hosts = [:]
            for host in hosts { state.hosts[host.endpoint] = host }
            if case .greeting(let stream, _) = state.phase, state.node != nil { open(stream, &state) }
        case .directory(let total, let offset, let piece):
            try take(directory: piece, offset: Int(offset), total: Int(total), &state)
        default: throw .wrongFormat
        }
    }

    private func take(
        directory piece: [UInt8], offset: Int, total: Int, _ state: inout State
    ) throws(WireError) {
        guard total <= ApplicationLinkLimits.directoryBytes else { throw .tooLarge }
        if offset == 0 {
            state.incoming = []
            state.incomingTotal = total
        }
        guard total == state.incomingTotal, offset == state.incoming.count, offset + piece.count <= total
        else { throw .wrongFormat }
        state.incoming += piece
        guard state.incoming.count == total else { return }
        state.directory = state.incoming
        epoch.store(Directory.epoch(ofEncoded: state.incoming), ordering: .releasing)
        state.incoming = []
    }

    private func end(_ number: UInt64, _ answer: LinkAnswer, _ state: inout State) {
        guard let call = state.calls.removeValue(forKey: number) else { return }
        call.end(answer)
        for waiter in state.waiters where waiter.numbers.contains(number) { waiter.word.wake() }
    }

    /// The link is over: its calls are lost, and it is made anew later.
    private func fail(_ state: inout State, _ failure: LinkFailure, _ now: Int64) {
        upFlag.store(false, ordering: .relaxed)
        state.lastFailure = failure
        scheduleRetry(&state, failure, now)
        switch state.phase {
        case .down: break
        case .connecting(let socket, _): Glibc.close(socket)
        case .greeting(let stream, _), .up(let stream):
            if state.isWatched {
                stream.shutDown()
                state.isDoomed = true
            } else {
                stream.close()
            }
        }
        if !state.isDoomed { settle(&state, now) }
        for (_, call) in state.calls { call.end(.lost) }
        state.calls = [:]
        state.incoming = []
        state.hosts = [:]
        state.silentSince = nil
        state.directory = nil
        state.node = nil
        epoch.store(0, ordering: .releasing)
        for waiter in state.waiters { waiter.word.wake() }
    }

    private func settle(_ state: inout State, _ now: Int64) {
        state.isDoomed = false
        state.phase = .down(since: now)
    }

    /// Attempts that fail in quick succession back off. The end of an old connection is retried at once.
    private func scheduleRetry(_ state: inout State, _ failure: LinkFailure, _ now: Int64) {
        if case .up = state.phase, now - state.dialedAt > NodeLinkLimits.urgentPause {
            state.pause = 0
        } else {
            state.pause = min(max(state.pause * 2, NodeLinkLimits.firstPause), NodeLinkLimits.longestPause)
        }
        if failure == .stopped { state.pause = 0 }
    }

    // MARK: - Calls

    /// Sends the frame that is built for the next call number.
    func begin(_ makeFrame: (UInt64) -> ApplicationFrame) throws(LinkRefusal) -> LinkCall {
        let result = state.withLock { state -> Result<LinkCall, LinkRefusal> in
            guard case .up(let stream) = state.phase, !state.isDoomed else { return .failure(.unreachable) }
            guard state.calls.count < ApplicationLinkLimits.calls,
                stream.unsentBytes <= NodeLinkLimits.unsentBytes
            else { return .failure(.busy) }
            let now = RingClock.now()
            let number = state.nextNumber
            state.nextNumber += 1
            var frame = makeFrame(number)
            guard var bytes = try? frame.encode() else { return .failure(.tooLarge) }
            frame.wipe()
            defer { bytes.wipe() }
            if state.calls.isEmpty { state.wasIdle = now - state.heardAt > NodeLinkLimits.idleNanoseconds }
            do throws(LinkFailure) {
                try stream.send(bytes)
            } catch {
                fail(&state, error, now)
                return .failure(.unreachable)
            }
            let call = LinkCall(number: number, sentAt: now)
            state.calls[number] = call
            return .success(call)
        }
        return try result.get()
    }

    /// The reply is no longer wanted.
    func abandon(_ call: LinkCall) {
        state.withLock { state in
            guard state.calls.removeValue(forKey: call.number) != nil else { return }
            send(.cancel(number: call.number), &state)
        }
    }

    /// Says something that has no answer, if the link is up.
    func tell(_ frame: ApplicationFrame) { state.withLock { send(frame, &$0) } }

    private func send(_ frame: ApplicationFrame, _ state: inout State) {
        guard case .up(let stream) = state.phase, !state.isDoomed,
            stream.unsentBytes <= NodeLinkLimits.unsentBytes, let bytes = try? frame.encode()
        else { return }
        do throws(LinkFailure) { try stream.send(bytes) } catch { fail(&state, error, RingClock.now()) }
    }

    // MARK: - Waiting

    private enum Turn {
        case over(Int?)
        case watch(Int32, forRoom: Bool)
        case sleep
    }

    /// Waits until one of the calls, which are all of this link, is over.
    /// - Returns: Its position; nil when `end` comes first.
    func wait(for calls: [LinkCall], until end: Int64) -> Int? {
        let word = WaitWord()
        let numbers = calls.map { $0.number }
        while true {
            let turn = state.withLock { state -> Turn in
                state.waiters.removeAll { $0.word === word }
                let position = calls.firstIndex { $0.isOver }
                guard position == nil, RingClock.now() < end else {
                    // Somebody else has to read now.
                    if !state.isWatched { state.waiters.first?.word.wake() }
                    return .over(position)
                }
                if !state.isWatched, case .up(let stream) = state.phase, !state.isDoomed {
                    state.isWatched = true
                    return .watch(stream.descriptor, forRoom: stream.unsentBytes > 0)
                }
                word.reset()
                state.waiters.append(Waiter(word: word, numbers: numbers))
                return .sleep
            }
            let slice = min(end, RingClock.now() + NodeLinkLimits.sliceNanoseconds)
            switch turn {
            case .over(let position): return position
            case .sleep: word.sleep(until: slice)
            case .watch(let descriptor, let forRoom):
                var watched = [WatchedDescriptor(descriptor, forRoom: forRoom)]
                FinePoll.wait(&watched, nanoseconds: slice - RingClock.now())
                state.withLock { state in unwatch(&state) }
            }
        }
    }

    private func unwatch(_ state: inout State) {
        let now = RingClock.now()
        state.isWatched = false
        guard case .up(let stream) = state.phase else { return }
        if state.isDoomed {
            stream.close()
            settle(&state, now)
        } else {
            pump(stream, &state, now)
        }
    }

    /// Closes the link, until a step connects it again.
    func rest() { state.withLock { fail(&$0, .stopped, RingClock.now()) } }

    /// Closes the link for good.
    func close() {
        state.withLock { state in
            state.isClosed = true
            if state.hasExtensions { send(.goodbye(isFinal: true), &state) }
            fail(&state, .stopped, RingClock.now())
        }
    }
}
