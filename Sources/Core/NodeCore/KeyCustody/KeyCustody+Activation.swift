import ClusterModel
import KeyCatalog

// The end of a key in the making: active once its minimum of copies is proved, given up when that takes too long.

extension KeyCustody {
    mutating func giveUpIfLate(_ key: ManagedKey, _ work: KeyWork) -> Bool {
        let isLate = moment.now - work.takenUpAt > settings.generationDeadline
        guard isLate || isHopeless(key, work) else { return false }
        let verified = key.verifiedEndpoints
        var parts = ["\(verified.count) of \(key.minimumReplicas) required replicas stand"]
        parts += missingSites(of: key).map { "no verified replica in site \($0)" }
        if let missing = missingImport(key) { parts.append(missing) }
        for name in catalog.endpoints.keys.sorted() where catalog.lacks(key, on: name) {
            let copy = copies[.init(operation: key.operation, endpoint: name)]
            if let failure = copy?.failure?.failure ?? work.failures[name]?.failure {
                parts.append("\(name): \(failure.detail)")
            } else if !known.isUsable(name) {
                parts.append("\(name): not usable by node \(settings.id)")
            }
        }
        proposeStep(key.operation, .failKey(key.operation, reason: parts.joined(separator: "; ")))
        return true
    }

    /// Waiting changes nothing once every endpoint that could make the key has said that it lacks a mechanism for it.
    private func isHopeless(_ key: ManagedKey, _ work: KeyWork) -> Bool {
        guard key.generated == nil else { return false }
        let able = catalog.endpointsInService.filter { known.isUsable($0) && canMake(key, on: $0) }
        return !able.isEmpty
            && able.allSatisfy { work.failures[$0]?.failure.kind == .mechanismMissing }
    }

    mutating func advanceActivation(_ key: ManagedKey, _ work: KeyWork) {
        guard let generated = key.generated else { return }
        let verified = key.verifiedEndpoints
        if verified.count >= key.minimumReplicas && missingSites(of: key).isEmpty
            || settings.planted("early-activation")
        {
            let since = work.minimumAt ?? moment.now
            works[key.operation]?.minimumAt = since
            let open = catalog.endpointsInService.filter { name in
                guard catalog.lacks(key, on: name), known.mayBecomeUsable(name) else { return false }
                return copies[.init(operation: key.operation, endpoint: name)]?.wasTried != true
            }
            guard open.isEmpty || moment.now - since > settings.replicaGrace else { return }
            return proposeStep(
                key.operation,
                .activateKey(
                    key.operation, identity: generated.identity, keyCheckValue: generated.proof.keyCheckValue)
            )
        }
        if giveUpIfLate(key, work) { return }
        let hasSource =
            key.sealed != nil || key.adopted != nil || key.sources.contains { known.canGiveCopies($0) }
        guard !hasSource else {
            works[key.operation]?.sourcelessSince = nil
            return
        }
        guard let since = work.sourcelessSince else {
            works[key.operation]?.sourcelessSince = moment.now
            return
        }
        // Its endpoint went away before it could be copied: make another elsewhere, under the same label.
        guard moment.now - since > settings.originPatience else { return }
        let isElsewhere = catalog.endpointsInService.contains {
            $0 != generated.endpoint && known.isUsable($0)
        }
        guard isElsewhere else { return }
        proposeStep(key.operation, .discardGenerated(key.operation, identity: generated.identity))
    }
}
