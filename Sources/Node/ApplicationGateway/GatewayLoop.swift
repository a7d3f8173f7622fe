import ApplicationLink
import ClusterModel
import Logging
import OperationWire
import RingLink
import Synchronization
import TransportSecurity

// The thread that moves frames between connections, peers and rings. Rings have no descriptor to wait for, so they are
// polled while calls are in flight, at intervals that grow with the age of the newest call. Idle connections are
// visited only for news and timeouts.

/// Confined to the thread that calls `run`.
final class GatewayLoop {
    private let state: GatewayState
    private let mailbox: GatewayMailbox
    private let descriptors: DescriptorSet
    private let logger: Logger
    private var connections: [Int32: GatewayConnection] = [:]
    private var active: Set<Int32> = []
    /// The number of served connections, by client name.
    private var counts: [String: Int] = [:]
    private var swept: (at: Int64, directory: UInt64, status: UInt64) = (0, 0, 0)
    private var rejectionLoggedAt: Int64 = 0
    private var isSynchronizing = false
    private var isStopped = false

    private static let pollNanoseconds: ClosedRange<Int64> = 20_000...1_000_000
    private static let waitingTickNanoseconds: Int64 = 20_000_000
    private static let idleTickNanoseconds: Int64 = 100_000_000
    private static let sweepNanoseconds: Int64 = 500_000_000
    private static let logNanoseconds: Int64 = 1_000_000_000

    init(_ state: GatewayState, _ mailbox: GatewayMailbox, _ descriptors: DescriptorSet, _ logger: Logger) {
        self.state = state
        self.mailbox = mailbox
        self.descriptors = descriptors
        self.logger = logger
    }

    /// Serves until `GatewayEvent.stop`.
    func run() {
        FinePoll.wakePunctually()
        state.advance(at: RingClock.now())
        while !isStopped { turn() }
        for connection in connections.values { connection.end() }
        for peer in state.peers.values { peer.end() }
    }

    private func turn() {
        let ready = Set(descriptors.wait(nanoseconds: timeout))
        let now = RingClock.now()
        if ready.contains(mailbox.pipe.descriptor) {
            for event in mailbox.take() { handle(event, at: now) }
        }
        state.advance(at: now)
        mailbox.routes.withLock { [routes = state.routes] in $0 = routes }
        var due = active.union(ready)
        if now - swept.at >= Self.sweepNanoseconds || swept.directory != state.directory.generation
            || swept.status != state.statusGeneration
        {
            swept = (now, state.directory.generation, state.statusGeneration)
            due = Set(connections.keys)
        }
        for descriptor in due { serve(descriptor, isReadable: ready.contains(descriptor), at: now) }
        // One read serves all requests that arrived before it began.
        if !isSynchronizing, active.count(where: { connections[$0]?.beginSynchronization() == true }) > 0 {
            isSynchronizing = true
            state.cluster.synchronize { [mailbox] in mailbox.post(.synchronized(isConfirmed: $0)) }
        }
    }

    private var timeout: Int64 {
        let starts: [Int64] =
            active.compactMap { connections[$0]?.calls.newestStart }
            + state.peers.values.compactMap(\.incoming.newestStart)
        guard let newest = starts.max() else {
            let isWaiting = !active.isEmpty || state.peers.values.contains(where: \.isWaiting)
            return isWaiting ? Self.waitingTickNanoseconds : Self.idleTickNanoseconds
        }
        return min(
            max((RingClock.now() - newest) / 8, Self.pollNanoseconds.lowerBound),
            Self.pollNanoseconds.upperBound)
    }

    private func handle(_ event: GatewayEvent, at now: Int64) {
        switch event {
        case .accepted(let accepted): admit(accepted, at: now)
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
        case .synchronized(let isConfirmed):
            isSynchronizing = false
            state.directory.expire()
            state.advance(at: now)
            for descriptor in active { connections[descriptor]?.endSynchronization(isConfirmed: isConfirmed) }
        case .stop: isStopped = true
        }
    }

    private func serve(_ descriptor: Int32, isReadable: Bool, at now: Int64) {
        guard let connection = connections[descriptor] else { return }
        do throws(LinkFailure) {
            try connection.serve(isReadable: isReadable, at: now)
            let watched = connection.watched
            guard watched == connection.registered || descriptors.watch(watched) else {
                throw .connectionLost(errno: 0)
            }
            connection.registered = watched
            if connection.isActive { active.insert(descriptor) } else { active.remove(descriptor) }
        } catch {
            let isOrderly = error == .closedByPeer || connection.hasSaidGoodbye || connection.rejection != nil
            logger.log(
                level: isOrderly ? .debug : .notice, "application disconnected: \(error)",
                metadata: ["client": "\(connection.identity.name)", "address": "\(connection.address)"])
            connections[descriptor] = nil
            active.remove(descriptor)
            descriptors.remove(descriptor)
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
        connections[accepted.stream.descriptor] = GatewayConnection(
            accepted, state, rejection: rejection, at: now)
        // Its first frames may have arrived with the handshake.
        active.insert(accepted.stream.descriptor)
    }

    private func rejection(of accepted: AcceptedConnection) -> String? {
        let (limits, node) = (state.settings.limits, state.settings.node)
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
