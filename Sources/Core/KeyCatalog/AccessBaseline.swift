import ClusterModel

// Decides whether a log entry withdraws access. The rule compares the catalog before and after the entry, so it also
// covers commands that are added later. It includes only what a node enforces by itself: quotas, approvals and card
// records are checked by the leader for each request.

/// The permissions in a catalog at one time. Cheap to take, because it does not copy the keys.
package struct AccessBaseline: Sendable {
    private let restrictedKeys: UInt64
    private let partitions: PartitionRegistry
    private let accounts: [String: Account]
    private let revocations: Int
    private let isClosed: Bool
    private let hasDualControl: Bool
    private let members: [NodeID]
    private let topology: Topology

    package init(_ catalog: Catalog) {
        restrictedKeys = catalog.keyIndex.restrictions
        partitions = catalog.partitions
        accounts = catalog.access.accounts
        revocations = catalog.access.rules.revocations?.count ?? 0
        isClosed = catalog.access.rules.isClosed
        hasDualControl = !catalog.access.rules.approvals.isEmpty
        topology = catalog.topology
        members = catalog.membership.map { $0.voters + $0.learners } ?? Array(catalog.nodes.keys)
    }

    /// Whether the catalog now forbids something that it permitted.
    /// - Parameter changes: The rows that have changed since.
    package func isReduced(in catalog: Catalog, changes: [RowChange]) -> Bool {
        let rules = catalog.access.rules
        if catalog.keyIndex.restrictions != restrictedKeys { return true }
        if rules.isClosed && !isClosed || rules.revocations?.count ?? 0 > revocations { return true }
        if let membership = catalog.membership, !members.allSatisfy(membership.contains) { return true }
        if members.contains(where: {
            topology[$0]?.isWitness == false && catalog.topology[$0]?.isWitness == true
        }) {
            return true
        }
        // Dual control makes nodes enforce the certificate bindings of all approvers.
        if !hasDualControl, !rules.approvals.isEmpty { return true }
        if catalog.partitions.revision != partitions.revision {
            // A partition command changes an object only to move or destroy it.
            if changes.contains(where: { $0.table == Catalog.Table.objects.name }) { return true }
            if partitions.isReduced(in: catalog.partitions) { return true }
        }
        return accounts != catalog.access.accounts
            && accounts.values.contains {
                $0.isReduced(in: catalog.access.accounts[$0.name], hasDualControl: hasDualControl)
            }
    }
}

extension ManagedKey {
    func isReduced(in new: ManagedKey) -> Bool {
        guard state == .usable, !isDeleted else { return false }
        return new.state != .usable || new.keyState != keyState && new.keyState != .active
            || new.partition != partition || new.master?.usage != master?.usage
            || (new.application != application || new.template != template) && new.rules != rules
    }

    /// All attributes but the names.
    private var rules: Set<ObjectAttribute> {
        Set(
            (application?.effectiveTemplate ?? template ?? []).filter {
                ![CKA.LABEL, CKA.ID].contains($0.type)
            })
    }
}

extension PartitionRegistry {
    fileprivate func isReduced(in new: PartitionRegistry) -> Bool {
        if new.requiresLogin && !requiresLogin || new.hidesDefaultPartition && !hidesDefaultPartition {
            return true
        }
        if !Set(new.removedUsers).isSubset(of: removedUsers) { return true }
        let isPartitionReduced = all.contains { old in
            guard let now = new[old.slot] else { return true }
            return old.allowsExport && !now.allowsExport || old.listsPublicObjects && !now.listsPublicObjects
        }
        // A user from node.yaml first appears in the catalog when it is disabled.
        return isPartitionReduced
            || new.users.values.contains { user in
                guard let old = users[user.name] else { return user.isDisabled == true }
                return old.isDisabled != true && old != user
            }
    }
}

extension Account {
    fileprivate func isReduced(in new: Account?, hasDualControl: Bool) -> Bool {
        guard let new else { return true }
        if let now = new.binding, now != binding, now.isExplicit || hasDualControl,
            isUnbound || now.isExplicit != binding?.isExplicit
                || binding?.keys.allSatisfy(now.keys.contains) == false
        {
            return true
        }
        return roles.contains { acts(as: $0) && !new.acts(as: $0) }
            || suspendedBy == nil && new.suspendedBy != nil
            || new.binding?.isExplicit == true && new.binding != binding
            || tokens.contains { old in
                !new.tokens.contains { $0.hash == old.hash && $0.expiresAt >= old.expiresAt }
            }
    }
}
