// The rule for where a new key needs replicas. The leader enforces it, and the status predicts the leader's decision
// with the same code.

/// The replicas that a new key has or can get.
package struct ReplicaPlacement: Sendable {
    private static let requiredSites: Int = 2

    private let replicaCount: Int
    /// The sites without a replica, in order; empty if enough sites have one.
    package let missingSites: [String]

    /// - Parameters:
    ///   - replicaSites: The site of each replica's HSM, if it has one.
    ///   - eligibleSites: The sites that can hold the key and are not declared down.
    package init(replicaSites: [String?], eligibleSites: Set<String>) {
        let missing = eligibleSites.filter { !replicaSites.contains($0) }
        let covered = eligibleSites.count - missing.count
        replicaCount = replicaSites.count
        missingSites = covered >= min(Self.requiredSites, eligibleSites.count) ? [] : missing.sorted()
    }

    package func isSufficient(minimumReplicas: Int) -> Bool {
        replicaCount >= minimumReplicas && missingSites.isEmpty
    }
}
