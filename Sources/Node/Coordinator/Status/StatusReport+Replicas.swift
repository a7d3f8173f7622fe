import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Reports missing replicas with their cause, overdue verification, and what an HSM's policy means for a master key.

extension StatusReport {
    /// After how many seconds the verification of a master key, and of any other key, is overdue.
    private static let overdue: (masterKey: Int64, other: Int64) = (180, 86_400)

    /// Keys with the same gap are reported together.
    private struct Gap: Hashable {
        var missing: [EndpointName]
        /// Set if the key is below its minimum.
        var shortage: String?
        var remedy: String
    }

    func addReplicaConditions(to list: inout ConditionList) {
        let catalog = node.catalog
        let isOnTokens = catalog.activeKeyStore?.isSoftware == false
        let keys = catalog.keysInOrder.filter {
            $0.state == .usable && ($0.sealed == nil || isOnTokens) && !$0.isReplaceable
                && catalog.recipient(of: $0) == nil
        }
        let names = catalog.presentEndpoints
        var gaps: [Gap: [Int]] = [:]
        for (position, key) in keys.enumerated() {
            if let gap = gap(of: key, among: names) { gaps[gap, default: []].append(position) }
        }
        for (gap, positions) in gaps.sorted(by: { $0.value[0] < $1.value[0] }) {
            let (lacking, isOne) = (positions.lazy.map { keys[$0] }, positions.count == 1)
            let problem =
                gap.shortage.map { "\(isOne ? "is" : "are") \($0)" }
                ?? "\(isOne ? "lacks" : "lack") a replica on \(gap.missing.map(\.rawValue).joined(separator: ", "))"
            list.add(
                .replicasMissing, cause: "\(naming.summary(lacking)) \(problem)", remedy: gap.remedy,
                affected: naming.items(lacking), causedBy: gap.missing.map(AffectedItem.endpoint))
        }
        addUnredundant(keys, to: &list)
        addHandedOver(to: &list)
        for endpoint in names.compactMap({ catalog.endpoints[$0] }) {
            let (item, remedy) = (
                [AffectedItem.endpoint(endpoint.name)], "run 'hsmcluster endpoints check \(endpoint.name)'"
            )
            addUnsupported(keys, on: endpoint.name, to: &list)
            let damaged = keys.filter { $0.replicas[endpoint.name]?.isDamaged == true }
            if !damaged.isEmpty {
                list.add(
                    .replicaDamaged,
                    cause:
                        "\(endpoint.name) has a damaged replica of \(naming.summary(damaged)), which is not used",
                    remedy: damaged.allSatisfy(catalog.hasNeverSource)
                        ? "no HSM can export the key, so \(Self.vendorRemedy)"
                        : "it is replaced automatically if another HSM can export the key; otherwise run 'hsmcluster backups restore'",
                    affected: naming.items(damaged), causedBy: item)
            }
            if let problem = endpoint.verification?.copyProblem, !gaps.isEmpty {
                list.add(
                    .replicasMissing, cause: "copying keys to \(endpoint.name) fails: \(problem)",
                    remedy: remedy, affected: item, causedBy: item)
            }
            if let cause = overdueVerification(endpoint, keys) {
                // Only a leader verifies.
                list.add(
                    .verificationOverdue, cause: cause, remedy: remedy, affected: item,
                    causedBy: item + (node.log.leader == nil ? [.node(node.settings.id)] : []))
            }
        }
    }

    private static let vendorRemedy: String = "copy or restore it with the vendor's tools"

    /// Keys that cannot leave their one HSM. Their owners have accepted that, so it is no fault.
    private func addUnredundant(_ keys: KeyList, to list: inout ConditionList) {
        let catalog: Catalog = node.catalog
        for name in catalog.presentEndpoints {
            let single: KeyList = keys.filter {
                $0.isInInventory && $0.minimumReplicas < 2 && $0.verifiedEndpoints == [name]
                    && catalog.hasNeverSource($0)
            }
            guard !single.isEmpty else { continue }
            let rotation: String =
                single.contains(where: \.countsAsMasterKey)
                ? "generate a new master key and update the cards" : "replace the keys with new ones"
            list.add(
                .keysNotRedundant, .info,
                cause: "not redundant, because \(name) cannot export them: \(naming.summary(single))",
                remedy: "copy them to another HSM with the vendor's tools, or \(rotation)",
                affected: [.endpoint(name)] + naming.items(single))
        }
    }

    private func addHandedOver(to list: inout ConditionList) {
        let catalog: Catalog = node.catalog
        for name in catalog.endpoints.values.filter({ !$0.isInService }).map(\.name).sorted() {
            let gone: KeyList = catalog.keysInOrder.filter {
                $0.isInInventory && catalog.recipient(of: $0) == name
            }
            guard !gone.isEmpty else { continue }
            list.add(
                .keysHandedOver, .info,
                cause:
                    "no longer served, because \(name) was handed over with the last replica: \(naming.summary(gone))",
                remedy:
                    "to move back in, run 'hsmcluster endpoints enable \(name)' and adopt the token again",
                affected: naming.items(gone))
        }
    }

    /// What would stop working if the endpoint left service; nil if nothing would.
    func outage(byDraining name: EndpointName) -> String? {
        let serving: [EndpointName] = node.catalog.endpointsInService
        guard serving.contains(name) else { return nil }
        guard serving.count > 1 else {
            return "\(name) is the last HSM in service. Draining it stops all cryptographic operations."
        }
        let working: [EndpointName] = serving.filter {
            $0 != name && node.isReachable($0) && node.damage(of: $0) == nil
        }
        let stopped: KeyList = node.catalog.keysInOrder.filter { key in
            (key.isInInventory && key.keyState != .suspended || key.requestID.generatesStorageKey)
                && key.replicas[name]?.isVerified == true
                && !key.verifiedEndpoints.contains(where: working.contains)
        }
        guard !stopped.isEmpty else { return nil }
        let names: String = KeyNaming(catalog: node.catalog, showsInventory: true).summary(stopped)
        return "\(name) has the last working replica of \(names). Draining it stops the use of "
            + (stopped.count == 1 ? "this key." : "these \(stopped.count) keys.")
    }

    private func gap(of key: ManagedKey, among names: [EndpointName]) -> Gap? {
        let (catalog, verified) = (node.catalog, key.verifiedEndpoints)
        let missing = names.filter { catalog.lacks(key, on: $0) }
        guard verified.count >= key.minimumReplicas else {
            return Gap(
                missing: missing,
                shortage: "stored on only \(verified.count) of the required \(key.minimumReplicas) endpoints",
                remedy: catalog.hasNeverSource(key) && !key.shape.isImported
                    ? "no HSM can export it, so \(Self.vendorRemedy)"
                    : key.isDamaged
                        ? "restore it with 'hsmcluster backups restore'" : "bring back or add an endpoint")
        }
        guard !missing.isEmpty else { return nil }
        if key.sealed != nil || !key.sources.isEmpty
            || missing.contains(where: { catalog.otherPaths(of: $0).contains(where: verified.contains) })
        {
            return Gap(missing: missing, remedy: "it is copied automatically to each reachable endpoint")
        }
        // An internal key that is deliberately kept on one HSM needs no action.
        guard !key.isInternal || key.minimumReplicas > 1, !key.isUnexportableStorageKey else { return nil }
        let remedy =
            key.shape.isImported && key.application == nil
            ? "import it again with 'hsmcluster master-keys import'"
            : catalog.hasNeverSource(key)
                ? Self.vendorRemedy : "restore it from a backup or with the vendor's tools"
        return Gap(missing: missing, remedy: "no HSM can export it, so \(remedy)")
    }

    private func overdueVerification(_ endpoint: EndpointRecord, _ keys: KeyList) -> String? {
        guard endpoint.isInService, endpoint.verification != nil || endpoint.profile?.restrictions != nil
        else { return nil }
        let verification = endpoint.verification ?? ReplicaVerification()
        let now = Clock.wallClockSeconds
        let times = keys.compactMap { key -> Int64? in
            guard let replica = key.replicas[endpoint.name], replica.isVerified else { return nil }
            let isMasterKey = key.application == nil
            let time = verification.time(of: replica, isMasterKey: isMasterKey)
            return now - time > (isMasterKey ? Self.overdue.masterKey : Self.overdue.other) ? time : nil
        }
        return times.min().map {
            "verification of \(times.count) replicas on \(endpoint.name) is overdue (last verified "
                + "\(Timestamp.text(secondsSince1970: $0)))"
        }
    }
}

extension MasterKeyStatus {
    /// Adds what follows from the endpoints: verification times, and uses that differ on the HSMs.
    func completed(_ key: MasterKey, _ endpoints: some Collection<EndpointRecord>) -> MasterKeyStatus {
        var status = self
        let requested = key.template.map { KeyUsage(permittedBy: $0) } ?? key.usage
        var (widened, hiding): ([String], [String]) = ([], [])
        for index in replicas.indices {
            guard let endpoint = endpoints.first(where: { $0.name == replicas[index].endpoint }),
                let replica = key.replicas[endpoint.name]
            else { continue }
            if let time = endpoint.verification?.time(of: replica, isMasterKey: true) {
                status.replicas[index].verifiedAt = Timestamp.text(secondsSince1970: time)
            }
            let encrypts = endpoint.profile?.level == .encrypts && key.usage.contains(.derive)
            let added = key.usage.union(encrypts ? .encrypt : []).subtracting(requested)
            status.replicas[index].addedUse = added.isEmpty ? nil : added.words
            if added.contains(.encrypt) { widened.append(endpoint.name.rawValue) }
            if endpoint.profile?.has(.noReadableKeys) == true { hiding.append(endpoint.name.rawValue) }
        }
        status.minimumReplicas = key.adopted?.minimumReplicas
        var notes: [String] = []
        if key.isUnexportable, key.verifiedEndpoints.count == 1 {
            notes.append("The key is not redundant, because its HSM cannot export it.")
        }
        if !widened.isEmpty {
            notes.append(
                "The replicas on \(widened.joined(separator: ", ")) also have CKA_ENCRYPT, because these HSMs cannot "
                    + "derive. Applications of the cluster do not get this use.")
        }
        if !hiding.isEmpty {
            notes.append(
                "Derived keys cannot be read on \(hiding.joined(separator: ", ")), so computing card keys there needs the "
                    + "use 'encrypt', which this key \(key.usage.contains(.encrypt) ? "has" : "does not have")."
            )
        }
        status.notes = notes.isEmpty ? nil : notes
        return status
    }
}
