import Glibc
import OperationWire
import RingLink
import Synchronization
import TransportSecurity

// The protocol state of one link to one node, shared by all threads of an application. The link has no thread of its
// own: connecting, TLS and the greeting advance in steps that never wait. `NodeLink+Transfer` moves the bytes of an
// established link.

/// A link to one node. Safe to use from any thread.
final class NodeLink: Sendable {
    enum Phase {
        case down(since: Int64)
        case connecting(Int32, until: Int64)
        case greeting(SecureStream, until: Int64)
        case up(SecureStream)
    }

    struct Waiter {
        var word: WaitWord
        var calls: [LinkCall]
    }

    struct State {
        var phase = Phase.down(since: 0)
        /// The delay before the next attempt to connect.
        var pause: Int64 = 0
        /// The node has announced `ApplicationLinkLimits.extensions`.
        var hasExtensions = false
        var offersChannels = false
        var channels: [LinkChannel] = []
        /// By endpoint.
        var demands: [String: ChannelDemand] = [:]
        var channelsCheckedAt: Int64 = 0
        /// When a ping was sent, until anything arrives from the node.
        var pingedAt: Int64?
        var callsSincePing = 0
        /// The address that was dialed last.
        var address: SocketAddress?
        /// The node's number, from its welcome.
        var node: UInt64?
        /// Since when the node has owed an answer, once that is suspiciously long. It outlasts abandoned calls.
        var silentSince: Int64?
        var turn = 0
        var dialedAt: Int64 = 0
        /// Oldest first.
        var calls: [LinkCall] = []
        var nextNumber: UInt64 = 1
        var waiters: [Waiter] = []
        var spinning = SpinBudget()
        /// Threads to wake once the lock is released.
        var wakeUps: [WaitWord] = []
        /// The number of threads that were woken and have not run yet.
        var resuming = 0
        /// A thread uses the socket outside the lock, so it must not be closed.
        var isReading = false
        var isWriting = false
        /// The link has failed, and the last of those threads closes it.
        var isDoomed = false
        var heardAt: Int64 = 0
        /// The present calls began after a long silence.
        var wasIdle = false
        var hosts: [(route: RouteName, status: ApplicationHostStatus)] = []
        /// Those of `hosts` whose HSM is saturated.
        var saturated: [RouteName] = []
        var directory: ReceivedDirectory = ReceivedDirectory()
        var lastFailure: LinkFailure?
        var isClosed = false
    }

    let dialer: NodeDialer
    let secret: [UInt8]
    let state = UnfairMutex(State())
    private let epoch = Atomic<UInt64>(0)
    private let noticed: Atomic<UInt64> = Atomic(0)
    private let followableFlag: Atomic<Bool> = Atomic(false)
    private let followedFlag: Atomic<Bool> = Atomic(false)
    /// Frames are queued.
    let hasOutput = Atomic<Bool>(false)
    private let upFlag = Atomic<Bool>(false)
    /// The node's last `NodeCondition`, which is read for every call. The lineage is `.max` if unknown.
    private let reportedLineage = Atomic<UInt64>(.max)
    private let healthyFlag = Atomic<Bool>(true)
    private let enforcedIndex = Atomic<UInt64>(.max)
    let requirement: PolicyRequirement

    init(_ dialer: NodeDialer, secret: [UInt8], requirement: PolicyRequirement) {
        self.requirement = requirement
        self.dialer = dialer
        self.secret = secret
    }

    /// It was up a moment ago.
    var isUp: Bool { upFlag.load(ordering: .relaxed) }
    /// Nil while the link is down, and for a node of an earlier version.
    var lineage: UInt64? {
        let lineage = reportedLineage.load(ordering: .relaxed)
        return lineage == .max ? nil : lineage
    }
    /// See `NodeCondition.Policy.enforced`; `.max` while the link is down, and for a node of an earlier version.
    var policyIndex: UInt64 { enforcedIndex.load(ordering: .relaxed) }
    /// True unless the connected node has reported a problem.
    var isHealthy: Bool { healthyFlag.load(ordering: .relaxed) }
    var node: UInt64? { state.withLock { $0.node } }
    /// The epoch of `directory`; 0 while there is none.
    var directoryEpoch: UInt64 { epoch.load(ordering: .acquiring) }
    /// The last directory of this connection.
    var directory: Directory? {
        // Decoding under the lock would delay the calls of other threads.
        var copy: ReceivedDirectory = state.withLock { $0.directory }
        defer { state.withLock { $0.directory.keep(decodedBy: copy) } }
        return copy.decoded()
    }
    /// The epoch of the last directory that the node has announced without sending it; 0 for none.
    var noticedEpoch: UInt64 { noticed.load(ordering: .relaxed) }
    /// It is up, and its node sends changes to objects only while it is followed.
    var canBeFollowed: Bool { followableFlag.load(ordering: .relaxed) }
    var isFollowed: Bool { followedFlag.load(ordering: .relaxed) }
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
            let node: UInt64? = isRelayed ? route.node : nil
            let status = state.hosts.first { $0.route.node == node && $0.route.endpoint == route.endpoint }?
                .status
            guard status != nil || !isRelayed else { return nil }
            return LinkPath(
                link: self, isRelayed: isRelayed,
                isReady: status?.isReady == true && state.silentSince == nil,
                outstanding: Int(status?.outstanding ?? 0), isHealthy: isRelayed || isHealthy,
                isSaturated: state.saturated.contains { $0.node == node && $0.endpoint == route.endpoint })
        }
    }

    // MARK: - Steps

    /// Takes in what has come and goes on connecting, where `connects` says so, without waiting.
    /// - Parameter isUrgent: Shortens the pause between attempts.
    func step(connects: Bool, isUrgent: Bool = false) {
        defer { flush() }
        guard !isUp else { return readAvailable() }
        update { state in
            let now = RingClock.now()
            do throws(LinkFailure) {
                if case .down(let since) = state.phase {
                    let pause = isUrgent ? min(state.pause, NodeLinkLimits.urgentPause) : state.pause
                    guard connects, now - since >= pause, !state.isClosed, dialer.nodeName?.isPending != true
                    else { return }
                    try dial(&state, now)
                }
                try advance(&state, now)
            } catch { fail(&state, error, now) }
        }
    }

    private func dial(_ state: inout State, _ now: Int64) throws(LinkFailure) {
        state.dialedAt = now
        defer { state.turn += 1 }
        let (socket, address) = try dialer.connect(attempt: state.turn)
        state.address = address
        state.phase = .connecting(socket, until: now + NodeLinkLimits.setupNanoseconds)
    }

    private func advance(_ state: inout State, _ now: Int64) throws(LinkFailure) {
        switch state.phase {
        case .down, .up: break
        case .connecting(let socket, let until):
            var entry = pollfd(fd: socket, events: Int16(POLLOUT), revents: 0)
            guard poll(&entry, 1, 0) > 0 else {
                if now >= until { throw .connectTimedOut }
                // A former address is often silent, and its timeout would use up a caller's deadline.
                guard let address = state.address, dialer.hasMoved(from: address) else { return }
                Glibc.close(socket)
                state.phase = .down(since: now)
                return try dial(&state, now)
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
            var wasSecure = stream.isSecure
            while try stream.receive() {
                if !wasSecure, stream.isSecure {
                    wasSecure = true
                    try greet(stream, &state, now)
                }
                try takeFrames(stream, &state, now)
            }
            try stream.flush()
            if case .greeting(_, let until) = state.phase, now >= until { throw .handshakeTimedOut }
        }
    }

    /// Call after bytes have arrived.
    func takeFrames(_ stream: SecureStream, _ state: inout State, _ now: Int64) throws(LinkFailure) {
        state.heardAt = now
        state.silentSince = nil
        state.pingedAt = nil
        state.wasIdle = false
        var rejection: String?
        do throws(WireError) {
            while rejection == nil, let frame = try stream.next() {
                if case .rejected(let reason) = frame { rejection = reason } else { try take(frame, &state) }
            }
        } catch { throw .tlsFailed("the node sent an invalid frame") }
        if let rejection { throw .rejectedByNode(rejection) }
    }

    func checkSilence(_ state: inout State, _ now: Int64) throws(LinkFailure) {
        if let since = state.silentSince {
            if now - since > NodeLinkLimits.lostNanoseconds { throw .connectionLost(errno: ETIMEDOUT) }
        } else if let oldest = state.pingedAt ?? state.calls.first(where: { $0.isOn(nil) })?.sentAt,
            now - max(oldest, state.heardAt) > NodeLinkLimits.suspectNanoseconds
        {
            if state.wasIdle { throw .connectionLost(errno: ETIMEDOUT) }
            state.silentSince = max(oldest, state.heardAt)
            if state.hasExtensions { queue(.ping, &state) }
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
        state.hasExtensions = state.hosts.contains { $0.status.endpoint == ApplicationLinkLimits.extensions }
        state.offersChannels =
            !dialer.isLocal && state.hosts.contains { $0.status.endpoint == ApplicationLinkLimits.channels }
        upFlag.store(true, ordering: .relaxed)
        if state.hasExtensions { queue(.identify(secret: secret), &state) }
        if !dialer.isLocal,
            state.hosts.contains(where: { $0.status.endpoint == ApplicationLinkLimits.directoryChanges })
        {
            followableFlag.store(queue(.followDirectory(false), &state), ordering: .relaxed)
        }
    }

    func setFollowed(_ isWanted: Bool) {
        state.withLock { state in
            guard canBeFollowed, isFollowed != isWanted, queue(.followDirectory(isWanted), &state) else {
                return
            }
            followedFlag.store(isWanted, ordering: .relaxed)
        }
        flush()
    }

    private func take(_ frame: ApplicationFrame, _ state: inout State) throws(WireError) {
        switch frame {
        case .welcome(ApplicationLinkLimits.version, let node):
            guard state.node == nil else { throw .wrongFormat }
            state.node = node
        case .reply(let number, let reply): end(number, .reply(reply), &state)
        case .failed(let number, let failure): end(number, .failed(failure), &state)
        case .status(let hosts):
            state.hosts = hosts.map { (RouteName(parsing: $0.endpoint), $0) }
            state.saturated = hosts.compactMap { SaturationEntry.route(in: $0.endpoint) }.map {
                RouteName(parsing: $0)
            }
            take(NodeCondition(hosts))
            if case .greeting(let stream, _) = state.phase, state.node != nil { open(stream, &state) }
        case .directory(let total, let offset, let piece):
            try state.directory.take(piece: piece, offset: Int(offset), total: Int(total))
            epoch.store(state.directory.epoch, ordering: .releasing)
            noticed.store(0, ordering: .relaxed)
        case .directoryNotice(let announced): noticed.store(announced, ordering: .relaxed)
        case .channelKey(let endpoint, let key): try dialChannel(to: endpoint, key: key, &state)
        default: throw .wrongFormat
        }
    }

    private func take(_ condition: NodeCondition) {
        reportedLineage.store(condition.lineage ?? .max, ordering: .relaxed)
        healthyFlag.store(condition.isHealthy, ordering: .relaxed)
        enforcedIndex.store(condition.policy?.enforced ?? .max, ordering: .relaxed)
        requirement.update(condition)
    }

    /// A token host can answer only the calls that were sent to it.
    func end(_ number: UInt64, _ answer: LinkAnswer, from channel: LinkChannel? = nil, _ state: inout State) {
        guard let position = state.calls.firstIndex(where: { $0.number == number && $0.isOn(channel) }) else {
            return
        }
        let call = state.calls.remove(at: position)
        call.end(answer)
        if let waiter = state.waiters.firstIndex(where: { $0.calls.contains { $0 === call } }) {
            state.resume(waiter)
        }
    }

    /// The link is over: its calls are lost, and it is made anew later.
    func fail(_ state: inout State, _ failure: LinkFailure, _ now: Int64) {
        guard !state.isDoomed else { return }
        upFlag.store(false, ordering: .relaxed)
        state.lastFailure = failure
        scheduleRetry(&state, failure, now)
        switch state.phase {
        case .down: break
        case .connecting(let socket, _): Glibc.close(socket)
        case .greeting(let stream, _), .up(let stream):
            if state.isReading || state.isWriting {
                stream.shutDown()
                state.isDoomed = true
            } else {
                stream.close()
            }
        }
        if !state.isDoomed { state.phase = .down(since: now) }
        for channel in state.channels { channel.stream.shutDown() }
        state.channels = []
        for call in state.calls { call.end(.lost) }
        state.demands = [:]
        state.pingedAt = nil
        state.calls = []
        state.hosts = []
        state.silentSince = nil
        state.directory = ReceivedDirectory()
        noticed.store(0, ordering: .relaxed)
        followableFlag.store(false, ordering: .relaxed)
        followedFlag.store(false, ordering: .relaxed)
        state.node = nil
        take(NodeCondition())
        epoch.store(0, ordering: .releasing)
        while !state.waiters.isEmpty { state.resume(0) }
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

    /// Queues the frame that is built for the next call number. It is written by `flush`, `wait` or `step`.
    /// - Parameter endpoint: The token host whose channel may carry it.
    func begin(
        directlyTo endpoint: String? = nil, deadline: Int64 = 0, _ makeFrame: (UInt64) -> ApplicationFrame
    ) throws(LinkRefusal) -> LinkCall {
        let result = state.withLock { state -> Result<LinkCall, LinkRefusal> in
            guard let gateway = state.stream else { return .failure(.unreachable) }
            let now = RingClock.now()
            let channel = endpoint.flatMap { self.channel(to: $0, &state, now) }
            let stream = channel?.stream ?? gateway
            guard state.calls.count < ApplicationLinkLimits.calls,
                stream.unsentBytes <= NodeLinkLimits.unsentBytes
            else { return .failure(.busy) }
            let number = state.nextNumber
            state.nextNumber += 1
            var frame = makeFrame(number)
            guard var bytes = try? frame.encode() else { return .failure(.tooLarge) }
            frame.wipe()
            if state.calls.isEmpty { state.wasIdle = now - state.heardAt > NodeLinkLimits.idleNanoseconds }
            stream.queue(moving: &bytes)
            hasOutput.store(true, ordering: .relaxed)
            let call = LinkCall(
                number: number, sentAt: now, on: channel,
                expiry: deadline + ApplicationLinkLimits.graceNanoseconds)
            state.calls.append(call)
            return .success(call)
        }
        return try result.get()
    }

    /// The reply is no longer wanted.
    func abandon(_ call: LinkCall) {
        state.withLock { state in
            guard let position = state.calls.firstIndex(where: { $0 === call }) else { return }
            state.calls.remove(at: position)
            if call.isOn(nil) { queue(.cancel(number: call.number), &state) }
        }
        flush()
    }

    /// Says something that has no answer, if the link is up.
    func tell(_ frame: ApplicationFrame) {
        state.withLock { _ = queue(frame, &$0) }
        flush()
    }

    /// False if the frame is dropped, because the link is down or has more than `backlogBytes` to send.
    @discardableResult func queue(
        _ frame: ApplicationFrame, backlogBytes: Int = NodeLinkLimits.unsentBytes, _ state: inout State
    ) -> Bool {
        guard let stream = state.stream, stream.unsentBytes <= backlogBytes, let bytes = try? frame.encode()
        else { return false }
        stream.queue(bytes)
        hasOutput.store(true, ordering: .relaxed)
        return true
    }

    /// Closes the link, until a step connects it again.
    func rest() { update { fail(&$0, .stopped, RingClock.now()) } }

    /// Closes the link for good.
    func close() {
        update { state in
            state.isClosed = true
            if state.hasExtensions { queue(.goodbye(isFinal: true), &state) }
            fail(&state, .stopped, RingClock.now())
        }
    }
}
