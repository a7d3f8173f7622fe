// What a node measures: how long calls to its endpoints take, and how it fares in the cluster. Counters only rise while
// a process lives, so that whoever looks twice knows what happened in between.

import ClusterModel

/// How long calls of one kind took.
package struct LatencyHistogram: Hashable, Sendable {
    /// The upper bounds of the classes in nanoseconds, rising.
    package var bounds: [Int64]
    /// How many calls fell into each class; the last one, without a bound, is one more.
    package var counts: [UInt64]
    /// How long all of them took together, in nanoseconds.
    package var nanoseconds: UInt64
    /// How many of them failed.
    package var failures: UInt64

    package init(bounds: [Int64], counts: [UInt64], nanoseconds: UInt64, failures: UInt64) {
        self.bounds = bounds
        self.counts = counts
        self.nanoseconds = nanoseconds
        self.failures = failures
    }

    /// How many calls there were.
    package var count: UInt64 { counts.reduce(0, &+) }

    /// Within how many nanoseconds this share of the calls (0 to 1) ended, even steps taken for granted inside a class;
    /// nil without calls.
    package func quantile(_ share: Double) -> Int64? {
        let count = count
        guard count > 0 else { return nil }
        let rank = max(1, share * Double(count))
        var below: UInt64 = 0
        for (position, inside) in counts.enumerated() where inside > 0 {
            guard Double(below + inside) >= rank else {
                below += inside
                continue
            }
            let lower = position == 0 ? 0 : bounds[min(position, bounds.count) - 1]
            guard position < bounds.count else { return lower }
            let part = (rank - Double(below)) / Double(inside)
            return lower + Int64(part * Double(bounds[position] - lower))
        }
        return bounds.last
    }

}

/// What the token host of one endpoint has done on the answering node's machine.
package struct EndpointMeasures: Hashable, Sendable {
    package var name: EndpointName
    /// True when the token host takes calls.
    package var isServing: Bool
    /// Calls that are being carried out now.
    package var outstanding: Int
    /// How often callers have turned away from it to another endpoint.
    package var failovers: UInt64
    /// The calls by kind, such as `sign`; of applications, of the node and of the cluster's own work.
    package var calls: [String: LatencyHistogram]

    package init(
        name: EndpointName, isServing: Bool, outstanding: Int, failovers: UInt64,
        calls: [String: LatencyHistogram]
    ) {
        self.name = name
        self.isServing = isServing
        self.outstanding = outstanding
        self.failovers = failovers
        self.calls = calls
    }
}

/// What a node has measured since its start.
package struct NodeMeasures: Hashable, Sendable {
    /// Its endpoints, by name.
    package var endpoints: [EndpointMeasures]
    /// How often it stood for election.
    package var elections: UInt64
    /// How often it saw another leader than before.
    package var leaderChanges: UInt64
    /// The audit, as far as this node has it.
    package var audit: AuditMeasures
    /// When its certificate and what vouches for it end, in seconds since 1970, by `node` and `authority`.
    package var certificateEnds: [String: Int64]
    /// The earliest first.
    package var expiries: [CredentialExpiry]
    /// The calls on its own token hosts, by partition and by application user.
    package var usage: [UsageSeries.Dimension: [String: LatencyHistogram]] = [:]

    package init(
        endpoints: [EndpointMeasures] = [], elections: UInt64 = 0, leaderChanges: UInt64 = 0,
        audit: AuditMeasures = AuditMeasures(), certificateEnds: [String: Int64] = [:],
        expiries: [CredentialExpiry] = []
    ) {
        self.endpoints = endpoints
        self.elections = elections
        self.leaderChanges = leaderChanges
        self.audit = audit
        self.certificateEnds = certificateEnds
        self.expiries = expiries
    }
}

/// How long the audit is, and how far it is signed.
package struct AuditMeasures: Hashable, Sendable {
    /// How many records there have been, pruned ones included.
    package var records: UInt64
    /// When the last signature was made, in seconds since 1970; nil when none is kept.
    package var signedAt: Int64?
    /// When the oldest record was written that no signature covers; nil when there is none.
    package var unsignedSince: Int64?
    /// How many of the retained records no export has confirmed.
    package var unexported = 0

    package init(records: UInt64 = 0, signedAt: Int64? = nil, unsignedSince: Int64? = nil) {
        self.records = records
        self.signedAt = signedAt
        self.unsignedSince = unsignedSince
    }
}

/// Whether a node can be used, for load balancers.
package struct NodeFitness: Hashable, Sendable {
    /// Why it can't sign and derive now; nil when it can.
    package var obstacle: String?
    /// True when it leads the cluster.
    package var isLeader: Bool
    /// How many endpoints in service the node reaches in which way.
    package var routes: RouteCounts?

    /// Counts only, because readiness needs no authentication.
    package struct RouteCounts: Hashable, Sendable, Codable {
        package var local: Int
        package var relayed: Int
        package var unreachable: Int

        package init(local: Int, relayed: Int, unreachable: Int) {
            self.local = local
            self.relayed = relayed
            self.unreachable = unreachable
        }
    }

    package init(obstacle: String?, isLeader: Bool) {
        self.obstacle = obstacle
        self.isLeader = isLeader
    }
}
