import ApplicationLink
import ClusterModel
import Logging
import OperationWire
import RingLink
import Synchronization
import TransportSecurity

// The thread that moves frames between connections, peers and rings. Token hosts wake it when they reply. A connection
// is served when it has input or a reply, and otherwise only for news and timeouts.

/// Confined to the thread that calls `run`.
final class GatewayLoop {
    private let state: GatewayState
    private let mailbox: GatewayMailbox
    private let descriptors: DescriptorSet
    private let logger: Logger
    private var connections: [Int32: GatewayConnection] = [:]
    /// The connections with work in progress.
    private var active: [GatewayConnection] = []
    private var activeCheckedAt: Int64 = 0
    private var inFlight: [RingCall] = []
    /// The number of served connections, by client name.
    private var counts: [String: Int] = [:]
    private var swept: (at: Int64, directory: UInt64, status: UInt64) = (0, 0, 0)
    private var rejectionLoggedAt: Int64 = 0
    private var usesNotedAt: Int64 = 0
    private var isSynchronizing = false
    private var isStopped = false
    /// Why applications are not served.
    private var outage: (remote: String?, local: String?)
    private var revoked: Set<CertificateID> = []

    private static let idleMilliseconds: Int32 = 100
    /// Bounds the delay when no signal comes, as from an older token host.
    private static let busyMilliseconds = Int32(HostCalls.checkNanoseconds / 1_000_000)
    private static let connectingMilliseconds: Int32 = 1
    private static let sweepNanoseconds: Int64 = 500_000_000
    private static let useNanoseconds: Int64 = 600_000_000_000
    private static let logNanoseconds: Int64 = 1_000_000_000

    init(_ state: GatewayState, _ mailbox: GatewayMailbox, _ descriptors: DescriptorSet, _ logger: Logger) {
        self.state = state
        self.mailbox = mailbox
        self.descriptors = descriptors
        self.logger = logger
    }

    /// Serves until `GatewayEvent.stop`.
    func run() {
        state.advance(at: RingClock.now())
        while !isStopped { turn() }
        for connection in connections.values { connection.end() }
        for peer in state.peers.values { peer.end() }
    }

    private func turn() {
        let ready = wait()
        let now = RingClock.now()
        if ready.contains(mailbox.pipe.descriptor) {
            for event in mailbox.take() { handle(event, at: now) }
        }
        state.advance(at: now)
        mailbox.routes.withLock { [routes = state.routes] in $0 = routes }
        for descriptor in ready {
            if let connection = connections[descriptor] { serve(connection, isReadable: true, at: now) }
        }
        if now - swept.at >= Self.sweepNanoseconds || swept.directory != state.directory.generation
            || swept.status != state.statusGeneration
        {
            sweep(at: now)
        }
        let checksAll = now - activeCheckedAt >= HostCalls.checkNanoseconds
        if checksAll { activeCheckedAt = now }
        for connection in active where checksAll || connection.isDue || connection.calls.isConnecting {
            serve(connection, isReadable: false, at: now)
        }
        active.removeAll { connection in
            connection.isListed = connection.isActive
            return !connection.isListed
        }
        if state.isDraining {
            let steps = connections.values.lazy.compactMap(\.channels.streamStepAt)
            mailbox.streamStepAt.store(steps.reduce(state.streamStepAt, max), ordering: .relaxed)
        }
        // One read serves all requests that arrived before it began.
        if !isSynchronizing, active.count(where: { $0.beginSynchronization() }) > 0 {
            isSynchronizing = true
            state.cluster.synchronize { [mailbox] in mailbox.post(.synchronized($0)) }
        }
    }

    private func sweep(at now: Int64) {
        swept = (now, state.directory.generation, state.statusGeneration)
        for connection in connections.values {
            serve(connection, isReadable: false, at: now)
            connection.channels.renew(state.directory, at: now)
        }
        mailbox.channelKeys.removeExpired(at: now)
        guard now - usesNotedAt >= Self.useNanoseconds else { return }
        usesNotedAt = now
        for connection in connections.values { noteUse(by: connection, isNew: false) }
    }

    private func noteUse(by connection: GatewayConnection, isNew: Bool) {
        guard connection.rejection == nil, let certificate = connection.certificate,
            let end = connection.stream.peerExpiry
        else { return }
        state.cluster.noteUse(of: certificate, expiresAt: end, from: connection.address, isNew: isNew)
    }

    private func wait() -> [Int32] {
        if active.contains(where: { $0.isDue }) { return descriptors.wait(milliseconds: 0, orFor: []) }
        var timeout = active.isEmpty ? Self.idleMilliseconds : Self.busyMilliseconds
        func include(_ calls: HostCalls) {
            calls.collectInFlight(into: &inFlight)
            if calls.isConnecting { timeout = Self.connectingMilliseconds }
        }
        for connection in active where !connection.isFull { include(connection.calls) }
        for peer in state.peers.values where peer.isWaiting || peer.incoming.count > 0 {
            timeout = min(timeout, Self.busyMilliseconds)
            include(peer.incoming)
        }
        defer { inFlight.removeAll(keepingCapacity: true) }
        return descriptors.wait(milliseconds: timeout, orFor: inFlight)
    }

    private func activate(_ connection: GatewayConnection) {
        guard connection.isActive, !connection.isListed else { return }
        connection.isListed = true
        active.append(connection)
    }

    private func handle(_ event: GatewayEvent, at now: Int64) {
        switch event {
        case .accepted(let accepted): admit(accepted, at: now)
        case .attached(let attachment): attach(attachment, at: now)
        case .linkChanged(let node, let isUp):
            state.peers.removeValue(forKey: node.rawValue)?.end()
            if isUp { state.peers[node.rawValue] = PeerRelay(node: node, state: state) }
        case .message(let bytes, let node):
            guard var message = try? RelayMessage(decoding: bytes) else {
                return logger.warning("invalid relay message skipped", metadata: ["peer": "\(node)"])
            }
            state.peers[node.rawValue]?.receive(message, at: now)
            message.frame.wipe()
        case .call(let call, let result):
            let client = GatewayClient(name: "node \(state.settings.node)", secret: [], privilege: .node)
            state.relay(call, for: client, origin: client.name, respond: result.finish)
        case .directoryChanged: state.directory.expire()
        case .condition(let condition): state.condition = condition
        case .unusableEndpoints(let names): state.unusableEndpoints = names
        case .rejectApplications(let reason, let exceptLocal):
            outage = (reason, exceptLocal ? nil : reason)
            swept.at = 0
        case .synchronized(let freshness):
            isSynchronizing = false
            state.directory.expire()
            state.advance(at: now)
            for connection in active { connection.endSynchronization(freshness) }
        case .revoked(let certificates):
            if exchange(&revoked, with: certificates) != certificates { sweep(at: now) }
            mailbox.pendingRevocations.subtract(1, ordering: .sequentiallyConsistent)
        case .drain: state.isDraining = true
        case .stop: isStopped = true
        }
    }

    private func serve(_ connection: GatewayConnection, isReadable: Bool, at now: Int64) {
        do throws(LinkFailure) {
            if !revoked.isEmpty, connection.rejection == nil,
                connection.certificate.map(revoked.contains) == true
            {
                throw .certificateRejected(.revoked)
            }
            if (connection.isLocal ? outage.local : outage.remote) != nil, connection.rejection == nil {
                throw .stopped
            }
            try connection.serve(isReadable: isReadable, at: now)
            let watched = connection.watched
            guard watched == connection.registered || descriptors.watch(watched) else {
                throw .connectionLost(errno: 0)
            }
            connection.registered = watched
            activate(connection)
        } catch {
            let isOrderly = error == .closedByPeer || connection.hasSaidGoodbye || connection.rejection != nil
            logger.log(
                level: isOrderly ? .debug : .notice, "application disconnected: \(error)",
                metadata: ["client": "\(connection.identity.name)", "address": "\(connection.address)"])
            connections[connection.stream.descriptor] = nil
            active.removeAll { $0 === connection }
            descriptors.remove(connection.stream.descriptor)
            if connection.rejection == nil { count(connection.identity.name, -1) }
            connection.end()
        }
    }

    private func count(_ name: String, _ change: Int) {
        let count = counts[name, default: 0] + change
        counts[name] = count == 0 ? nil : count
        mailbox.connectionCount.add(change, ordering: .relaxed)
    }

    private func admit(_ accepted: AcceptedConnection, at now: Int64) {
        let limits = state.settings.limits
        let metadata: Logger.Metadata = ["client": "\(accepted.name)", "address": "\(accepted.address)"]
        let rejection = rejection(of: accepted)
        if let rejection {
            if now - rejectionLoggedAt >= Self.logNanoseconds {
                rejectionLoggedAt = now
                logger.warning("application rejected: \(rejection)", metadata: metadata)
            }
            guard connections.count < limits.connections + limits.handshakes else {
                return accepted.stream.close()
            }
        } else {
            logger.debug("application connected", metadata: metadata)
            count(accepted.name, 1)
        }
        let connection = GatewayConnection(
            accepted, state, keys: mailbox.channelKeys, rejection: rejection, at: now)
        connections[accepted.stream.descriptor] = connection
        noteUse(by: connection, isNew: true)
        activate(connection)
    }

    /// A channel is part of a connection that has been admitted, so the limits on connections do not count it.
    private func attach(_ attachment: ChannelAttachment, at now: Int64) {
        defer { attachment.stream.close() }
        guard outage.remote == nil else { return }
        connections[attachment.grant.connection]?.attach(attachment, at: now)
    }

    private func rejection(of accepted: AcceptedConnection) -> String? {
        let (limits, node) = (state.settings.limits, state.settings.node)
        if let reason = accepted.isLocal ? outage.local : outage.remote { return reason }
        if let certificate = accepted.stream.peerCertificate, revoked.contains(certificate) {
            state.cluster.noteRevoked(certificate, from: "\(accepted.address)")
            return "the certificate (\(certificate)) is revoked"
        }
        if mailbox.connectionCount.load(ordering: .relaxed) >= limits.connections {
            return "node \(node) has reached its limit of \(limits.connections) application connections; "
                + "raise limits.applicationConnections in node.yaml"
        }
        if counts[accepted.name, default: 0] >= limits.connectionsOfClient {
            return
                "node \(node) has reached its limit of \(limits.connectionsOfClient) connections for this client; "
                + "raise limits.connectionsPerClient in node.yaml"
        }
        return nil
    }
}
