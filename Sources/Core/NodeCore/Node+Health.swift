import ClusterModel

// Derives the node's health, and collects what its peers report about theirs. The runtime adds the states in which the
// node no longer runs: `obsolete` and `halted`.

extension Node {
    package var health: NodeHealth {
        if isRemoved { return .removed }
        if let problem = storageProblem { return problem }
        if lacksQuorum { return .noQuorum }
        return isLagging ? .lagging : .healthy
    }

    /// Also true if `health` names the cause of the lag instead.
    package var isLagging: Bool { monitor.lag(applied: appliedIndex.rawValue) >= settings.lagPatience }

    /// The health of any node. Nil for a peer that is unreachable, or whose version reports none or an unknown one.
    package func health(of node: NodeID) -> NodeHealth? {
        guard node != settings.id else { return health }
        return isReachable(peer: node) ? routeReports.received[node]?.health.flatMap(NodeHealth.init) : nil
    }

    /// Whether clients have a better choice than this node. If all nodes have a problem, all of them keep serving.
    package var hasHealthyPeer: Bool {
        routeReports.received.contains { health(of: $0.key) == .healthy && !$0.value.offers.isEmpty }
    }

    /// Whether waiting for a leader is pointless now.
    package var lacksQuorum: Bool {
        guard !hasLeader else { return false }
        return !reachesMajority || log.condition.outage != nil
            || monitor.timeWithoutLeader >= settings.leaderPatience
    }

    /// Whether this node reaches a leader and every voter. A quorum alone may end with the next node that stops.
    package var isFullyConnected: Bool { hasLeader && unreachableVoters.isEmpty }

    var storageProblem: NodeHealth? {
        if monitor.isDiskFull { return .diskFull }
        return monitor.writeDelay >= settings.diskPatience ? .diskStalled : nil
    }

    /// A link stays open for a while after its peer has frozen or lost power, so it is not evidence by itself.
    package func isReachable(peer: NodeID) -> Bool {
        linkedPeers.contains(peer) && monitor.silence(of: peer) < settings.routeReportPeriod * 3 / 2
    }

    // A reference to the method would copy the whole node.
    private var hasLeader: Bool { isLeader || log.leader.map { isReachable(peer: $0) } == true }

    mutating func checkHealth() {
        monitor.tick(settings.tick, hasLeader: hasLeader, applied: appliedIndex.rawValue)
        followStorage()
        let health = health
        guard health != routeReports.health else { return }
        routeReports.health = health
        routeReports.due = nil
    }
}
