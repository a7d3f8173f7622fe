import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire
import RingLink
import Synchronization

// What the node tells of itself. Nothing here needs the cluster.

/// Counts elections as a node sees them. Safe to use from any thread.
final class ElectionCount: Sendable {
    private struct State {
        var elections: UInt64 = 0
        var leaderChanges: UInt64 = 0
        /// The last term in which the node stood for election.
        var stoodIn: Term?
        var leader: NodeID?
    }
    private let state = Mutex(State())

    var numbers: (elections: UInt64, leaderChanges: UInt64) {
        state.withLock { ($0.elections, $0.leaderChanges) }
    }

    func take(_ summary: RoleSummary) {
        state.withLock { state in
            // Whoever leads has stood, even when nobody saw it.
            if [.candidate, .leader].contains(summary.role), state.stoodIn != summary.term {
                state.elections += 1
                state.stoodIn = summary.term
            }
            if let leader = summary.leader, leader != state.leader {
                state.leaderChanges += 1
                state.leader = leader
            }
        }
    }
}

extension ClusterNodes {
    /// Whether this node can sign and derive, and whether it leads.
    package func fitness() async -> NodeFitness {
        await onLoop { $0.fitness }
    }

    /// What this node and its token hosts have measured since their start.
    package func measures() async -> NodeMeasures {
        let (names, trail) = await onLoop { ($0.endpointNames.sorted(), $0.catalog.audit) }
        let (elections, validity) = (self.elections.numbers, handle.validity())
        var audit = auditReader.measures(trail)
        audit.unexported = await onLoop { $0.catalog.unexportedAuditRecords }
        var all = NodeMeasures(
            endpoints: names.map(measures), elections: elections.elections,
            leaderChanges: elections.leaderChanges, audit: audit,
            certificateEnds: ["node": validity.endsAt, "authority": validity.authorityEndsAt],
            expiries: expiries(in: await onLoop { $0.catalog }))
        all.usage = loop.monitor.totals
        return all
    }

    private func measures(_ name: EndpointName) -> EndpointMeasures {
        guard let client = rings.client(name) else {
            return EndpointMeasures(name: name, isServing: false, outstanding: 0, failovers: 0, calls: [:])
        }
        let (health, tally) = (client.health, client.tally)
        var calls: [String: LatencyHistogram] = [:]
        for kind in CallKind.allCases {
            let counted = tally.kinds[kind.rawValue]
            calls[kind.name] = LatencyHistogram(
                bounds: RingTally.bounds, counts: counted.counts, nanoseconds: counted.nanoseconds,
                failures: counted.failures)
        }
        return EndpointMeasures(
            name: name, isServing: health.state == .serving, outstanding: Int(health.outstanding),
            failovers: health.failovers, calls: calls)
    }

    /// The campaigns that this node has heard of.
    package func knownCampaigns() async -> [CampaignInfo] {
        let catalog = await onLoop { $0.catalog }
        return catalog.credentials.campaigns.map { campaign in
            CampaignInfo(
                id: campaign.id, type: campaign.type.flatMap { catalog.credentials.type($0)?.name },
                masterKey: catalog.keys[campaign.masterKey]?.label ?? "-", state: campaign.state.rawValue,
                total: campaign.total, done: campaign.done, failed: campaign.failed,
                problem: campaign.problem,
                startedAt: campaign.startedAt, changedAt: campaign.changedAt)
        }
    }
}

extension NodeLoop {
    /// Whether the node can be used. Builds no report: load balancers ask every second.
    var fitness: NodeFitness {
        let isLeader = haltReason == nil && isLeading
        if let haltReason {
            return NodeFitness(obstacle: "it has halted: \(haltReason)", isLeader: isLeader)
        }
        if isRemoved { return NodeFitness(obstacle: "it was removed from the cluster", isLeader: isLeader) }
        let node = snapshot
        if let outage = serviceGuard.outage {
            return NodeFitness(obstacle: outage.description(of: node.settings.id), isLeader: isLeader)
        }
        if health != .healthy, node.hasHealthyPeer {
            return NodeFitness(
                obstacle:
                    "its health is '\(health.rawValue)' and its keys may be out of date; use another node",
                isLeader: isLeader)
        }
        let serving = node.catalog.endpointsInService
        let (local, reached) = (serving.count(where: node.isReady), serving.count(where: node.isReachable))
        var fitness = NodeFitness(
            obstacle: reached > 0
                ? nil : "it reaches no endpoint in service, directly or through another node",
            isLeader: isLeader)
        let unreachable = node.catalog.endpoints.values.count {
            $0.withdrawal == nil && !node.isReachable($0.name)
        }
        fitness.routes = .init(local: local, relayed: reached - local, unreachable: unreachable)
        return fitness
    }
}
