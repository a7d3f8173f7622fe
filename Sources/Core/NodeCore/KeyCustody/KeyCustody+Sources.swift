import ClusterModel
import KeyCatalog

// Keeps `replicas.sources` sources of every key, and one in each site. A missing source is replaced by promoting a
// restricted replica. The failure of an HSM alone promotes nothing, because each source widens the key's exposure.

extension KeyCustody {
    /// The sources that can send the key now. Faulty HSMs come last, in case they have the only copy.
    func sources(of key: ManagedKey, for target: EndpointName) -> [EndpointName] {
        let able = key.sources.filter {
            known.canGiveCopies($0) && catalog.canSend(key, from: $0, to: target)
        }
        let healthy = able.filter { catalog.endpoints[$0]?.fault == nil }
        return healthy + able.filter { !healthy.contains($0) }
    }

    func sourceStep(_ key: ManagedKey, _ identity: KeyIdentity, round: Int) -> MaintenanceStep? {
        guard key.state == .usable else { return nil }
        let lasting = catalog.lastingSources(of: key)
        let standby = (key.lifecycle?.standbySources ?? []).filter {
            // Restricting one path of a shared store would restrict all of them.
            known.isUsable($0) && catalog.endpoints[$0]?.sharedStore == nil
        }
        if let step = promotion(key, identity, lasting, round: round) { return step }
        guard lasting.count >= key.repairSources else { return nil }
        if let name = standby.first(where: { !lasting.contains($0) }) {
            return (name, .restrict(identity: identity.bytes), .restrict(name))
        }
        for name in standby {
            let others = lasting.filter { $0 != name }
            guard others.count >= key.repairSources, others.allSatisfy(known.isUsable),
                !addsSite(name, to: others)
            else { continue }
            return confirmation(key, identity, of: others, demoting: name)
        }
        return nil
    }

    private func addsSite(_ name: EndpointName, to sources: [EndpointName]) -> Bool {
        known.endpointSites[name].map { site in !sources.contains { known.endpointSites[$0] == site } }
            ?? false
    }

    private func promotion(
        _ key: ManagedKey, _ identity: KeyIdentity, _ lasting: [EndpointName], round: Int
    ) -> MaintenanceStep? {
        let restricted = key.verifiedEndpoints.filter {
            !lasting.contains($0) && known.isUsable($0) && catalog.canBeSource(key, on: $0)
                && !catalog.profile(of: $0).has(.noDestroy)
        }
        var targets = restricted.filter { addsSite($0, to: lasting) }
        if targets.isEmpty, lasting.count < key.repairSources { targets = restricted }
        guard let target = targets.rotated(round), let destination = catalog.destination(of: key, on: target)
        else {
            return nil
        }
        // A copy that is about to be made becomes the missing source without replacing an object.
        let isCopyDue = known.allEndpointNames.contains { name in
            catalog.lacks(key, on: name) && (known.isUsable(name) || known.isFilling(name))
                && catalog.undeclaredTwin(of: name) == nil
                && copies[CopyKey(operation: key.operation, endpoint: name)]?.wasTried != true
        }
        let sources = sources(of: key, for: target)
        guard !isCopyDue, let source = sources.rotated(round / targets.count) else { return nil }
        return (source, key.export(identity, to: destination), .exportForPromotion(target))
    }

    private func confirmation(
        _ key: ManagedKey, _ identity: KeyIdentity, of sources: [EndpointName], demoting name: EndpointName
    ) -> MaintenanceStep? {
        guard let source = sources.first, let destination = catalog.destination(of: key, on: source) else {
            return nil
        }
        return (
            source, key.export(identity, to: destination),
            .confirmSource(source, then: Array(sources.dropFirst()), demoting: name)
        )
    }

    mutating func sourceAnswered(
        _ key: ManagedKey, _ generated: ManagedKey.Generated, _ purpose: KeyMaintenance, failures: Int,
        _ result: Result<EndpointReply, EndpointFailure>
    ) {
        guard key.state == .usable else { return }
        let identity = generated.identity
        switch (purpose, result) {
        case (.exportForPromotion(let target), .success(.wrapped(let wrapped))):
            let request = EndpointRequest.promote(
                key.specification(identity), wrapped, challenge: key.challenge, proof: generated.proof)
            start((target, request, .promote(target)), identity)
        case (.promote(let target), .success):
            proposeUpkeep(
                maintenanceName(key),
                .recordReplica(
                    key.operation, identity: identity, endpoint: target, proof: generated.proof,
                    isExtractable: true,
                    at: moment.wallClock))
        case (.confirmSource(let source, let rest, let name), .success):
            start((source, key.proving(identity), .proveSource(source, then: rest, demoting: name)), identity)
        case (.proveSource(let source, _, _), .success) where generated.proof.isReproduced(by: result) != true:
            recovery.retries[key.operation]?.count += 1
            suspect(source, with: key.operation)
        case (.proveSource(_, [], let name), .success):
            proposeRecovery(maintenanceName(key), .demoteSource(key.operation, name))
        case (.proveSource(_, let rest, let name), .success):
            if let step = confirmation(key, identity, of: rest, demoting: name) { start(step, identity) }
        case (.restrict(let name), .success):
            proposeRecovery(maintenanceName(key), .sourceRestricted(key.operation, name))
        case (_, .failure(let failure)) where failures == 1:
            notice(
                .warning, "cannot adjust the sources of \(catalog.qualifiedName(of: key)): \(failure.detail)")
        default: break
        }
    }
}
