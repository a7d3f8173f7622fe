import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Reports missing replicas with their cause, overdue verification, and what an HSM's policy means for a master key.

extension StatusReport {
    /// After how many seconds the verification of a master key, and of any other key, is overdue.
    private static let overdue: (masterKey: Int64, other: Int64) = (180, 86_400)
    /// How many keys are named in the warnings; the rest are counted.
    private static let namedKeys = 20

    var replicaWarnings: [String] {
        let catalog = node.catalog
        let isOnTokens = catalog.activeKeyStore?.isSoftware == false
        let keys = catalog.keysInOrder.filter { $0.state == .usable && ($0.sealed == nil || isOnTokens) }
        let names = catalog.presentEndpoints
        let incomplete = keys.compactMap { key -> String? in
            let verified = key.verifiedEndpoints.count
            guard verified >= key.minimumReplicas else {
                return
                    "\(key.label) is stored on only \(verified) endpoints; the minimum is \(key.minimumReplicas)"
            }
            let missing = names.filter { catalog.lacks(key, on: $0) }
            guard !missing.isEmpty else { return nil }
            let canArrive =
                key.sealed != nil || !key.sources.isEmpty
                || missing.contains {
                    catalog.otherPaths(of: $0).contains(where: key.verifiedEndpoints.contains)
                }
            // An internal key that is deliberately kept on one HSM needs no action.
            guard canArrive || !key.isInternal || key.minimumReplicas > 1 else { return nil }
            return "\(key.label) lacks a replica on \(missing.map(\.rawValue).joined(separator: ", ")); "
                + (canArrive
                    ? "it is copied automatically to each reachable endpoint"
                    : "no HSM can export it"
                        + (key.shape.isImported && key.application == nil
                            ? ", so import it again with 'hsmcluster masterkey import'" : ""))
        }
        var warnings = [shortageWarning].compactMap(\.self) + incomplete.prefix(Self.namedKeys)
        if incomplete.count > Self.namedKeys {
            warnings.append("\(incomplete.count - Self.namedKeys) more keys lack replicas")
        }
        for endpoint in names.compactMap({ catalog.endpoints[$0] }) {
            if catalog.undeclaredTwin(of: endpoint.name) != nil, let reason = endpoint.reason {
                warnings.append("endpoint \(endpoint.name) is not used: \(reason)")
            }
            if let problem = endpoint.verification?.copyProblem, !incomplete.isEmpty {
                warnings.append("copying keys to \(endpoint.name) fails: \(problem)")
            }
            if let warning = overdueWarning(endpoint, keys) { warnings.append(warning) }
        }
        return warnings
    }

    /// Existing keys work with one HSM, so nothing else shows this before a request for a new key fails.
    private var shortageWarning: String? {
        let catalog = node.catalog
        let inService = catalog.endpointsInService
        guard let store = catalog.activeKeyStore, !store.isSoftware, inService.count < store.minimumReplicas
        else { return nil }
        let missing = catalog.presentEndpoints.filter { !inService.contains($0) }
            .map { name in
                let record = catalog.endpoints[name]
                return
                    "\(name)\(record?.fault != nil ? " (faulty)" : record?.withdrawal == .drained ? " (drained)" : "")"
            }
        return
            "keys cannot be created: \(store.minimumReplicas) endpoints must be in service, not \(inService.count); "
            + (missing.isEmpty ? "add an endpoint" : "bring back \(missing.joined(separator: ", "))")
    }

    private func overdueWarning(_ endpoint: EndpointRecord, _ keys: KeyList) -> String? {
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
                + "\(Timestamp.text(secondsSince1970: $0))); run 'hsmcluster endpoints check \(endpoint.name)'"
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
        var notes: [String] = []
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
