import ApplicationLink
import ClusterModel
import OperationWire
import RingLink

// Each node reports the health of its own token hosts to its peers, and that of all routes to its clients.

/// What a gateway's connections share: the directory, the token hosts and the peers. Confined to the gateway's thread.
final class GatewayState {
    let settings: GatewaySettings
    let cluster: any GatewayCluster
    let clients: HostClients
    var directory: PublishedDirectory
    var peers: [UInt64: PeerRelay] = [:]
    /// This node's token hosts, by endpoint name, and a `SaturationEntry` for each that is saturated.
    private(set) var ownHosts: [ApplicationHostStatus] = []
    /// Those and the peers' token hosts.
    private(set) var routes: [ApplicationHostStatus] = []
    var condition = NodeCondition() {
        didSet { statusGeneration += 1 }
    }
    /// Counts the changes in `condition` and in which routes are ready.
    private(set) var statusGeneration: UInt64 = 1
    /// The node is about to stop. It reports no route as ready, so that new calls go elsewhere, but serves them all.
    var isDraining = false
    /// From the node's `RouteStatus` values. A health page shows a failure sooner, but not a swapped token.
    var unusableEndpoints: Set<String> = []
    /// When a call last continued a multi-part operation.
    private(set) var streamStepAt = Int64.min
    /// One connection to each token host, to read its health page.
    private var monitors: [String: StandingRing] = [:]
    private var checkedAt: Int64 = 0

    private static let checkNanoseconds: Int64 = 20_000_000

    init(settings: GatewaySettings, cluster: any GatewayCluster) {
        self.settings = settings
        self.cluster = cluster
        clients = HostClients(limits: settings.limits)
        directory = PublishedDirectory(runDirectory: settings.runDirectory)
    }

    var statusFrame: ApplicationFrame {
        let marker = ApplicationHostStatus(
            endpoint: ApplicationLinkLimits.extensions, isReady: false,
            outstanding: ApplicationLinkLimits.channelLevel)
        let features: [ApplicationHostStatus] = [
            ApplicationLinkLimits.channels, ApplicationLinkLimits.directoryChanges,
        ]
        .map { ApplicationHostStatus(endpoint: $0, isReady: false, outstanding: 0) }
        let own = [marker] + features + condition.statuses
        return .status(own + routes.prefix(DirectoryLimits.endpoints - own.count))
    }

    /// The other node that a route leads through; nil for this node's own token hosts.
    func otherNode(of route: RouteName) -> UInt64? { route.node == settings.node.rawValue ? nil : route.node }

    /// Call for each call of an application or a peer.
    func note(_ call: HostCall) {
        if OperationRequest.continuesStream(call.request) { streamStepAt = call.startedAt }
    }

    /// Sends a call to another node. `respond` is called once.
    func relay(
        _ call: HostCall, for client: GatewayClient, origin: String,
        respond: @escaping (ApplicationFrame) -> Void
    ) {
        guard let node = call.route.node, let peer = peers[node] else {
            return respond(.failed(number: call.number, .unreachable))
        }
        peer.relay(call, for: client, origin: origin, respond: respond)
    }

    /// Reads the directory and the health pages when that is due, and serves the peers.
    func advance(at now: Int64) {
        let isDue = directory.look(now) || now - checkedAt >= Self.checkNanoseconds
        let before = ownHosts
        if isDue { checkHosts() }
        let hostsHaveChanged = isDue && Self.differ(before, ownHosts)
        for peer in peers.values { peer.advance(at: now, hostsHaveChanged: hostsHaveChanged) }
        guard isDue else { return }
        checkedAt = now
        clients.expire(at: now)
        var latest = ownHosts + peers.sorted { $0.key < $1.key }.flatMap(\.value.routes)
        // A frame has room for only so many entries, and those of the routes come first.
        latest =
            latest.filter { SaturationEntry.route(in: $0.endpoint) == nil }
            + latest.filter { SaturationEntry.route(in: $0.endpoint) != nil }
        for index in latest.indices where isDraining { latest[index].isReady = false }
        if Self.differ(routes, latest) { statusGeneration += 1 }
        routes = latest
    }

    private func checkHosts() {
        monitors = monitors.filter { directory.sockets[$0.key] != nil }
        ownHosts = directory.endpoints.flatMap { endpoint -> [ApplicationHostStatus] in
            let path = directory.sockets[endpoint] ?? ""
            let client = monitors[endpoint, default: StandingRing(path: path)].step()
            if let client, client.isUnnoted { client.note(origin: "node \(settings.node), health check") }
            let health = client?.health
            let status = ApplicationHostStatus(
                endpoint: endpoint,
                isReady: health?.state == .serving && !isDraining && !unusableEndpoints.contains(endpoint),
                outstanding: health?.outstanding ?? 0)
            guard health?.isSaturated == true else { return [status] }
            let name = SaturationEntry.name(for: endpoint)
            return [status, ApplicationHostStatus(endpoint: name, isReady: true, outstanding: 0)]
        }
    }

    private static func differ(_ one: [ApplicationHostStatus], _ other: [ApplicationHostStatus]) -> Bool {
        !one.elementsEqual(other) { $0.endpoint == $1.endpoint && $0.isReady == $1.isReady }
    }
}
