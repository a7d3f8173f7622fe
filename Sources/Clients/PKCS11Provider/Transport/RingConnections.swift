internal import Failover
internal import Glibc
internal import RingLink
internal import Synchronization

// Connections to the token hosts of this machine, one for each endpoint and process, shared by all its
// threads. A connection is made and made anew in passing (`StandingRing`) by whoever looks how the hosts are.
// Only a caller who has nobody better to ask waits for it.

final class RingConnections: Sendable {
    private let connections = Mutex<[String: RingConnection]>([:])

    /// The connection to a socket, made or not.
    func connection(_ path: String) -> RingConnection {
        connections.withLock { connections in
            if let known = connections[path] { return known }
            let made = RingConnection(path: path)
            connections[path] = made
            return made
        }
    }

    func close() { connections.withLock { $0 = [:] } }
}

/// One connection, for all threads.
final class RingConnection: HostRoute {
    private let ring: UnfairMutex<StandingRing>
    private let failovers = Atomic<UInt64>(0)
    private let seenPolicyIndex = Atomic<UInt64>(.max)

    init(path: String) { ring = UnfairMutex(StandingRing(path: path)) }

    /// That of the host at the last `condition` or `look`; `.max` if it does not say.
    var policyIndex: UInt64 { seenPolicyIndex.load(ordering: .relaxed) }

    /// Whether a request is in shared memory, where nothing but the end of its token host can lose it.
    static func hasDelivered(_ pending: any PendingReply) -> Bool { pending is RingPending }

    /// How the host is, and a step towards a connection where there is none.
    func condition() -> RouteCondition {
        let client = ring.withLockIfAvailable { ring in ring.step() }
        // Another thread is at it: nobody waits for that.
        guard let client else { return RouteCondition(isReady: true, isSaturated: nil) }
        guard let client else { return RouteCondition(isReady: false) }
        // A host that was started again has to be told, too.
        let count = failovers.load(ordering: .relaxed)
        if count != 0 { client.note(failovers: count) }
        let health = client.health
        note(health)
        return RouteCondition(
            isReady: health.state == .serving, outstanding: Int(health.outstanding),
            isComputing: health.isComputing, isSaturated: health.isSaturated)
    }

    /// Remembers how often the application has turned away from this host, and tells it in passing.
    func note(failovers count: UInt64) { failovers.store(count, ordering: .relaxed) }

    /// The client when it is connected to a host that serves; whether to wait for the answer of one otherwise.
    func look() -> (client: RingClient?, isConnecting: Bool) {
        let (client, isConnecting) = ring.withLock { ring in
            let client = ring.step()
            return (client, ring.isConnecting)
        }
        let health = client?.health
        if let health { note(health) }
        return (health?.state == .serving ? client : nil, isConnecting)
    }

    private func note(_ health: RingHealth) {
        let index = health.policyIndex ?? .max
        if index != policyIndex { seenPolicyIndex.store(index, ordering: .relaxed) }
    }

    func client(connectBy end: Int64) throws(HostUnreachable) -> RingClient {
        while true {
            let (client, isConnecting) = look()
            if let client { return client }
            guard isConnecting, RingClock.now() < end else { throw HostUnreachable() }
            usleep(100)
        }
    }
}

/// A request in a lane.
final class RingPending: PendingReply {
    let call: RingCall
    init(_ call: RingCall) { self.call = call }
}
