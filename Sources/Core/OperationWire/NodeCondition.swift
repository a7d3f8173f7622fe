// How an application tells current nodes from those that are unhealthy or obsolete.

/// What a node tells its applications about itself.
package struct NodeCondition: Hashable, Sendable {
    /// Identifies the history behind the node's directory; a forced recovery or a restore starts a higher one. Nil if
    /// the node has no state yet or runs an earlier version.
    package var lineage: UInt64?
    /// If false, the node's keys and permissions may be out of date, and other nodes are preferred.
    package var isHealthy: Bool
    /// Nil if the node runs an earlier version.
    package var policy: Policy?

    /// Positions in the log of the node's lineage. They change only when access is withdrawn.
    package struct Policy: Hashable, Sendable {
        /// The node's key policy includes all withdrawals up to this index.
        package var enforced: UInt64
        /// The last withdrawal that every node has had time to enforce. A node that lacks it must not be used.
        package var required: UInt64

        package init(enforced: UInt64, required: UInt64) {
            self.enforced = enforced
            self.required = required
        }
    }

    private static let prefix = "@lineage="
    private static let enforcedPrefix = "@enforced="
    private static let requiredPrefix = "@required="

    package init(lineage: UInt64? = nil, isHealthy: Bool = true) {
        self.lineage = lineage
        self.isHealthy = isHealthy
    }

    /// Reads the entries of a status frame. A node of an earlier version counts as healthy.
    package init(_ statuses: [ApplicationHostStatus]) {
        func number(after prefix: String) -> UInt64? {
            statuses.first { $0.endpoint.hasPrefix(prefix) }
                .flatMap { UInt64($0.endpoint.dropFirst(prefix.count)) }
        }
        lineage = number(after: Self.prefix)
        isHealthy = statuses.first { $0.endpoint.hasPrefix(Self.prefix) }?.isReady ?? true
        if let enforced = number(after: Self.enforcedPrefix),
            let required = number(after: Self.requiredPrefix)
        {
            policy = Policy(enforced: enforced, required: required)
        }
    }

    /// The entries for a status frame. Older providers ignore them, because no endpoint has their names.
    package var statuses: [ApplicationHostStatus] {
        var names = [Self.prefix + (lineage.map { String($0) } ?? "")]
        if let policy {
            names.append(Self.enforcedPrefix + String(policy.enforced))
            names.append(Self.requiredPrefix + String(policy.required))
        }
        return names.map { ApplicationHostStatus(endpoint: $0, isReady: isHealthy, outstanding: 0) }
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
