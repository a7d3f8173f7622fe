internal import ApplicationLink
internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import Glibc
internal import OperationWire
internal import RingLink
internal import Synchronization

// Carries each request to the token host that the router has chosen: through shared memory if it is on this machine,
// otherwise over a link to its node or to a node that relays. An application on a node's machine opens links only
// while it needs them. The newest of all directories is used (`NewestDirectory`).

/// The token hosts of all nodes.
final class ClusterNetwork: HostTransport, DirectorySource {
    private final class Route: HostRoute {
        /// Depends on this machine's directory, which may appear later than the route.
        struct Location {
            var ring: RingConnection?
            var ownSite = ""
        }

        let name: RouteName
        let site: String
        let location = UnfairMutex(Location())

        init(_ route: RouteTable.Route) {
            name = route.name
            site = route.site
        }

        var ring: RingConnection? { location.withLock { $0.ring } }
    }

    /// A request on its way through a node.
    private final class Pending: PendingReply {
        let call: NodeCall
        init(_ call: NodeCall) { self.call = call }
    }

    private struct Known {
        /// This machine's directory, by its epoch.
        var local: (epoch: UInt64?, directory: Directory?) = (nil, nil)
        /// The newest directory of any linked node, by its version.
        var remote: (version: UInt64, directory: Directory?) = (0, nil)
        var newest: NewestDirectory
        var routes: [RouteName: Route] = [:]

        /// This machine's directory, unless its node has obsolete state: its token hosts must not be used then.
        var own: Directory? {
            guard let lineage = local.directory?.lineage else { return local.directory }
            return lineage < newest.directory?.lineage ?? 0 ? nil : local.directory
        }
    }

    private let local: LocalNetwork
    private let links: NodeLinks
    private let site: String?
    private let known: Mutex<Known>
    private let hasLocal = Atomic<Bool>(false)
    /// The epoch and the version that were looked at last.
    private let seenEpoch = Atomic<UInt64>(0)
    private let seenVersion = Atomic<UInt64>(0)
    /// The version of the directory to work with.
    private let newest = Atomic<UInt64>(0)
    /// When a node was last needed.
    private let neededAt = Atomic<Int64>(.min)
    private let hasComplained = Atomic<Bool>(false)

    /// How long links stay up that nobody needs.
    private static let restNanoseconds: Int64 = 60_000_000_000
    private static let napMicroseconds: UInt32 = 200

    /// - Parameters:
    ///   - site: The application's site; nil for that of this machine's node.
    ///   - inherited: The directory of the parent process, for as long as there is no other.
    init(local: LocalNetwork, links: NodeLinks, site: String?, inherited: Directory?) {
        self.local = local
        self.links = links
        self.site = site
        known = Mutex(Known(newest: NewestDirectory(inherited)))
        links.use(lineage: inherited?.lineage)
    }

    var localNode: UInt64? { known.withLock { $0.own?.topology?.publisher } }

    func route(_ route: RouteTable.Route, to endpoint: Directory.Endpoint) -> any HostRoute {
        known.withLock { known -> Route in
            if let present = known.routes[route.name], present.site == route.site { return present }
            let made = Route(route)
            locate(made, known.own)
            known.routes[route.name] = made
            return made
        }
    }

    private func locate(_ route: Route, _ own: Directory?) {
        let isHere = route.name.node == nil || route.name.node == own?.topology?.publisher
        let endpoint = own?.endpoints.first {
            isHere && $0.name == route.name.endpoint && !$0.socketPath.isEmpty
        }
        let location = Route.Location(
            ring: endpoint.map { local.ring(to: $0) }, ownSite: site ?? own?.topology?.site ?? "")
        route.location.withLock { $0 = location }
    }

    func condition(of route: any HostRoute) -> RouteCondition {
        guard let route = (route as AnyObject) as? Route else { return RouteCondition(isReady: false) }
        let location = route.location.withLock { $0 }
        if let ring = location.ring {
            let condition = ring.condition()
            if condition.isReady, isCurrent(ring) { return condition }
            if isUsable(ring) { return condition }
            need()
        }
        let path = links.path(to: route.name)
        return RouteCondition(
            isReady: path?.isReady ?? false, outstanding: path?.outstanding ?? 0,
            distance: path?.isHealthy == false
                ? .lastResort
                : .init(isRelayed: path?.isRelayed ?? true, from: location.ownSite, to: route.site),
            isSaturated: path?.isSaturated ?? false)
    }

    func retain(_ route: any HostRoute) {
        guard let route = (route as AnyObject) as? Route, route.ring?.look().client == nil else { return }
        links.retain(route.name)
    }

    /// False if another node has reported a withdrawal of access that this token host lacks.
    private func isCurrent(_ ring: RingConnection) -> Bool { ring.policyIndex >= links.requiredPolicyIndex }

    private func isUsable(_ ring: RingConnection) -> Bool {
        let (client, isConnecting) = ring.look()
        return (client != nil || isConnecting) && isCurrent(ring)
    }

    private func need() {
        neededAt.store(RingClock.now(), ordering: .relaxed)
        links.step()
    }

    // MARK: - Calls

    func begin(
        _ request: [UInt8], over route: any HostRoute, replyBytes: Int, connectBy: Instant,
        deadline: Instant
    ) throws(HostUnreachable) -> any PendingReply {
        guard let route = (route as AnyObject) as? Route else { throw HostUnreachable() }
        if let ring = route.ring {
            // A ring that is being set up is waited for. Over a link the application would be another client of the
            // same token host, and would lose its objects as soon as it changed to the ring.
            if isUsable(ring) {
                return try local.begin(
                    request, over: ring, replyBytes: replyBytes, connectBy: connectBy, deadline: deadline)
            }
        }
        while true {
            need()
            do throws(LinkRefusal) {
                if links.isReady { hasComplained.store(false, ordering: .relaxed) }
                return Pending(
                    try links.begin(
                        route.name, request, replyBytes: min(replyBytes, RingLimits.messageBytes),
                        deadline: deadline.nanoseconds))
            } catch {
                guard error == .unreachable else { throw HostUnreachable(isBusy: error == .busy) }
            }
            guard !links.isReady, links.isConnecting, RingClock.now() < connectBy.nanoseconds else {
                if !links.isReady, !links.isConnecting, !hasLocal.load(ordering: .relaxed) { complain() }
                throw HostUnreachable()
            }
            usleep(Self.napMicroseconds)
        }
    }

    func wait(for pending: [any PendingReply], nanoseconds: Int64) -> (position: Int, answer: HostAnswer)? {
        links.flush()
        let calls = pending.compactMap { (($0 as AnyObject) as? Pending)?.call }
        if calls.isEmpty { return local.wait(for: pending, nanoseconds: nanoseconds) }
        let end = RingClock.now() + nanoseconds
        if calls.count == pending.count {
            return links.wait(for: calls, until: end).map { ($0, answer(calls[$0])) }
        }
        return links.poll(beside: calls, until: end) { () -> (position: Int, answer: HostAnswer)? in
            for (position, one) in pending.enumerated() {
                if let answer = poll(one) { return (position, answer) }
            }
            return nil
        }
    }

    func poll(_ pending: any PendingReply) -> HostAnswer? {
        guard let call = ((pending as AnyObject) as? Pending)?.call else { return local.poll(pending) }
        return links.poll(call) ? answer(call) : nil
    }

    private func answer(_ call: NodeCall) -> HostAnswer {
        switch links.take(call) {
        case .reply(let bytes): .reply(bytes)
        case .failed(.unreachable): .refused(isBusy: false)
        case .failed(.busy): .refused(isBusy: true)
        case .failed(.expired), .failed(.tooLarge), .failed(.lost), .lost: .lost
        }
    }

    func isBypassed(_ pending: any PendingReply, over route: any HostRoute) -> Bool {
        guard let call = ((pending as AnyObject) as? Pending)?.call,
            let route = (route as AnyObject) as? Route
        else { return false }
        return links.isBypassed(call, to: route.name)
    }

    func abandon(_ pending: any PendingReply) {
        guard let call = ((pending as AnyObject) as? Pending)?.call else { return local.abandon(pending) }
        links.abandon(call)
    }

    // MARK: - The directory

    func epoch() -> UInt64 {
        if !hasLocal.load(ordering: .relaxed) { look() }
        let needed = neededAt.load(ordering: .relaxed)
        let isNeeded = needed != .min && RingClock.now() - needed < Self.restNanoseconds
        if isNeeded || !hasLocal.load(ordering: .relaxed) {
            links.step()
        } else if needed != .min, neededAt.exchange(.min, ordering: .relaxed) != .min {
            links.rest()
        }
        look()
        return newest.load(ordering: .acquiring)
    }

    /// Reads the directories that are others than those looked at last.
    private func look() {
        let (epoch, version) = (local.epoch(), links.directoryVersion)
        guard
            epoch != seenEpoch.load(ordering: .acquiring) || version != seenVersion.load(ordering: .acquiring)
        else { return }
        known.withLock { known in
            // Another thread may have read newer ones while this one waited.
            let (epoch, version) = (local.epoch(), links.directoryVersion)
            if known.local.epoch != epoch {
                // One that cannot be read leaves the last one.
                known.local = (epoch, local.directory() ?? known.local.directory)
            }
            if known.remote.version != version {
                known.remote = (version, links.directory)
            }
            known.newest.consider(
                local: known.local.directory, remote: known.remote.directory,
                at: Instant(nanoseconds: RingClock.now()))
            links.use(lineage: known.newest.directory?.lineage)
            let own = known.own
            hasLocal.store(own != nil, ordering: .relaxed)
            for route in known.routes.values { locate(route, own) }
            newest.store(known.newest.version, ordering: .releasing)
            seenEpoch.store(epoch, ordering: .releasing)
            seenVersion.store(version, ordering: .releasing)
        }
    }

    /// That includes a node that has just returned, whose link may otherwise back off for seconds.
    func connectToAllNodes() {
        links.expedite()
        need()
    }

    func synchronize(until end: Instant) -> Bool {
        let hasLocalNode = hasLocal.load(ordering: .relaxed)
        let freshness = links.synchronize(until: end.nanoseconds, hasLocalNode: hasLocalNode)
        if hasLocalNode { local.checkDirectory() }
        guard freshness == .unknown, !hasLocalNode else { return freshness != .outdated }
        complain()
        return false
    }

    func directory() -> Directory? {
        if let directory = known.withLock({ $0.newest.directory }) { return directory }
        // The local directory may have appeared, or become readable, since the last look.
        local.checkDirectory()
        known.withLock { $0.local.epoch = nil }
        seenVersion.store(.max, ordering: .releasing)
        look()
        if !hasLocal.load(ordering: .relaxed) {
            links.waitForDirectory()
            look()
        }
        let directory = known.withLock { $0.newest.directory }
        if directory == nil { complain() }
        return directory
    }

    /// Logs once for each outage why no node serves the application.
    private func complain() {
        guard links.hasRemoteNodes, !hasComplained.exchange(true, ordering: .relaxed) else { return }
        Notice.failure("this machine has no token hosts, and no node is available: \(links.troubles).")
    }

    func note(failovers: UInt64, from route: any HostRoute) {
        guard let route = (route as AnyObject) as? Route else { return }
        if let ring = route.ring {
            ring.note(failovers: failovers)
        } else {
            links.note(failovers: failovers, from: route.name)
        }
    }

    func close() {
        links.close()
        local.close()
    }
}
