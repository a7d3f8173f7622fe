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
        let checked = model(of: status)
        let silent = node.voters.filter { !isRunning($0) }
        let doubt = " The state of \(silent.named) is unknown."
        if node.catalog.activeKeyStore?.isSoftware == true,
            !checked.members.values.contains(where: \.hasVault)
        {
            list.add(
                .softwareStoreLocked, cause: "no reachable node has the passphrase of the software key store",
                remedy: "set softwareStore in node.yaml, and restart the node", affected: [.softwareStore])
        }
        // A failing signature says little about key creation, so calls can only make that answer unknown.
        let model = withoutFailingRoutes(checked)
        var (use, creation) = (keyUse(model, &list), keyCreation(checked, status, &list))
        let proven = withoutDoubtfulHSMs(model)
        let untested = AvailabilityAnswer(
            .unknown,
            "Calls fail on \(Set(model.usable).subtracting(proven.usable).sorted().listed()), and no other route there is in use."
        )
        if proven.keyUse != model.keyUse { use = untested }
        if let doubt = doubtAboutCreation(checked, proven, &list) { creation = doubt }
        var next = proven.keyUse == model.keyUse ? proven.nextFailure : untested
        let refusals = RefusedUseReport(node) {
            Set(keysInUse.map { RefusedUseReport.Keys(variant: $0.variant, group: group(of: $0)) })
        }
        refusals.addConditions(to: &list, naming)
        refusals.qualify(&use, &next, usable: model.usable)
        guard mayBeCutOff(model) else {
            return ClusterAvailability(useKeys: use, createKeys: creation, nextFailure: next)
        }
        creation.detail += doubt
        if use.knownState == .no {
            use = AvailabilityAnswer(.unknown, "Not through node \(node.settings.id). \(use.detail)\(doubt)")
            next = AvailabilityAnswer(.unknown, "It depends on \(silent.named).")
        } else {
            next.detail += doubt
        }
        return ClusterAvailability(useKeys: use, createKeys: creation, nextFailure: next)
    }

    private func withoutFailingRoutes(_ model: ServiceModel) -> ServiceModel {
        var model = model
        for name in model.hsms.keys {
            model.hsms[name]?.nodes.removeAll { outcomes(on: $0)?.failing[name] != nil }
        }
        return model
    }

    /// If calls fail on one route while the others are idle, either the route or the HSM may be at fault.
    private func withoutDoubtfulHSMs(_ model: ServiceModel) -> ServiceModel {
        var model = model
        for name in failingEndpoints.keys { model.hsms[name] = nil }
        return model
    }

    /// Nil unless the answer depends on HSMs whose latest calls have failed.
    private func doubtAboutCreation(
        _ checked: ServiceModel, _ proven: ServiceModel, _ list: inout ConditionList
    )
        -> AvailabilityAnswer?
    {
        var proven = proven
        var errors: [EndpointName: String] = [:]
        for case (let name, .deviceError(let error)) in creationFailures where checked.hsms[name] != nil {
            errors[name] = error
            proven.hsms[name]?.isWritable = false
        }
        guard proven.keyCreation != checked.keyCreation else { return nil }
        guard !errors.isEmpty else {
            let names = Set(checked.writable).subtracting(proven.writable).sorted()
            return AvailabilityAnswer(.unknown, "It depends on \(names.listed()), where calls fail.")
        }
        let places = errors.sorted { $0.key < $1.key }.map { "\($0) (\($1))" }.listed()
        list.add(
            .callsFailing, cause: "the latest attempt to create a key has failed on \(places)",
            remedy: "see the HSM's own log", affected: errors.keys.sorted().map(AffectedItem.endpoint))
        return AvailabilityAnswer(.unknown, "The latest attempt has failed on \(places).")
    }

    private func mayBeCutOff(_ model: ServiceModel) -> Bool {
        !model.hasLeader && node.voters.count { !isRunning($0) } >= model.quorum
    }

    private func scope(_ model: ServiceModel) -> String {
        mayBeCutOff(model) ? " through node \(node.settings.id)" : ""
    }

    private var keysInUse: KeyList {
        node.catalog.keysInOrder.filter {
            $0.isInInventory && $0.keyState == .active && node.catalog.recipient(of: $0) == nil
        }
    }

    private func group(of key: ManagedKey) -> ServiceModel.KeyGroup {
        let holders = key.verifiedEndpoints
        guard key.sealed == nil || !holders.isEmpty else { return .init(holders: [], needed: 0) }
        let isConfirmed =
            configuration.resultChecks.masterKeys == .required
            && (key.application == nil || key.application?.masterAlgorithm != nil)
        return .init(holders: holders, needed: isConfirmed ? 2 : 1)
    }

    /// What works according to the health checks.
    private func model(of status: ClusterStatus) -> ServiceModel {
        let (catalog, full) = (node.catalog, fullEndpoints)
        var model = ServiceModel(catalog: catalog)
        for name in catalog.presentEndpoints { model.endpointSites[name] = node.site(ofEndpoint: name) }
        for member in status.nodes where isRunning(member.id) {
            let serves = member.isLocal ? outage == nil : peers[member.id]?.servesApplications != false
            model.members[member.id] = .init(
                site: member.site,
                votes: member.membership == .voter && health(of: member.id)?.isStorageImpeded != true,
                servesApplications: serves && member.witness != true, links: member.links,
                hasVault: member.isLocal ? node.settings.hasVault : peers[member.id]?.hasVault != false)
        }
        for endpoint in status.endpoints where endpoint.state.receivesCalls {
            model.hsms[endpoint.name] = .init(
                nodes: workingNodes(of: endpoint.name),
                isWritable: catalog.isWritable(endpoint.name) && !full.contains(endpoint.name))
        }
        for key in keysInUse { model.keys[group(of: key), default: 0] += 1 }
        // A node that has lost only its link to the leader still hears from the leader's followers.
        model.hasLeader =
            status.quorum || status.nodes.contains { !$0.isLocal && $0.health == NodeHealth.healthy.rawValue }
        model.leader = status.leader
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
            let software =
                model.keys.keys.contains { $0.needed == 0 }
                ? ["Keys in the software key store work only through the API."] : []
            return AvailabilityAnswer(
                .yes, ((usable.isEmpty ? [] : ["On \(usable.listed())."]) + software).joined(separator: " "))
        }
        let groups = model.unusableKeys
        let lost = keysInUse.filter { groups[group(of: $0)] != nil }
        let holders =
            lost.isEmpty
            ? node.catalog.presentEndpoints : Set(groups.keys.flatMap(\.holders)).subtracting(usable).sorted()
        let addition = lost.contains(where: \.isDamaged) ? "" : "add an HSM, or "
        let restoration: String =
            !lost.isEmpty && lost.allSatisfy(node.catalog.hasNeverSource)
            ? "restore the keys on an HSM with the vendor's tools, and run 'hsmcluster endpoints adopt'"
            : "\(addition)restore the keys from a backup"
        let isLocked = groups.keys.contains { $0.needed == 0 }
        let stopped = model.members.filter { !$0.value.servesApplications }.keys
        list.add(
            .keysUnusable, .critical,
            cause: "applications cannot use \(model.keyUse == .no ? "any key" : naming.summary(lost))"
                + scope(model),
            remedy: holders.isEmpty
                ? (isLocked
                    ? "unlock the software key store" : restoration)
                : "bring back \(holders.listed(with: "or"))",
            affected: naming.items(lost),
            causedBy: holders.map(AffectedItem.endpoint) + stopped.map(AffectedItem.node) + [.softwareStore])
        if stopped.count == model.members.count {
            return AvailabilityAnswer(.no, "No reachable node serves applications.")
        }
        if isLocked { return AvailabilityAnswer(model.keyUse, "The software key store is locked.") }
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
        let isLocked = model.minimumReplicas.master == 0 && !model.hasVault
        let state = model.keyCreation
        let kind =
            state != .partly
            ? "keys" : needed == model.minimumReplicas.master || isLocked ? "master keys" : "application keys"
        var reasons: [String] = []
        func block(_ reason: String, remedy: String, causes: [AffectedItem]) {
            reasons.append(reason)
            list.add(
                .keyCreationBlocked, state == .no ? .critical : .warning,
                cause: "\(kind) cannot be created\(scope(model)): \(reason)", remedy: remedy, causedBy: causes
            )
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
        // What a minority sees of HSMs and sites must not lead to advice such as declaring a site down.
        guard !mayBeCutOff(model) else {
            return AvailabilityAnswer(.unknown, "Not through node \(node.settings.id), which has no quorum.")
        }
        if isLocked {
            block("the software key store is locked", remedy: "unlock it", causes: [.softwareStore])
        }
        let separated = model.usable.filter { !writable.contains($0) && model.hsms[$0]?.isWritable == true }
        let full = fullEndpoints.filter(model.usable.contains)
        if state != .yes, !separated.isEmpty {
            block(
                model.leader == nil
                    ? "no node reaches enough HSMs" : "the leader has no route to \(separated.listed())",
                remedy: "repair the links between the nodes",
                causes: separated.flatMap(workingNodes).map(AffectedItem.node))
        } else if writable.count < needed, !full.isEmpty {
            block(
                "\(needed) endpoints must have room for a replica, and only \(writable.count) do",
                remedy: "free space on \(full.listed(with: "or")), or add an endpoint",
                causes: full.map(AffectedItem.endpoint))
        } else if writable.count < needed {
            let names = missing.map {
                "\($0.name)" + ([.faulty, .drained].contains($0.state) ? " (\($0.state))" : "")
            }
            block(
                "\(needed) endpoints must be in service, not \(writable.count)",
                remedy: names.isEmpty ? "add an endpoint" : "bring back \(names.joined(separator: ", "))",
                causes: missing.map { .endpoint($0.name) })
        }
        for site in model.placement.missingSites
        where state != .yes && model.sites.count > 1 && separated.isEmpty {
            block(
                "site \(site) has no HSM in service, and new keys need two sites",
                remedy: "restore it, or run 'hsmcluster sites down \(site)'",
                causes: missing.filter { $0.site == site }.map { .endpoint($0.name) })
        }
        guard state == .yes else {
            if reasons.isEmpty, !writable.isEmpty { return limitedCreation(model, &list) }
            return AvailabilityAnswer(state, "New \(kind) are blocked: \(reasons.joined(separator: "; ")).")
        }
        if let refusal = RecoveryReport(node).labelRefusal {
            return AvailabilityAnswer(.partly, refusal.detail)
        }
        let reach = node.catalog.widestReach(
            of: KeyShape(.defaultMasterKey, isImported: false), among: writable)
        let holders = reach.isEmpty ? writable : reach.sorted()
        return AvailabilityAnswer(
            .yes,
            writable.isEmpty
                ? "In the software key store."
                : "With replicas on \(holders.listed())." + exceptions(to: model))
    }
}
