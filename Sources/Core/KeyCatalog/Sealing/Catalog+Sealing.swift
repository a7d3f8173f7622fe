import ClusterModel

// Decides which keys are sealed, and applies the commands that record the progress. Sealing starts only when every HSM
// can wrap for every other one, because a sealed source that cannot would make repair impossible.

extension ManagedKey {
    /// Whether it is a master key, of any partition, that no application may export.
    package var isSealable: Bool {
        guard state == .usable || state == .pending else { return false }
        return application.map { $0.masterAlgorithm != nil && $0.isExportable != true } ?? true
    }

    /// Since when no HSM lets the key be wrapped for an untrusted key.
    package var sealedSince: Int64? { state == .usable ? sealing?.since : nil }
}

extension Catalog {
    package var sealing: SealingSettings? { recovery.settings?.sealing }

    /// Whether new master keys are sealed.
    package var sealsKeys: Bool { sealing?.activeSince != nil }

    /// The keys that are sealed or could be.
    package var sealableKeys: [ManagedKey] {
        keysInOrder(among: keyIndex.masterKeys.union(keyIndex.masterLabels)).filter {
            $0.isSealable || $0.sealing != nil && $0.state == .usable
        }
    }

    mutating func apply(_ command: SealingCommand, at time: Int64, _ changes: inout [RowChange])
        throws(CatalogRefusal) -> CatalogOutcome
    {
        guard recovery.settings != nil else { throw Self.notEstablished }
        switch command {
        case .enable:
            updateSettings(&changes) { $0.sealing = SealingSettings(activeSince: $0.sealing?.activeSince) }
        case .disable: disableSealing(&changes)
        case .check(let names):
            guard sealing != nil else {
                throw .rule(
                    .conflict, "Sealed replication is off.",
                    "To test an HSM for it, run 'hsmcluster endpoints qualify'.")
            }
            if let unknown = names.first(where: { !sealingEndpoints.contains($0) }) {
                throw .endpointUnknown(unknown)
            }
            for var endpoint in names.compactMap({ endpoints[$0] }) {
                endpoint.isSealingCheckDue = true
                store(endpoint, &changes)
            }
        case .recordEndpoint(let name, var found):
            var endpoint = try presentEndpoint(name)
            guard sealing != nil, endpoint.isEnrolled else { break }
            found.problem = found.problem.map(cut)
            found.trusted = found.trusted.prefix(EndpointSealing.trustedLimit).map(cut)
            (endpoint.sealing, endpoint.isSealingCheckDue) = (found, nil)
            store(endpoint, &changes)
        case .recordReplica(let identity, let name, let isSealed):
            var key = try knownKey(identity.operation)
            guard key.generated?.identity == identity, key.sealing != nil else { break }
            key.replicas[name]?.isSealed = isSealed
            store(key, &changes)
            return .key(key)
        case .finishKey(let operation):
            var key = try knownKey(operation)
            guard key.sealing != nil, key.sealedSince == nil, sealingObstacle(of: key) == nil else { break }
            key.sealing?.since = time
            let cause = recovery.cause
            recovery.cause = cause ?? KeyEvent.Cause(at: time)
            store(key, &changes)
            recovery.cause = cause
            return .key(key)
        }
        guard sealing?.isEnabled == true, !sealsKeys, isReadyToSeal else { return .done }
        updateSettings(&changes) { $0.sealing?.activeSince = time }
        for key in sealableKeys { store(key, &changes) }
        return .done
    }

    private mutating func disableSealing(_ changes: inout [RowChange]) {
        guard sealing != nil else { return }
        updateSettings(&changes) { $0.sealing = SealingSettings(isEnabled: false) }
        // A key without replicas can then be restored to HSMs that cannot seal it.
        for var key in sealableKeys where key.state == .usable && key.verifiedEndpoints.isEmpty {
            key.sealing = nil
            store(key, &changes)
        }
        guard sealableKeys.allSatisfy({ $0.sealing == nil }) else { return }
        updateSettings(&changes) { $0.sealing = nil }
        for var endpoint in presentEndpoints.compactMap({ endpoints[$0] }) {
            (endpoint.sealing, endpoint.isSealingCheckDue) = (nil, nil)
            store(endpoint, &changes)
        }
    }

    /// Runs whenever a key is stored, so that no way to create or change a key can leave it out.
    func updateSealing(of key: inout ManagedKey, was old: ManagedKey?) {
        let isNew = old?.state != .usable && old?.state != .pending
        // What a backup says about the key's former replicas does not hold for the new ones.
        if isNew, key.state == .usable { key.sealing = nil }
        if key.sealing == nil, sealsKeys, key.isSealable {
            key.sealing = KeySealing(since: isNew && key.state == .pending ? key.createdAt : nil)
        }
        guard key.sealing?.since != nil else { return }
        // The value of such a key exists elsewhere, so it is sealed only once that has been ruled out.
        let hasOriginal = key.state == .pending && (key.adopted != nil || key.lifecycle?.copyGroup != nil)
        if key.sealed != nil || hasOriginal
            || key.replicas.values.contains(where: { $0.isSealed == false })
        {
            key.sealing?.since = nil
        }
    }

    /// Why a key that must be sealed is not yet, as far as the catalog shows.
    package func sealingObstacle(of key: ManagedKey) -> String? {
        guard key.state == .usable, !key.verifiedEndpoints.isEmpty else { return "no HSM has a replica" }
        guard key.sealed == nil else { return "the software key store has a copy; remove that store" }
        if let copy = copies(of: key).first(where: {
            [.usable, .pending].contains($0.state) && $0.sealing == nil
        }) {
            return "key \(copy.number) has the same value and is not sealed; destroy and purge that key"
        }
        let open = presentEndpoints.filter { name in
            key.replicas[name].map { $0.isSealed != true } ?? lacks(key, on: name)
        }
        guard !open.isEmpty else { return nil }
        let unsealed = open.filter { key.replicas[$0]?.isSealed == false }
        if !unsealed.isEmpty, key.sources.isEmpty {
            return "no HSM can export it, so its replicas cannot be replaced; generate a new master key"
        }
        if let name = unsealed.first(where: { profile(of: $0).has(.noDestroy) }) {
            return "\(name) does not destroy its unsealed replica"
        }
        return "it waits for \(open.map(\.rawValue).joined(separator: ", "))"
    }
}
