import ClusterConfiguration
import ClusterModel
import KeyCatalog
import LogModel
import ManagementModel
import NodeCore

// The conditions of nodes, their links and the quorum.

extension StatusReport {
    private static let leastFreeBytes: UInt64 = 1 << 30

    /// Whether this node or one of its peers hears it now. Gossip takes several seconds longer to suspect a node.
    func isRunning(_ id: NodeID) -> Bool {
        guard id != node.settings.id else { return haltReason == nil }
        return hears(id) || peers.contains { hears($0.key) && $0.value.links.contains(id) }
    }

    func hears(_ id: NodeID) -> Bool { haltReason == nil && node.isReachable(peer: id) }

    /// Nil if unknown.
    func links(of id: NodeID) -> [NodeID]? {
        if id == node.settings.id { return node.log.configuration.members.filter(hears).sorted() }
        return hears(id) ? peers[id]?.links : nil
    }

    func outcomes(on id: NodeID) -> CallOutcomes? { id == node.settings.id ? outcomes : peers[id]?.outcomes }

    func health(of id: NodeID) -> NodeHealth? {
        if id == node.settings.id { return health }
        // An earlier version reports a full disk only to the leader.
        return haltReason != nil
            ? nil : node.health(of: id) ?? (node.fullVoters.contains(id) ? .diskFull : nil)
    }

    /// A halted or removed node no longer hears confirmations.
    var unconfirmedNodes: [NodeID] {
        haltReason != nil || node.isRemoved ? [] : node.members(notEnforcing: node.withdrawals.due)
    }

    var ownObservation: NodeObservation {
        let (id, machine) = (node.settings.id, machine)
        var list = ConditionList()
        if let outage, haltReason == nil, !node.isRemoved {
            list.add(
                .nodeStopped, cause: "no applications are served: \(outage.description(of: id))",
                remedy: "restore its contact with the leader", affected: [.node(id)])
        }
        if let lost = node.log.condition.lostEnd {
            list.add(
                .nodeUnhealthy,
                cause: "node \(id) is under repair: its disk was damaged or rolled back. "
                    + "Its log ended at entry \(lost.index) of term \(lost.term), "
                    + "but the entries after \(node.log.lastIndex) are missing",
                remedy: "it cannot become leader until the leader has resent them", affected: [.node(id)])
        }
        if let free = machine.freeBytes, free < Self.leastFreeBytes, health != .diskFull {
            list.add(
                .diskLow, .notice, cause: "node \(id) has less than 1 GiB free for its state directory",
                remedy: "free disk space, or move the directory to a larger disk", affected: [.node(id)])
        }
        addControlPlaneConditions(to: &list)
        return NodeObservation(
            links: links(of: id) ?? [], servesApplications: outage == nil, backupAt: machine.backupAt,
            conditions: list.all + dueExpiries.map { $0.condition(at: Clock.wallClockSeconds) },
            hasVault: node.settings.hasVault, outcomes: outcomes)
    }

    func addNodeConditions(_ members: [NodeStatus], to list: inout ConditionList) {
        let own = node.settings.id
        if let haltReason {
            list.add(
                .nodeStopped, .critical, cause: "node \(own) has halted: \(haltReason)",
                remedy: "see its journal", affected: [.node(own)])
        } else if node.isRemoved {
            list.add(
                .nodeStopped, cause: "node \(own) was removed from the cluster and is no longer a member",
                remedy: "stop it", affected: [.node(own)])
        } else {
            addLinkConditions(members.map(\.id), to: &list)
        }
        for member in members { addHealthCondition(of: member.id, to: &list) }
        if haltReason == nil, !node.isRemoved { addQuorumCondition(to: &list) }
        for id in unconfirmedNodes {
            list.add(
                .withdrawalUnconfirmed,
                cause: "node \(id) has not confirmed a withdrawal of access and may still permit it",
                remedy: "repair the node, or stop it with its token hosts and remove it",
                affected: [.node(id)], causedBy: [.node(id)])
        }
        let outdated = node.members(olderThan: node.settings.commandVersion)
        if !outdated.isEmpty {
            list.add(
                .nodeOutdated,
                cause:
                    "node \(outdated.map(\.description).joined(separator: ", ")) runs an older version, so newer features are unavailable",
                remedy: "upgrade it, or remove it if it is permanently down",
                affected: outdated.map(AffectedItem.node))
        }
        for condition in ownObservation.conditions { list.add(condition) }
        for (peer, observation) in peers.sorted(by: { $0.key < $1.key }) {
            for var condition in observation.conditions.prefix(CredentialExpiry.statusLimit) {
                condition.reportedBy = peer
                list.add(condition)
            }
        }
    }

    private func addLinkConditions(_ members: [NodeID], to list: inout ConditionList) {
        let (running, silent) = (members.filter(isRunning), members.filter { !isRunning($0) })
        if !silent.isEmpty {
            list.add(
                .nodeUnreachable, cause: "\(silent.named) cannot be reached",
                remedy: "check 'systemctl status hsmclusterd' there, and the network",
                affected: silent.map(AffectedItem.node))
        }
        for first in running {
            for second in running where first < second {
                // One end may not have reported yet that the link is back.
                let ends = [links(of: first)?.contains(second), links(of: second)?.contains(first)]
                guard ends.contains(false), !ends.contains(true),
                    ends.allSatisfy({ $0 != nil }) || [first, second].contains(node.settings.id)
                else { continue }
                list.add(
                    .linkDown, cause: "the link between nodes \(first) and \(second) is down",
                    remedy: "check the network and the firewall between their peer addresses",
                    affected: [.node(first), .node(second)])
            }
        }
    }

    private func addQuorumCondition(to list: inout ConditionList) {
        let own = node.settings.id
        func add(_ code: Condition.Code, _ cause: String, _ remedy: String, causes: [NodeID] = []) {
            list.add(
                code, code == .noQuorum ? .critical : .warning, cause: cause, remedy: remedy,
                affected: [.node(own)], causedBy: causes.map(AffectedItem.node))
        }
        let unheard = node.voters.filter { $0 != own && !hears($0) }
        let readOnly = node.voters.filter { health(of: $0)?.isStorageImpeded == true }
        if let outage = node.log.condition.outage {
            add(.noQuorum, "changes are not possible: \(outage)", "see 'hsmcluster control-plane status'")
        } else if let awaited = node.log.condition.bootstrapAwaits {
            add(
                .nodeJoining,
                "node \(own) has no stored state and is waiting for node \(awaited.map(\.description).joined(separator: ", "))",
                "a new cluster starts when all its nodes are running and connected")
        } else if node.isForgetful {
            add(
                .nodeJoining, "node \(own) has lost its Raft state",
                "it rejoins as a learner and is then promoted, provided that the other nodes have a quorum")
        } else if node.voters.isEmpty {
            add(.nodeJoining, "node \(own) is waiting to be added", "run 'hsmcluster nodes add \(own) ...'")
        } else if node.log.leader == nil, !node.reachesMajority {
            add(
                .noQuorum, "no quorum: \(node.reachableVoters) of \(node.voters.count) nodes can be reached",
                "restore a majority of the nodes", causes: unheard)
        } else if node.log.leader == nil,
            node.reachableVoters - readOnly.count < node.log.quorum(of: node.voters.count)
        {
            add(
                .noQuorum, "no leader: \(readOnly.named) cannot write to disk", "repair the disks",
                causes: readOnly)
        } else if node.log.leader == nil, health == .noQuorum, node.hasHealthyPeer {
            add(
                .nodeUnhealthy, "node \(own) has no contact with the leader", "check its link to the leader",
                causes: unheard)
        } else if node.log.leader == nil {
            add(
                .noQuorum, "no leader: an election is in progress", "if this lasts, see the nodes' journals",
                causes: unheard)
        }
    }

    private func addHealthCondition(of id: NodeID, to list: inout ConditionList) {
        let isLocal = id == node.settings.id
        func add(_ cause: String, _ remedy: String, isConsequence: Bool = false) {
            list.add(
                .nodeUnhealthy, cause: cause, remedy: remedy, affected: [.node(id)],
                causedBy: isConsequence ? [.node(id)] : [])
        }
        switch health(of: id) {
        case .diskFull:
            add(
                "the disk of node \(id) is full",
                isLocal
                    ? "the node is read-only and cannot lead; it resumes automatically when you free space for \(configuration.stateDirectory)"
                    : "free space there")
        case .diskStalled:
            add(
                "the disk of node \(id) is not completing writes: the node is read-only and cannot lead until it does",
                "check the device of its state directory")
        case .lagging:
            add(
                "node \(id) is behind the other nodes",
                "if this lasts, check its disk and its link to the leader", isConsequence: true)
        case .noQuorum where !isLocal && node.log.leader != nil:
            add(
                "node \(id) has no contact with the leader", "check its link to the leader",
                isConsequence: true)
        case .obsolete, .halted, .removed, .noQuorum, .healthy, nil: break
        }
    }
}
