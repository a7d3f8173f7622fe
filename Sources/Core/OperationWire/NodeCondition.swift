// How an application tells current nodes from those that are unhealthy or obsolete.

/// What a node tells its applications about itself.
package struct NodeCondition: Hashable, Sendable {
    /// Identifies the history behind the node's directory; a forced recovery or a restore starts a higher one. Nil if
    /// the node has no state yet or runs an earlier version.
    package var lineage: UInt64?
    /// If false, the node's keys and permissions may be out of date, and other nodes are preferred.
    package var isHealthy: Bool

    private static let prefix = "@lineage="

    package init(lineage: UInt64? = nil, isHealthy: Bool = true) {
        self.lineage = lineage
        self.isHealthy = isHealthy
    }

    /// Reads the entries of a status frame. A node of an earlier version counts as healthy.
    package init(_ statuses: [ApplicationHostStatus]) {
        let status = statuses.first { $0.endpoint.hasPrefix(Self.prefix) }
        lineage = status.flatMap { UInt64($0.endpoint.dropFirst(Self.prefix.count)) }
        isHealthy = status?.isReady ?? true
    }

    /// The entry for a status frame. Older providers ignore it, because no endpoint has its name.
    package var status: ApplicationHostStatus {
        ApplicationHostStatus(
            endpoint: Self.prefix + (lineage.map { String($0) } ?? ""), isReady: isHealthy, outstanding: 0)
    }
}

extension Directory {
    /// Nil if its node runs an earlier version.
    package var lineage: UInt64? { topology?.lineage }

    /// Whether the other one is newer. A higher lineage is, however short its log.
    package func precedes(_ other: Directory) -> Bool {
        if let lineage, let theirs = other.lineage, lineage != theirs { return lineage < theirs }
        return Self.applied(in: epoch) < Self.applied(in: other.epoch)
    }
}
