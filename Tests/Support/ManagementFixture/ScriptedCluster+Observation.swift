// What the scripted cluster tells those who watch it.

import ClusterModel
import ManagementModel

extension ScriptedCluster {
    /// As the test says.
    package func fitness() async -> NodeFitness { shownFitness }

    /// As many calls as were made of this cluster, all of them signatures at hsm-a.
    package func measures() async -> NodeMeasures {
        let calls = LatencyHistogram(
            bounds: [1_000_000, 2_000_000], counts: [UInt64(calls), 0, 0], nanoseconds: 500_000, failures: 1)
        var measures = NodeMeasures(
            endpoints: [
                EndpointMeasures(
                    name: EndpointName("hsm-a"), isServing: true, outstanding: 2, failovers: 3,
                    calls: ["sign": calls])
            ], elections: 1, leaderChanges: 2,
            audit: AuditMeasures(records: 12, signedAt: 1_700_000_000, unsignedSince: 1_700_000_060),
            certificateEnds: ["node": 1_800_000_000, "authority": 1_900_000_000],
            expiries: [CredentialExpiry(.client, "cms", id: "01", expiresAt: 1_850_000_000)])
        measures.usage = [.partition: ["web": calls], .application: ["nginx": calls]]
        return measures
    }

    package func load() async -> LoadReport {
        let calls = LatencyHistogram(bounds: [], counts: [UInt64(calls)], nanoseconds: 0, failures: 0)
        return LoadReport(endpoints: [
            .init(EndpointName("hsm-a"), UsagePoint(calls, seconds: 1, at: 0), outstanding: 2, failures: 0)
        ])
    }

    /// None.
    package func knownCampaigns() async -> [CampaignInfo] { [] }

    /// Decides what load balancers are told.
    package func show(_ fitness: NodeFitness) { shownFitness = fitness }
}
