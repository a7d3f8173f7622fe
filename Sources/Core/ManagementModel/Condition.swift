// What is wrong in a cluster, and what that means for applications. The status, `doctor`, the console and the metrics
// all show these values. Their words are open: newer nodes may report others.

import ClusterModel

package struct Condition: Hashable, Sendable, Codable {
    package enum Code: String, Sendable, CaseIterable {
        case nodeUnreachable = "node-unreachable"
        case nodeStopped = "node-stopped"
        case nodeJoining = "node-joining"
        case nodeUnhealthy = "node-unhealthy"
        case nodeOutdated = "node-outdated"
        case linkDown = "link-down"
        case noQuorum = "no-quorum"
        case etcdProblem = "etcd-problem"
        case diskLow = "disk-low"
        case withdrawalUnconfirmed = "withdrawal-unconfirmed"
        case endpointUnavailable = "endpoint-unavailable"
        case endpointFaulty = "endpoint-faulty"
        case endpointDrained = "endpoint-drained"
        case endpointReadOnly = "endpoint-read-only"
        case callsFailing = "calls-failing"
        case hsmFull = "hsm-full"
        case softwareStoreLocked = "software-store-locked"
        case routeDown = "route-down"
        case siteDown = "site-down"
        case configuration
        case keysUnusable = "keys-unusable"
        case keyCreationBlocked = "key-creation-blocked"
        case keyCreationLimited = "key-creation-limited"
        case keysUnsupported = "keys-unsupported"
        case usesRefused = "uses-refused"
        case replicasMissing = "replicas-missing"
        case replicaDamaged = "replica-damaged"
        case verificationOverdue = "verification-overdue"
        case keysAtRisk = "keys-at-risk"
        case keysNotRedundant = "keys-not-redundant"
        case keysHandedOver = "keys-handed-over"
        case labelConflict = "label-conflict"
        case masterKeyInactive = "master-key-inactive"
        case rotationDue = "rotation-due"
        case rolledBack = "rolled-back"
        case sealingIncomplete = "sealing-incomplete"
        case backupOverdue = "backup-overdue"
        case backupIncomplete = "backup-incomplete"
        case backupUnverified = "backup-unverified"
        case credentialExpires = "credential-expires"
        case accessOpen = "access-open"
        case auditUnsigned = "audit-unsigned"
        case auditUnexported = "audit-unexported"
    }

    package struct Severity: RawRepresentable, Hashable, Sendable, Codable, Comparable {
        package var rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        /// Calls fail, or results cannot be trusted.
        package static let critical = Severity(rawValue: "critical")
        /// Redundancy or protection is reduced.
        package static let warning = Severity(rawValue: "warning")
        /// Maintenance is due.
        package static let notice = Severity(rawValue: "notice")
        /// The result of an operator's decision.
        package static let info = Severity(rawValue: "info")

        private var rank: Int { [Self.info, .notice, .warning, .critical].firstIndex(of: self) ?? 2 }

        package static func < (left: Self, right: Self) -> Bool { left.rank < right.rank }
    }

    package var code: String
    package var severity: Severity
    package var cause: String
    package var remedy: String
    package var affected: [AffectedItem]
    package var consequences: [Consequence] = []
    /// The peer that has observed it, if the responding node cannot.
    package var reportedBy: NodeID?

    package init(
        _ code: Code, _ severity: Severity, _ cause: String, remedy: String, affected: [AffectedItem] = []
    ) {
        self.code = code.rawValue
        self.severity = severity
        self.cause = cause
        self.remedy = remedy
        self.affected = affected
    }

    /// The cause and the remedy in one line.
    package var text: String { cause + (cause.contains(": ") ? "; " : ": ") + remedy }
}

/// A condition that follows from another.
package struct Consequence: Hashable, Sendable, Codable {
    package var code: String
    package var severity: Condition.Severity
    package var effect: String
    package var remedy: String

    package init(_ condition: Condition) {
        (code, severity, effect, remedy) = (
            condition.code, condition.severity, condition.cause, condition.remedy
        )
    }
}

package struct AffectedItem: Hashable, Sendable, Codable {
    package var kind: String
    package var name: String
    package var partition: String?

    package static func node(_ id: NodeID) -> Self { Self(kind: "node", name: "\(id)") }
    package static func endpoint(_ name: EndpointName) -> Self { Self(kind: "endpoint", name: name.rawValue) }
    package static let softwareStore = Self(kind: "key store", name: "software")
    package static func site(_ name: String) -> Self { Self(kind: "site", name: name) }
    package static func credential(_ holder: String) -> Self { Self(kind: "credential", name: holder) }
    package static func key(_ label: String, in partition: String) -> Self {
        Self(kind: "key", name: label, partition: partition)
    }
}

package struct AvailabilityAnswer: Hashable, Sendable, Codable {
    package enum State: String, Sendable {
        case yes, partly, no, unknown
        /// What the next failure would stop.
        case nothing
        case keyCreation = "key creation"
        case keyUse = "key use"
    }

    package var state: String
    package var detail: String

    package init(_ state: State, _ detail: String) {
        self.state = state.rawValue
        self.detail = detail
    }

    package var knownState: State { State(rawValue: state) ?? .unknown }
}

package struct ClusterAvailability: Hashable, Sendable, Codable {
    package var useKeys: AvailabilityAnswer
    package var createKeys: AvailabilityAnswer
    package var nextFailure: AvailabilityAnswer

    package init(useKeys: AvailabilityAnswer, createKeys: AvailabilityAnswer, nextFailure: AvailabilityAnswer)
    {
        self.useKeys = useKeys
        self.createKeys = createKeys
        self.nextFailure = nextFailure
    }
}
