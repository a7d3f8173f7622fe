import ClusterModel
import Glibc
import OperationWire
import RingLink
import Synchronization
import TransportSecurity

// An application's links to the nodes. It connects to all of them at once, so that a silent node delays nothing and
// a failover needs no handshake. The router chooses the token host; this type only finds the shortest path to it.
// It never repeats a call, because a token host may be reachable over several links and would execute it twice.

/// What a list of nodes is made of.
package struct NodeLinkConfiguration: Hashable, Sendable {
    package var nodes: [NodeAddress]
    /// Certificate, key and authority of the application.
    package var identity: TransportIdentity

    package init(nodes: [NodeAddress], identity: TransportIdentity) {
        self.nodes = nodes
        self.identity = identity
    }
}

/// A path to a token host.
package struct LinkPath: Sendable {
    let link: NodeLink
    /// The node at the end of the link passes calls on to another node.
    package let isRelayed: Bool
    package internal(set) var isReady: Bool
    package let outstanding: Int
    /// False if the token host's node has reported a problem.
    package internal(set) var isHealthy: Bool
    package let isSaturated: Bool

    /// Lower is better.
    fileprivate var cost: Int { (isReady ? 0 : 2) + (isRelayed ? 1 : 0) }

    fileprivate func name(of route: RouteName) -> String { isRelayed ? route.description : route.endpoint }
}

extension NodeLink {
    func precedes(_ lineage: UInt64) -> Bool { self.lineage.map { $0 < lineage } ?? false }
}

/// A request in flight.
package struct NodeCall: Sendable {
    let link: NodeLink
    let call: LinkCall
}

/// All links of an application. Safe to use from any thread.
package final class NodeLinks: Sendable {
    /// The local node first.
    let links: [NodeLink]
    let missingChange: Mutex<MissingChange?> = Mutex(nil)
    private let steppedAt = Atomic<Int64>(.min)
    private let failovers = Mutex<[RouteName: UInt64]>([:])
    private let reportedAt = Atomic<Int64>(.min)
    private let hasRetained = Atomic<Bool>(false)
    private let isExpedited = Atomic<Bool>(false)
    private let lineageInUse = Atomic<UInt64>(0)

    /// The shortest interval between two steps.
    private static let stepNanoseconds: Int64 = 1_000_000
    private static let reportNanoseconds: Int64 = 500_000_000
    /// How long a start waits for the other nodes after the first one has answered.
    private static let settleNanoseconds: Int64 = 50_000_000
    /// The same if only unhealthy nodes have answered, whose directories may be out of date.
    private static let unhealthySettleNanoseconds: Int64 = 500_000_000
    static let pollMicroseconds: UInt32 = 200
    private static let longestPollNanoseconds: Int64 = 5_000_000

    /// Does not connect.
    /// - Parameter local: The Unix socket of this machine's node.
    package init(_ remote: RemoteNodes?, local: SocketAddress? = nil) {
        let dialers: [NodeDialer] = (local.map { [.local($0)] } ?? []) + (remote?.dialers ?? [])
        let requirements = (local == nil ? [] : [PolicyRequirement()]) + (remote?.requirements ?? [])
        var generator = SystemRandomNumberGenerator()
        let secret = GatewayClient.secret(using: &generator)
        links = dialers.indices.map { NodeLink(dialers[$0], secret: secret, requirement: requirements[$0]) }
    }

    // MARK: - Connections

    /// Continues to connect and reads what has arrived, without waiting. Does nothing if it ran a moment ago.
    package func step() {
        let now = RingClock.now()
        let last = steppedAt.load(ordering: .relaxed)
        guard last == .min || now - last >= Self.stepNanoseconds,
            steppedAt.compareExchange(expected: last, desired: now, ordering: .relaxed).exchanged
        else { return }
        let isUrgent = isExpedited.exchange(false, ordering: .relaxed) || !isReady
        for link in links { link.step(connects: true, isUrgent: isUrgent) }
        reviewFollowedNode(at: now)
        reportFailovers(now)
        resolveDeferredNames()
    }

    /// Without threads, a lookup blocks its caller, so it waits until there is no working link to use instead.
    func resolveDeferredNames() {
        for link in links {
            guard !isReady else { return }
            link.dialer.nodeName?.resolveIfDeferred()
        }
    }

    /// Makes the next step shorten the backoff of links that are down, although another link is up.
    package func expedite() { isExpedited.store(true, ordering: .relaxed) }

    /// Some node that is neither obsolete nor behind with a withdrawal is connected.
    package var isReady: Bool {
        let (lineage, required) = (currentLineage, requiredPolicyIndex)
        return links.contains { $0.isUp && !$0.precedes(lineage) && $0.policyIndex >= required }
    }

    /// Some node may be connected in a moment.
    package var isConnecting: Bool { links.contains { $0.isConnecting } }

    /// Nodes on other machines are configured.
    package var hasRemoteNodes: Bool { links.contains { !$0.dialer.isLocal } }

    /// Waits for a directory, and briefly for the remaining links so that the first calls use the best route.
    package func waitForDirectory() {
        var end = RingClock.now() + NodeLinkLimits.startNanoseconds
        while RingClock.now() < end {
            step()
            if directoryVersion != 0 {
                guard isConnecting else { return }
                let isHealthy = links.contains { $0.directoryEpoch != 0 && $0.isHealthy }
                let settle = isHealthy ? Self.settleNanoseconds : Self.unhealthySettleNanoseconds
                end = min(end, RingClock.now() + settle)
            } else if !links.contains(where: { !$0.dialer.isLocal && ($0.isUp || $0.isConnecting) }) {
                return
            }
            usleep(Self.pollMicroseconds)
        }
    }

    /// Closes the links until the next `step`, unless objects depend on them.
    package func rest() {
        guard !hasRetained.load(ordering: .relaxed) else { return }
        for link in links { link.rest() }
    }

    /// Closes all links permanently.
    package func close() { for link in links { link.close() } }

    /// Why each configured node is unreachable.
    package var troubles: String {
        links.filter { !$0.dialer.isLocal }.map { link in
            let remedy = "check that the node is running and that this is its listen.applications address"
            return switch link.lastFailure {
            case nil where link.precedes(currentLineage):
                "\(link.dialer.name): its state is obsolete: run 'hsmclusterd rejoin' on it"
            case nil where link.policyIndex < requiredPolicyIndex:
                "\(link.dialer.name): it has missed a withdrawal of access: see 'hsmcluster status'"
            case .closedByPeer: "\(link.dialer.name): the connection was closed: \(remedy)"
            case .connectFailed(let number):
                "\(link.dialer.name): cannot connect (\(SystemCalls.text(ofErrno: number))): \(remedy)"
            case let failure: "\(link.dialer.name): \(failure?.description ?? "no response yet")"
            }
        }.sorted().joined(separator: "; ")
    }

    // MARK: - Directory

    /// Changes with the newest directory of any connected node; 0 if there is none.
    package var directoryVersion: UInt64 { newestLink?.directoryEpoch ?? 0 }

    /// That directory.
    package var directory: Directory? { newestLink?.directory }

    /// Keeps nodes of a lower lineage out of use, even while they are the only ones connected.
    package func use(lineage: UInt64?) { lineageInUse.store(lineage ?? 0, ordering: .relaxed) }

    /// Nodes of a lower lineage have obsolete keys and permissions. They serve no calls and confirm no searches.
    var currentLineage: UInt64 { max(lineageInUse.load(ordering: .relaxed), connectedLineage) }

    /// Nodes and token hosts with an older key policy permit what has been withdrawn, and are not used.
    package var requiredPolicyIndex: UInt64 {
        let lineage = currentLineage
        return links.reduce(0) { max($0, $1.requirement.index(in: lineage)) }
    }

    private var connectedLineage: UInt64 { links.reduce(0) { max($0, $1.lineage ?? 0) } }

    private var newestLink: NodeLink? {
        let lineage = connectedLineage
        var (newest, epoch): (NodeLink?, UInt64) = (nil, 0)
        for link in links where link.directoryEpoch > epoch && !link.precedes(lineage) {
            (newest, epoch) = (link, link.directoryEpoch)
        }
        return newest
    }

    // MARK: - Routes

    /// The best path to a token host; nil if no connected node has one.
    package func path(to route: RouteName) -> LinkPath? {
        var best: LinkPath?
        let (lineage, required) = (currentLineage, requiredPolicyIndex)
        for link in links where !link.precedes(lineage) {
            guard let path = link.path(to: route), path.cost < best?.cost ?? .max else { continue }
            if link.policyIndex < required {
                // The local node checks no certificate, so it may still relay if it hears from current nodes.
                guard link.dialer.isLocal, path.isRelayed, link.requirement.index(in: lineage) >= required
                else { continue }
            }
            if path.cost == 0 { return path }
            best = path
        }
        guard best?.isRelayed == true else { return best }
        for direct in links where direct.isUp && direct.node == route.node {
            if direct.policyIndex < required { return nil }
            if !direct.isHealthy { best?.isHealthy = false }
            // The relay notices a frozen node only later.
            if !direct.isResponsive { best?.isReady = false }
        }
        return best
    }

    /// Asks that the application's objects on a token host outlive a lost connection.
    package func retain(_ route: RouteName) {
        guard let path = path(to: route), path.link.hasExtensions else { return }
        hasRetained.store(true, ordering: .relaxed)
        path.link.tell(.retain(endpoint: path.name(of: route)))
    }

    /// Records how often the application has failed over from a route; reported periodically.
    package func note(failovers count: UInt64, from route: RouteName) {
        failovers.withLock { $0[route] = count }
    }

    private func reportFailovers(_ now: Int64) {
        let last = reportedAt.load(ordering: .relaxed)
        guard last == .min || now - last >= Self.reportNanoseconds else { return }
        reportedAt.store(now, ordering: .relaxed)
        let counts: [RouteName: UInt64] = failovers.withLock { counts in
            defer { counts = [:] }
            return counts
        }
        for (route, count) in counts {
            if let path = path(to: route) {
                path.link.tell(.failovers(endpoint: path.name(of: route), count: count))
            }
        }
    }

    // MARK: - Calls

    /// Queues a request to a token host. Requests are written together, when the caller waits, polls or abandons.
    /// - Parameters:
    ///   - replyBytes: The largest expected reply.
    ///   - deadline: In nanoseconds of `RingClock`.
    package func begin(
        _ route: RouteName, _ request: [UInt8], replyBytes: Int, deadline: Int64
    ) throws(LinkRefusal) -> NodeCall {
        guard let path = path(to: route) else { throw .unreachable }
        let milliseconds = UInt32(clamping: max(1, (deadline - RingClock.now()) / 1_000_000))
        // The gateway must see logins, to decide which peers may use them.
        let needsGateway = path.isRelayed || OperationRequest.changesLogin(request)
        let call = try path.link.begin(directlyTo: needsGateway ? nil : route.endpoint, deadline: deadline) {
            number in
            .call(
                number: number, deadlineMilliseconds: milliseconds, replyBytes: UInt32(clamping: replyBytes),
                endpoint: path.name(of: route), request: request)
        }
        return NodeCall(link: path.link, call: call)
    }

    /// Writes the queued requests.
    package func flush() { for link in links { link.flush() } }

    /// Waits until one of the calls is over.
    /// - Returns: Its position; nil if `end` comes first (nanoseconds of `RingClock`).
    package func wait(for calls: [NodeCall], until end: Int64) -> Int? {
        flush()
        if let link = calls.first?.link, calls.allSatisfy({ $0.link === link }) {
            return link.wait(for: calls.map { $0.call }, until: end)
        }
        return poll(beside: calls, until: end) { calls.firstIndex { poll($0) } }
    }

    /// Repeats `look` while these calls are in flight, until it returns something; nil if `end` comes first.
    package func poll<Value>(beside calls: [NodeCall], until end: Int64, _ look: () -> Value?) -> Value? {
        while true {
            if let value = look() { return value }
            guard RingClock.now() < end else { return nil }
            pause(beforePolling: calls, until: end)
        }
    }

    /// A thread can block on only one link, so it has to poll for the other replies of a compared or hedged call. This
    /// waits for the last of the calls, but for at most an eighth of its age. A comparison needs that reply anyway, and
    /// a hedge is the likelier one to arrive.
    private func pause(beforePolling calls: [NodeCall], until end: Int64) {
        guard let last = calls.last else { return _ = usleep(Self.pollMicroseconds) }
        let now: Int64 = RingClock.now()
        let pause: Int64 = min(
            max((now - last.call.begunAt) / 8, Int64(Self.pollMicroseconds) * 1_000),
            Self.longestPollNanoseconds)
        _ = last.link.wait(for: [last.call], until: min(end, now + pause))
    }

    /// Reads what has arrived; true if the call is over.
    package func poll(_ call: NodeCall) -> Bool {
        if !call.call.isOver { call.link.step(connects: false) }
        return call.call.isOver
    }

    /// Whether the call's link is silent, and another one has a ready path to its token host.
    package func isBypassed(_ call: NodeCall, to route: RouteName) -> Bool {
        guard call.link.isUp, !call.link.isResponsive, let path = path(to: route) else { return false }
        return path.isReady && path.link !== call.link
    }

    /// The result of a call that is over.
    package func take(_ call: NodeCall) -> LinkAnswer { call.call.take() }

    /// The reply is no longer wanted.
    package func abandon(_ call: NodeCall) { call.link.abandon(call.call) }
}
