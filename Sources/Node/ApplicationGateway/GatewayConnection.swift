import ApplicationLink
import ClusterModel
import OperationWire
import RingLink
import TransportSecurity

// One connection of an application. It is served only as fast as it reads: while too much output is queued, no more
// requests are taken from it and no more replies are fetched for it.

/// Confined to the gateway's thread.
final class GatewayConnection {
    private enum ReadState {
        case requested
        /// The read that is in progress began after the request.
        case reading
        /// To be answered once this directory has been sent.
        case read(generation: UInt64, DirectoryFreshness)
    }

    let stream: SecureStream
    let address: String
    let certificate: CertificateID?
    let calls: HostCalls
    private(set) var channels: GatewayChannels
    /// Why the connection is not served. It stays open until the client has read that.
    let rejection: String?
    private(set) var identity: GatewayClient
    /// What the descriptor set waits for.
    var registered: WatchedDescriptor?
    /// It is in the loop's list of active connections.
    var isListed = false
    private let state: GatewayState
    /// A local application reads the directory from its file.
    let isLocal: Bool
    private let account: String?
    private var client: HostClient?
    /// Nil before the hello.
    private var origin: String?
    private var relayed: Set<UInt64> = []
    private var relayNodes: Set<UInt64> = []
    private var synchronizations: [UInt64: ReadState] = [:]
    /// How many frames without a reply may still be relayed. Each relayed reply adds one, so that a client
    /// cannot flood the peer link.
    private var notifications = 0
    private var hasRetained = false
    private(set) var hasSaidGoodbye = false
    private let since: Int64
    private var heardAt: Int64
    private var partialSince: Int64?
    private var stuckSince: Int64?
    private var busySince: Int64 = 0
    private var statusSentAt: Int64 = 0
    private var sentStatus: UInt64 = 0
    private var feed: DirectoryFeed = DirectoryFeed()
    /// There is work that no event announces. The first frames may arrive with the handshake.
    private var hasNews = true

    private static let piecesPerTurn = 8

    init(
        _ accepted: AcceptedConnection, _ state: GatewayState, keys: ChannelKeys, rejection: String?,
        at now: Int64
    ) {
        var generator = SystemRandomNumberGenerator()
        identity = GatewayClient(
            name: accepted.name, secret: GatewayClient.secret(using: &generator),
            privilege: accepted.privilege)
        stream = accepted.stream
        address = accepted.address
        certificate = accepted.stream.peerCertificate
        isLocal = accepted.isLocal
        account = accepted.account
        calls = HostCalls(limits: state.settings.limits)
        channels = GatewayChannels(of: accepted.stream.descriptor, keys: keys)
        self.state = state
        self.rejection = rejection
        since = now
        heardAt = now
    }

    var isFull: Bool { stream.unsentBytes > state.settings.limits.unsentBytes }
    private var pendingCount: Int { calls.count + relayed.count + synchronizations.count }

    var watched: WatchedDescriptor {
        WatchedDescriptor(
            stream.descriptor, forData: !isFull, forRoom: stream.unsentBytes > 0 || feed.isTransferring)
    }

    /// It has work in progress that no event on its socket announces.
    var isActive: Bool { pendingCount > 0 || hasNews }

    /// It should be served without waiting.
    var isDue: Bool { hasNews || calls.hasReply && !isFull }

    /// Reads requests and writes what is due.
    /// - Throws: Why the connection has to end.
    func serve(isReadable: Bool, at now: Int64) throws(LinkFailure) {
        defer { calls.submit() }
        // A request that is still arriving gets heartbeats too, because a slow network is not a silent one.
        if pendingCount == 0, partialSince == nil || !isReadable { busySince = now }
        if isFull { try stream.flush() }
        do throws(LinkFailure) {
            if isReadable, !isFull, try stream.receive() { heardAt = now }
        } catch {
            // The last frames can arrive together with the end of the stream.
            try? takeFrames(at: now)
            throw error
        }
        try takeFrames(at: now)
        calls.submit()
        if origin != nil, !isFull {
            calls.advance(state.directory, at: now) { response in
                send(response)
                return !isFull
            }
            // A status that is not written together with a reply would wake the client a second time.
            let last = hasNews ? statusSentAt : max(statusSentAt, busySince)
            let isHeartbeatDue = now - last >= ApplicationLinkLimits.heartbeatNanoseconds
            if sentStatus != state.statusGeneration || isHeartbeatDue { sendStatus(at: now) }
            sendDirectory()
            answerSynchronizations()
        }
        let wasFull = isFull
        try stream.flush()
        hasNews = wasFull && !isFull
        try checkDeadlines(at: now)
    }

    func attach(_ attachment: ChannelAttachment, at now: Int64) {
        guard let ring = client?.ring(attachment.grant.endpoint, state.directory).client else { return }
        channels.attach(attachment, to: ring, at: now)
    }

    func end() {
        channels.revokeAll()
        if let client { state.clients.detach(client, isFinal: hasSaidGoodbye) }
        for node in relayNodes {
            state.peers[node]?.send(RelayMessage(.goodbye(isFinal: hasSaidGoodbye), for: identity))
        }
        relayed = []
        stream.close()
    }

    // MARK: - Requests

    private func takeFrames(at now: Int64) throws(LinkFailure) {
        do throws(WireError) {
            while !isFull, var frame = try stream.next() {
                defer { frame.wipe() }
                partialSince = nil
                try take(frame, at: now)
            }
        } catch { throw .tlsFailed("the client sent an invalid frame (\(error))") }
        partialSince = stream.partialBytes == 0 || isFull ? nil : partialSince ?? now
    }

    private func take(_ frame: ApplicationFrame, at now: Int64) throws(WireError) {
        guard let origin else {
            guard case .hello(ApplicationLinkLimits.version, let process) = frame else { throw .wrongFormat }
            if let rejection { return send(.rejected(reason: rejection)) }
            // Token hosts read the client's identity from this; see `ApplicationPeer.init(origin:)`.
            let name = account.map { "\(identity.name), account \($0)" } ?? identity.name
            self.origin = "\(name), process \(process), \(address)"
            send(.welcome(version: ApplicationLinkLimits.version, node: state.settings.node.rawValue))
            return sendStatus(at: now)
        }
        if case .identify(let secret) = frame {
            guard client == nil else { throw .wrongFormat }
            identity.secret = secret
        }
        let client = self.client ?? state.clients.attach(identity, origin: origin)
        self.client = client
        switch frame {
        case .identify: break
        case .followDirectory(let isFollowed): feed.isFollowed = isFollowed
        case .call:
            guard let call = HostCall(frame, state.settings.limits, at: now), admits(call.number) else {
                return
            }
            begin(call, for: client, origin: origin)
        case .synchronize(let number): if admits(number) { synchronizations[number] = .requested }
        case .cancel(let number):
            calls.cancel(number)
            relayed.remove(number)
            synchronizations[number] = nil
        case .ping: sendStatus(at: now)
        case .retain(let name):
            hasRetained = true
            if !forward(frame, along: RouteName(parsing: name), origin: origin) { client.isRetained = true }
        case .failovers(let name, let count):
            let route = RouteName(parsing: name)
            if !forward(.failovers(endpoint: route.endpoint, count: count), along: route, origin: origin) {
                client.note(failovers: count, from: route.endpoint, state.directory)
            }
        case .goodbye(let isFinal): hasSaidGoodbye = isFinal
        case .requestChannel(let endpoint):
            let isAccepted =
                !isLocal && client.ring(endpoint, state.directory).client?.acceptsChannels == true
            let expiry = now + state.settings.limits.channelKeyNanoseconds
            let key = isAccepted ? channels.issueKey(for: endpoint, until: expiry) : nil
            send(.channelKey(endpoint: endpoint, key: key?.encoded))
        case .queryLostCall(let number, let endpoint):
            send(channels.outcome(ofLostCall: number, to: endpoint))
        case .hello, .welcome, .rejected, .reply, .failed, .status, .directory, .directoryNotice, .channelKey:
            throw .wrongFormat
        }
    }

    private func admits(_ number: UInt64) -> Bool {
        if pendingCount < ApplicationLinkLimits.calls, !calls.contains(number), !relayed.contains(number) {
            return true
        }
        send(.failed(number: number, .busy))
        return false
    }

    private func begin(_ call: HostCall, for client: HostClient, origin: String) {
        state.note(call)
        guard let node = state.otherNode(of: call.route) else {
            if let response = calls.begin(call, for: client, origin: origin, state.directory) {
                send(response)
            }
            return
        }
        if state.peers[node] != nil { relayNodes.insert(node) }
        relayed.insert(call.number)
        state.relay(call, for: identity, origin: origin) { [weak self, number = call.number] response in
            guard let self, relayed.remove(number) != nil else { return }
            if case .reply = response { notifications = min(notifications + 1, ApplicationLinkLimits.calls) }
            send(response)
        }
    }

    /// Passes a notification on if the route leads through another node; false if it does not.
    private func forward(_ frame: ApplicationFrame, along route: RouteName, origin: String) -> Bool {
        guard let node = state.otherNode(of: route) else { return false }
        if let peer = state.peers[node], notifications > 0 {
            notifications -= 1
            relayNodes.insert(node)
            peer.send(RelayMessage(frame, for: identity, origin: origin))
        }
        return true
    }

    // MARK: - Directory

    /// Assigns the waiting requests to a read that is about to begin; false if there are none.
    func beginSynchronization() -> Bool {
        var isWanted = false
        for case (let number, .requested) in synchronizations {
            synchronizations[number] = .reading
            isWanted = true
        }
        return isWanted
    }

    func endSynchronization(_ freshness: DirectoryFreshness) {
        for case (let number, .reading) in synchronizations {
            synchronizations[number] = .read(generation: state.directory.generation, freshness)
            hasNews = true
        }
    }

    private func answerSynchronizations() {
        for case (let number, .read(let generation, let freshness)) in synchronizations
        where isLocal || generation <= feed.sentGeneration {
            synchronizations[number] = nil
            send(.reply(number: number, reply: [freshness.rawValue]))
        }
    }

    private func sendDirectory() {
        guard !isLocal else { return }
        var required: UInt64 = 0
        for case .read(let generation, _) in synchronizations.values { required = max(required, generation) }
        for _ in 0..<Self.piecesPerTurn {
            guard !isFull, let frame = feed.nextFrame(of: &state.directory, required: required) else {
                return
            }
            send(frame)
        }
    }

    // MARK: - Output

    private func sendStatus(at now: Int64) {
        statusSentAt = now
        sentStatus = state.statusGeneration
        send(state.statusFrame)
    }

    private func send(_ frame: ApplicationFrame) {
        // All frames built here are within the limits.
        guard var bytes = try? frame.encode() else { return }
        stream.queue(moving: &bytes)
        hasNews = true
    }

    private func checkDeadlines(at now: Int64) throws(LinkFailure) {
        let limits = state.settings.limits
        if origin == nil, now - since > limits.handshakeNanoseconds { throw .helloTimedOut }
        if let partialSince, now - partialSince > limits.frameNanoseconds { throw .helloTimedOut }
        stuckSince = isFull ? stuckSince ?? now : nil
        if let stuckSince, now - stuckSince > limits.frameNanoseconds { throw .connectionLost(errno: 0) }
        let isIdle = !isActive && !hasRetained && client?.isRetained != true
        if isIdle, now - heardAt > limits.idleNanoseconds { throw .closedByPeer }
    }
}
