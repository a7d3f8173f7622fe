import ClusterModel
import ManagementModel

// Collects conditions, and groups consequences under their cause.

struct ConditionList {
    private static let affectedLimit = 50

    private(set) var all: [Condition] = []
    /// For each of `all`, the position of its root cause.
    private var roots: [Int] = []

    /// Add causes before their consequences.
    /// - Parameter causes: The nodes and endpoints whose loss explains it.
    mutating func add(_ condition: Condition, causedBy causes: [AffectedItem] = []) {
        guard !all.contains(where: { $0.cause == condition.cause }) else { return }
        let cause = all.firstIndex { $0.isOutage && $0.affected.contains(where: causes.contains) }
        roots.append(cause.map { roots[$0] } ?? all.count)
        all.append(condition)
    }

    mutating func add(
        _ code: Condition.Code, _ severity: Condition.Severity = .warning, cause: String, remedy: String,
        affected: [AffectedItem] = [], causedBy causes: [AffectedItem] = []
    ) {
        add(Condition(code, severity, cause, remedy: remedy, affected: affected), causedBy: causes)
    }

    /// The root causes, the most severe first.
    var grouped: [Condition] {
        var groups = all
        for (position, root) in roots.enumerated() where root != position {
            groups[root].consequences.append(Consequence(all[position]))
            groups[root].severity = max(groups[root].severity, all[position].severity)
            let known = groups[root].affected
            groups[root].affected = Array(
                (known + all[position].affected.filter { !known.contains($0) }).prefix(Self.affectedLimit))
        }
        return groups.indices.filter { roots[$0] == $0 }.map { groups[$0] }.sorted {
            $0.severity > $1.severity
        }
    }

    /// Scripts expect this released member of the status to be empty on a new cluster, which has no backup.
    var warnings: [String] { all.filter { $0.severity >= .warning && $0.reportedBy == nil }.map(\.text) }
}

extension Condition {
    /// Whether the affected nodes or endpoints cannot do their job.
    fileprivate var isOutage: Bool {
        switch Code(rawValue: code) {
        case .nodeUnreachable, .nodeStopped, .nodeJoining, .nodeUnhealthy, .noQuorum, .linkDown,
            .endpointUnavailable,
            .endpointFaulty, .endpointDrained, .endpointReadOnly, .callsFailing, .hsmFull,
            .softwareStoreLocked:
            true
        default: false
        }
    }
}

extension Sequence {
    /// As in `a, b and c`.
    func listed(with conjunction: String = "and") -> String {
        let words = map { "\($0)" }
        guard words.count > 1, let last = words.last else { return words.joined() }
        return words.dropLast().joined(separator: ", ") + " \(conjunction) \(last)"
    }
}

extension [NodeID] {
    /// As in `nodes 2 and 3`.
    var named: String { (count == 1 ? "node " : "nodes ") + listed() }
}
