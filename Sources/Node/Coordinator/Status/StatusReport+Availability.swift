import ClusterConfiguration
import ClusterModel
import KeyCatalog
import LogModel
import ManagementModel
import NodeCore

// Answers whether keys can be used and created. A node without a quorum cannot tell whether its peers have failed or
// it is cut off itself, so what depends on them is unknown.

extension StatusReport {
    func availability(of status: ClusterStatus, adding list: inout ConditionList) -> ClusterAvailability {
        guard haltReason == nil, !node.isRemoved, !node.voters.isEmpty else {
            let unknown = AvailabilityAnswer(
                .unknown, "Node \(node.settings.id) is not a working member. Ask another node.")
            return ClusterAvailability(useKeys: unknown, createKeys: unknown, nextFailure: unknown)
        }
        let model = model(of: status)
        let silent = node.voters.filter { !isRunning($0) }
        let doubt = " The state of node \(silent.listed()) is unknown."
        let here = "Not through node \(node.settings.id)"
        var (use, creation) = (keyUse(model, &list), keyCreation(model, status, &list))
        var next = model.nextFailure
        guard !model.hasLeader, silent.count >= model.quorum else {
            return ClusterAvailability(useKeys: use, createKeys: creation, nextFailure: next)
        }
        creation = AvailabilityAnswer(.unknown, "\(here), which has no quorum.\(doubt)")
        if use.knownState == .no {
            use = AvailabilityAnswer(.unknown, "\(here). \(use.detail)\(doubt)")
            next = AvailabilityAnswer(.unknown, "It depends on node \(silent.listed()).")
        } else {
            next.detail += doubt
        }
        return ClusterAvailability(useKeys: use, createKeys: creation, nextFailure: next)
    }

    private var keysInUse: KeyList {
        node.catalog.keysInOrder.filter { $0.isInInventory && $0.keyState == .active }
    }

    private func group(of key: ManagedKey) -> ServiceModel.KeyGroup {
        let holders = key.verifiedEndpoints
        guard key.sealed == nil || !holders.isEmpty else { return .init(holders: [], needed: 0) }
        let isConfirmed =
            configuration.resultChecks.masterKeys == .required
            && (key.application == nil || key.application?.masterAlgorithm != nil)
        return .init(holders: holders, needed: isConfirmed ? 2 : 1)
    }

    private func model(of status: ClusterStatus) -> ServiceModel {
        let catalog = node.catalog
        var model = ServiceModel()
        for member in status.nodes where isRunning(member.id) {
            let serves = member.isLocal ? outage == nil : peers[member.id]?.servesApplications != false
            model.members[member.id] = .init(
                site: member.site,
                votes: member.membership == .voter && health(of: member.id)?.isStorageImpeded != true,
                servesApplications: serves && member.witness != true, links: member.links)
        }
        for endpoint in status.endpoints where endpoint.state == .inService {
            model.hsms[endpoint.name] = .init(
                site: endpoint.site, nodes: workingNodes(of: endpoint.name),
                isWritable: catalog.isWritable(endpoint.name))
        }
        for key in keysInUse { model.keys[group(of: key), default: 0] += 1 }
        // A node that has lost only its link to the leader still hears from the leader's followers.
        model.hasLeader =
            status.quorum || status.nodes.contains { !$0.isLocal && $0.health == NodeHealth.healthy.rawValue }
        model.quorum = node.log.quorum(of: node.voters.count)
        let usual = node.settings.minimumReplicas
        let master = catalog.activeKeyStore.map { $0.isSoftware ? 0 : $0.minimumReplicas } ?? usual
        model.minimumReplicas = (catalog.presentEndpoints.isEmpty ? master : usual, master)
        model.sites = hsmSites(catalog.presentEndpoints).subtracting(catalog.topology.downSites)
        return model
    }

    private func keyUse(_ model: ServiceModel, _ list: inout ConditionList) -> AvailabilityAnswer {
        let usable = model.usable
        guard model.keyUse != .yes else {
            return AvailabilityAnswer(
                .yes, usable.isEmpty ? "In the software key store." : "On \(usable.listed()).")
        }
        let groups = model.unusableKeys
        let lost = keysInUse.filter { groups[group(of: $0)] != nil }
        let holders =
            lost.isEmpty
            ? node.catalog.presentEndpoints : Set(groups.keys.flatMap(\.holders)).subtracting(usable).sorted()
        let stopped = model.members.filter { !$0.value.servesApplications }.keys
        list.add(
            .keysUnusable, .critical,
            cause: "applications cannot use \(model.keyUse == .no ? "any key" : naming.summary(lost))",
            remedy: holders.isEmpty
                ? "add an HSM, or restore the keys from a backup"
                : "bring back \(holders.listed(with: "or"))",
            affected: naming.items(lost),
            causedBy: holders.map(AffectedItem.endpoint) + stopped.map(AffectedItem.node))
        if stopped.count == model.members.count {
            return AvailabilityAnswer(.no, "No reachable node serves applications.")
        }
        return AvailabilityAnswer(
            model.keyUse,
            usable.isEmpty ? "No HSM can be used." : "Too few working HSMs hold \(naming.summary(lost)).")
    }

    private func keyCreation(_ model: ServiceModel, _ status: ClusterStatus, _ list: inout ConditionList)
        -> AvailabilityAnswer
    {
        let (writable, needed) = (
            model.writable, max(model.minimumReplicas.application, model.minimumReplicas.master)
        )
        let missing = status.endpoints.filter { $0.state != .removed && !writable.contains($0.name) }
        let state = model.keyCreation
        let kind =
            state != .partly
            ? "keys" : needed == model.minimumReplicas.master ? "master keys" : "application keys"
        var reasons: [String] = []
        func block(_ reason: String, remedy: String, causes: [AffectedItem]) {
            reasons.append(reason)
            list.add(
                .keyCreationBlocked, state == .no ? .critical : .warning,
                cause: "\(kind) cannot be created: \(reason)", remedy: remedy, causedBy: causes)
        }
        if !model.canCommit {
            let failed = status.nodes.filter {
                model.members[$0.id]?.votes != true || $0.isLocal && !model.hasLeader
            }
            block(
                model.hasLeader
                    ? "too few nodes are connected and can write to their disks" : "there is no leader",
                remedy: "restore the quorum", causes: failed.map { .node($0.id) })
        }
        if writable.count < needed {
            let names = missing.map {
                "\($0.name)" + ([.faulty, .drained].contains($0.state) ? " (\($0.state))" : "")
            }
            block(
                "\(needed) endpoints must be in service, not \(writable.count)",
                remedy: names.isEmpty ? "add an endpoint" : "bring back \(names.joined(separator: ", "))",
                causes: missing.map { .endpoint($0.name) })
        }
        for site in model.missingSites where model.sites.count > 1 {
            block(
                "site \(site) has no HSM in service, and new keys need two sites",
                remedy: "restore it, or run 'hsmcluster sites down \(site)'",
                causes: missing.filter { $0.site == site }.map { .endpoint($0.name) })
        }
        guard state == .yes else {
            return AvailabilityAnswer(state, "New \(kind) are blocked: \(reasons.joined(separator: "; ")).")
        }
        if let refusal = RecoveryReport(node).labelRefusal {
            return AvailabilityAnswer(.partly, refusal.detail)
        }
        return AvailabilityAnswer(
            .yes, writable.isEmpty ? "In the software key store." : "With replicas on \(writable.listed()).")
    }
}
