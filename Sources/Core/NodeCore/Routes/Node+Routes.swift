import ClusterModel
import KeyCatalog

// Keeps the routes current. Each node reports to its peers which endpoints it can use. It also offers those that it
// reaches through one peer, so that a single broken link does not separate the leader from an HSM.

/// The reports that a node has received and sent.
struct RouteReports: Sendable {
    var received: [NodeID: RouteReport] = [:]
    /// Outlives the link, for a peer that is lost before the catalog has its placement.
    var lastPlacements: [NodeID: NodePlacement] = [:]
    /// True when the routes have to be recomputed at the end of this step.
    var isStale = true
    var offers: [RouteReport.Offer] = []
    /// The health that the next report announces.
    var health: NodeHealth?
    var sequences = Counter()
    /// When the next report is sent; nil for the next tick.
    var due: Instant?
}

extension Node {
    /// True when this node can call the endpoint now, itself or through a peer.
    package func isReachable(_ name: EndpointName) -> Bool { known.isReachable(name) }

    /// The nodes through which this node can call the endpoint now, shortest route first.
    package func routes(to name: EndpointName) -> [NodeID] {
        guard let token = known.reachableToken(at: name) else { return [] }
        return known.routes(to: name, serialNumber: token.serialNumber, from: settings).map(\.node)
    }

    mutating func take(_ report: RouteReport, from peer: NodeID) {
        guard report.placement.id == peer, report.placement.isValid,
            report.offers.count <= CatalogLimits.endpoints
        else { return }
        var last = routeReports.received[peer]
        if let last, last.incarnation == report.incarnation, last.sequence >= report.sequence { return }
        last?.sequence = report.sequence
        last?.appliedIndex = report.appliedIndex
        last?.withdrawals = report.withdrawals
        if let withdrawals = report.withdrawals { take(withdrawals, from: peer) }
        if let index = report.appliedIndex { monitor.peerApplied(index) }
        if last != report { routeReports.isStale = true }
        routeReports.received[peer] = report
        routeReports.lastPlacements[peer] = report.placement
    }

    /// Stops routing through a peer until it reports again.
    mutating func dropRoutes(through peer: NodeID) {
        routeReports.received[peer] = nil
        routeReports.isStale = true
    }

    mutating func refreshRoutes() {
        guard routeReports.isStale else { return }
        routeReports.isStale = false
        refreshTopology()
        let before = allEndpointNames.map { ($0, isReachable($0)) }
        let reports = topologyMembers.filter { linkedPeers.contains($0) && !isWitness($0) }
            .compactMap { routeReports.received[$0] }
        let nearestFirst =
            reports.filter { $0.placement.site == settings.site }
            + reports.filter { $0.placement.site != settings.site }
        known.peerRoutes = [.vault: nearestFirst.filter(\.hasVault).map { Route(node: $0.placement.id) }]
        for isIndirect in [false, true] {
            for report in nearestFirst {
                for offer in report.offers where offer.isIndirect == isIndirect {
                    known.peerRoutes[offer.endpoint, default: []].append(
                        Route(node: report.placement.id, token: offer.token, isIndirect: isIndirect))
                }
            }
        }
        let offers = isWitness ? [] : allEndpointNames.compactMap { offer(of: $0) }
        if offers != routeReports.offers { routeReports.due = nil }
        routeReports.offers = offers
        for (name, wasReachable) in before where wasReachable != isReachable(name) {
            stepCustody(.endpointChanged(name))
        }
    }

    private func offer(of name: EndpointName) -> RouteReport.Offer? {
        guard var token = known.reachableToken(at: name),
            known.routes(to: name, serialNumber: token.serialNumber, from: settings).first?.isIndirect
                == false
        else { return nil }
        // Reports are repeated; the long lists travel only until the catalog has them.
        token.mechanisms = []
        if token.mechanismDetails == catalog.endpoints[name]?.mechanisms { token.mechanismDetails = nil }
        return RouteReport.Offer(endpoint: name, token: token, isIndirect: !isReady(name))
    }

    mutating func reportRoutes() {
        guard routeReports.due.map({ moment.now >= $0 }) ?? true else { return }
        routeReports.due = moment.now + settings.routeReportPeriod
        let report = RouteReport(
            incarnation: life, sequence: routeReports.sequences.next(), placement: settings.placement,
            offers: routeReports.offers, hasVault: settings.hasVault && !isWitness,
            health: routeReports.health?.rawValue,
            appliedIndex: appliedIndex.rawValue, withdrawals: withdrawalReport)
        for peer in topologyMembers where linkedPeers.contains(peer) {
            effects.send.append(PeerEnvelope(to: peer, message: .routes(report)))
        }
    }
}
