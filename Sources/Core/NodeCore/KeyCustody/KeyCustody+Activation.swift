import ClusterModel
import KeyCatalog

// The end of a key in the making: active once its minimum of copies is proved, given up when that takes too long.

extension KeyCustody {
    mutating func giveUpIfLate(_ key: ManagedKey, _ work: KeyWork) -> Bool {
        let isLate =
            moment.now - work.takenUpAt > settings.generationDeadline
            + settings.primeSearch(for: key.application)
        guard isLate || isHopeless(key, work) else { return false }
        let verified = key.verifiedEndpoints
        var parts = ["\(verified.count) of \(key.minimumReplicas) required replicas exist"]
        parts += placement(of: key).missingSites.map { "no verified replica in site \($0)" }
        if catalog.awaitsEscrow(key) { parts.append("not wrapped for the recovery key") }
        if let missing = missingImport(key) { parts.append(missing) }
        var failures: [EndpointFailure] = []
        for name in catalog.presentEndpoints {
            let copy = copies[.init(operation: key.operation, endpoint: name)]
            if verified.contains(name) {
                continue
            } else if let failure = copy?.failure?.failure ?? work.failures[name]?.failure {
                failures.append(failure)
                let obstacle =
                    copy == nil || failure.isFinal
                    ? nil : catalog.profile(of: name).obstacle(to: .import, key.variant)
                let source: EndpointName? = copy?.failedStage == .exporting ? copy?.source : nil
                parts.append(
                    "\(name): \(obstacle ?? failure.detail + (source.map { " on \($0)" } ?? ""))")
            } else if !catalog.lacks(key, on: name) {
                continue
            } else if isBlocked(key, on: name, work) {
                parts.append(
                    "\(name): the key is not extractable or cannot be imported; see 'hsmcluster endpoints qualify'"
                )
            } else if !known.isUsable(name) {
                parts.append("\(name): not usable by node \(settings.id)")
            }
        }
        if !isLate {
            if failures.contains(where: \.refusesProof) || failures.isEmpty && isProofRuledOut(key) {
                if changeProof(of: key, work) { return true }
                parts.insert(EndpointFailure.proofReason, at: 0)
            }
            if fallsBackToSingleReplica(key) { return true }
            if failures.isEmpty,
                let obstacle = catalog.policyObstacle(
                    to: key.shape, minimum: key.minimumReplicas, among: catalog.presentEndpoints)
            {
                parts.append(obstacle)
            }
            let isFull = failures.contains(where: \.isFull)
            parts.insert(isFull ? EndpointFailure.fullReason : EndpointFailure.refusedReason(failures), at: 0)
        }
        proposeStep(key.operation, .failKey(key.operation, reason: parts.joined(separator: "; ")))
        return true
    }

    /// Waiting changes nothing once the HSMs that are needed have refused or are full.
    private func isHopeless(_ key: ManagedKey, _ work: KeyWork) -> Bool {
        guard key.generated == nil else {
            let lacking = catalog.presentEndpoints.filter { catalog.lacks(key, on: $0) }
            let open = lacking.filter { !isBlocked(key, on: $0, work) }
            let attainable = key.verifiedEndpoints + open
            guard attainable.count >= key.minimumReplicas else {
                return open.count < lacking.count || isRuledOut(key)
            }
            // A site is not needed once a trial has shown that it cannot hold the key.
            return !placement(on: attainable, able: key.verifiedEndpoints + lacking).missingSites.isEmpty
                && !lacking.contains { awaitsTrial(of: key.variant, on: $0) }
        }
        let able = origins(of: key)
        return able.isEmpty ? isRuledOut(key) : able.allSatisfy { work.failures[$0]?.isFinal == true }
    }

    /// Whether trials that have ended since the request was accepted show that the key cannot get its replicas.
    private func isRuledOut(_ key: ManagedKey) -> Bool {
        guard key.adopted == nil, key.sealed == nil, !key.isSingleReplica else { return false }
        let names = catalog.presentEndpoints
        guard catalog.policyObstacle(to: key.shape, minimum: names.count, among: names) != nil else {
            return false
        }
        let reach = key.generated.map { catalog.reach(of: key.shape, from: $0.endpoint, among: names) }
        return (reach ?? catalog.widestReach(of: key.shape, among: names)).count < key.minimumReplicas
    }

    /// Whether an HSM that has refused its copy may be able to generate the key and export it instead.
    private func hasBetterOrigin(_ key: ManagedKey, _ work: KeyWork) -> Bool {
        guard key.adopted == nil, key.sealed == nil, key.importedCheckValue == nil, isHopeless(key, work)
        else { return false }
        return origins(of: key).contains { name in
            work.failures[name] == nil && catalog.canBeSource(key, on: name)
                && copies[CopyKey(operation: key.operation, endpoint: name)]?.failure?.failure.mayBeRefusal
                    == true
        }
    }

    /// Whether a policy or lack of space keeps a pending key from reaching the endpoint.
    private func isBlocked(_ key: ManagedKey, on name: EndpointName, _ work: KeyWork) -> Bool {
        let copy = copies[CopyKey(operation: key.operation, endpoint: name)]
        if copy?.isUnderWay == true || verifiedPath(of: key, besides: name) != nil { return false }
        if copy?.isBlockedByTarget == true { return true }
        if copy?.wasTried == true, catalog.profile(of: name).has(.noTransportKey) { return true }
        // An object is compared only if the key cannot be sent there, and this one has proved to be another key.
        if case .comparing? = copy?.failedStage, copy?.failure?.failure.kind == .keyMismatch { return true }
        guard key.adopted != nil, key.sources.isEmpty || copy?.failure?.failure.isPolicyRefusal == true else {
            return false
        }
        // The copies of an application's key were looked for before its adoption began.
        return (key.application != nil || endpoints[name]?.scan.map { $0.askedAt >= work.takenUpAt } == true)
            && standingOriginal(of: key, on: name) == nil
    }

    /// Whether activation waits for this endpoint beyond the usual grace: for every path to a shared store, and for an
    /// HSM that could not get the key later.
    private func isAwaited(_ key: ManagedKey, on name: EndpointName) -> Bool {
        let copy = copies[CopyKey(operation: key.operation, endpoint: name)]
        guard known.isUsable(name), catalog.lacks(key, on: name), copy?.isBlockedByTarget != true else {
            return false
        }
        return verifiedPath(of: key, besides: name) != nil
            || key.sources.isEmpty && copy?.wasTried != true
                && (package(of: key, for: name) != nil
                    || key.isUnexportable && standingOriginal(of: key, on: name) != nil)
    }

    private func hasSource(_ key: ManagedKey) -> Bool {
        key.sealed != nil || key.adopted != nil || key.sources.contains { known.canGiveCopies($0) }
            || imports[ImportID(key)] != nil
            || key.verifiedEndpoints.contains { !catalog.otherPaths(of: $0).isEmpty }
    }

    /// The origin's failure, if it has refused every copy that was started, or each was repeatedly wrong. Other
    /// repeated errors of its export count while an origin remains that has not failed.
    private func exportRefusal(of key: ManagedKey, _ work: KeyWork) -> StepFailure? {
        let started = catalog.presentEndpoints.compactMap {
            copies[CopyKey(operation: key.operation, endpoint: $0)]
        }.filter { $0.identity == key.generated?.identity }
        func hasOtherOrigin() -> Bool {
            origins(of: key).contains { $0 != key.generated?.endpoint && work.failures[$0] == nil }
        }
        let isRefused = started.allSatisfy { copy in
            guard !copy.isUnderWay, let failure = copy.failure else { return false }
            return copy.wrongKeys > 2
                || copy.failedStage == .exporting
                    && (failure.isFinal || failure.repetitions > 2 && hasOtherOrigin())
        }
        return isRefused ? started.first?.failure : nil
    }

    private mutating func discard(_ generated: ManagedKey.Generated, of key: ManagedKey) {
        discard(key, by: .discardGenerated(key.operation, identity: generated.identity))
    }

    /// Starts the key again. Idle copies forget their failures; the others end with their responses.
    mutating func discard(_ key: ManagedKey, by command: CatalogCommand) {
        copies = copies.filter { $0.key.operation != key.operation || $0.value.isUnderWay }
        proposeStep(key.operation, command)
    }

    mutating func advanceActivation(_ key: ManagedKey, _ work: KeyWork) {
        guard let generated = key.generated else { return }
        let verified = key.verifiedEndpoints
        // A proof that only a faulty HSM has computed may be wrong, and no correct replica would ever match it.
        if key.sealed == nil, verified == [generated.endpoint],
            catalog.endpoints[generated.endpoint]?.fault != nil
        {
            return discard(generated, of: key)
        }
        if key.sealed == nil, verified.isEmpty, key.replicas[generated.endpoint]?.isDamaged == true {
            let failure = EndpointFailure(.keyMismatch, detail: ManagedKey.Replica.damaged)
            let repeated = stepFailure(after: work.failures[generated.endpoint], failure)
            works[key.operation]?.failures[generated.endpoint] = repeated
            return discard(generated, of: key)
        }
        if placement(of: key).isSufficient(minimumReplicas: key.minimumReplicas)
            && !catalog.awaitsEscrow(key)
            || settings.planted("early-activation")
        {
            let since = work.minimumAt ?? moment.now
            works[key.operation]?.minimumAt = since
            let open = catalog.endpointsInService.filter { name in
                guard catalog.lacks(key, on: name), known.mayBecomeUsable(name), hasSource(key) else {
                    return false
                }
                return copies[.init(operation: key.operation, endpoint: name)]?.wasTried != true
            }
            if moment.now - work.takenUpAt <= settings.generationDeadline,
                catalog.endpointsInService.contains(where: { isAwaited(key, on: $0) })
            {
                return
            }
            guard
                moment.now - since > settings.replicaGrace || open.isEmpty && !awaitAlternativeProofs(of: key)
            else { return }
            return proposeStep(
                key.operation,
                .activateKey(
                    key.operation, identity: generated.identity, keyCheckValue: generated.proof.keyCheckValue)
            )
        }
        if hasBetterOrigin(key, work) {
            let failure = EndpointFailure(.keyNotExtractable, detail: "too few HSMs accept a copy of its key")
            let refusal = stepFailure(after: nil, failure)
            works[key.operation]?.failures[generated.endpoint] = refusal
            return discard(generated, of: key)
        }
        if giveUpIfLate(key, work) { return }
        if key.adopted != nil {
            for name in unsearchedEndpoints(for: [], since: work.takenUpAt)
            where key.application == nil && known.isReachable(name) {
                startScan(name)
            }
        } else if key.sealed == nil, key.importedCheckValue == nil, verified == [generated.endpoint],
            let refusal = exportRefusal(of: key, work)
        {
            works[key.operation]?.failures[generated.endpoint] = refusal
            return discard(generated, of: key)
        }
        guard !hasSource(key) else {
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
