import ClusterModel
import Failover
import KeyCatalog

// From the intent to a key that one endpoint has and has proved. An attempt is logged before its endpoint is asked, and
// asked for once. If its answer is lost, its object is looked for before another attempt is made.

extension KeyCustody {
    mutating func advanceKeys() {
        for key in catalog.pendingKeys {
            if works[key.operation] == nil {
                works[key.operation] = KeyWork(takenUpAt: moment.now)
            }
            guard let work = works[key.operation], !work.isProposing else { continue }
            if key.generated == nil {
                advanceGeneration(key, work)
            } else {
                advanceActivation(key, work)
            }
        }
    }

    mutating func proposeStep(_ operation: OperationID, _ command: CatalogCommand) {
        works[operation]?.isProposing = true
        propose(command, for: .key(operation))
    }

    private mutating func advanceGeneration(_ key: ManagedKey, _ work: KeyWork) {
        guard !work.isCalling || settings.planted("last-generated-wins") else { return }
        guard work.crashes < RoutedCall.crashLimit else {
            return proposeStep(
                key.operation, .failKey(key.operation, reason: EndpointFailure.crashLimitReason))
        }
        if giveUpIfLate(key, work) { return }
        guard let last = key.attempts.last(where: { !$0.isDiscarded }) else { return beginAttempt(key, work) }
        let isOurs = last.identity.term == term || settings.planted("attempt-reissued")
        if isOurs, !work.issued.contains(last.identity) {
            return generate(key, last)
        }
        lookForEarlierAttempts(key, work)
    }

    /// The usable endpoints on which the key can be created.
    func origins(of key: ManagedKey) -> [EndpointName] {
        catalog.endpointsInService.filter { name in
            guard known.isUsable(name), !isHeldBack(name), canMake(key, on: name) else { return false }
            let profile = catalog.profile(of: name)
            return key.adopted != nil || key.isSingleReplica
                || key.sealing == nil && profile.restrictions?.isEmpty != false
                    && profile.keys?.entry(for: key.variant)?.refusals.allSatisfy { $0.capability.use != nil }
                        != false
                || catalog.reach(of: key.shape, from: name, among: catalog.presentEndpoints).count
                    >= max(1, key.minimumReplicas)
        }
    }

    /// Higher is better: first by how many endpoints the key can reach, then independent HSMs before shared stores.
    private func rank(ofOrigin name: EndpointName, for key: ManagedKey) -> Int {
        let reach = catalog.reach(of: key.shape, from: name, among: catalog.presentEndpoints).count
        // The origin's proof is recorded, and an HSM that reveals derived keys can tell the real check value.
        let tellsCheckValue: Bool =
            KeyProof.isSubstitute(key.importedCheckValue ?? "")
            && !catalog.profile(of: name).has(.noReadableKeys)
        return reach * 8 + (tellsCheckValue ? 4 : 0) + (catalog.canBeSource(key, on: name) ? 2 : 0)
            + (catalog.endpoints[name]?.sharedStore == nil ? 1 : 0)
    }

    private mutating func beginAttempt(_ key: ManagedKey, _ work: KeyWork) {
        let candidates = origins(of: key).filter { name in
            guard let failure = work.failures[name] else { return true }
            return !failure.isFinal && moment.now >= failure.retryAt
        }
        // Prefer endpoints that have not failed, and those that can give copies; spread keys over the rest.
        let fresh = candidates.filter { work.failures[$0] == nil }
        let able = fresh.isEmpty ? candidates : fresh
        let ranks = able.map { rank(ofOrigin: $0, for: key) }
        let choice = zip(able, ranks).filter { $0.1 == ranks.max() }.map(\.0)
        guard !choice.isEmpty else { return }
        let endpoint = choice[Int(key.number % UInt64(choice.count))]
        proposeStep(key.operation, .beginAttempt(key.operation, endpoint: endpoint))
    }

    /// The attempt's entry is committed in this leader's own term: a quorum followed it just now.
    private mutating func generate(_ key: ManagedKey, _ attempt: ManagedKey.Attempt) {
        works[key.operation]?.issued.insert(attempt.identity)
        guard let request = making(key, attempt) else { return }
        call(attempt.endpoint, request, for: .generate(key.operation, attempt))
        works[key.operation]?.isCalling = true
    }

    mutating func generateAnswered(
        _ operation: OperationID, _ attempt: ManagedKey.Attempt,
        _ result: Result<EndpointReply, EndpointFailure>
    ) {
        guard let key = catalog.keys[operation] else { return }
        switch result {
        case .success: prove(key, attempt)
        case .failure(let failure): attemptFailed(operation, attempt.endpoint, failure)
        }
    }

    private mutating func prove(_ key: ManagedKey, _ attempt: ManagedKey.Attempt) {
        call(attempt.endpoint, key.proving(attempt.identity), for: .proveGenerated(key.operation, attempt))
        works[key.operation]?.isCalling = true
    }

    mutating func proofAnswered(
        _ operation: OperationID, _ attempt: ManagedKey.Attempt,
        _ result: Result<EndpointReply, EndpointFailure>
    ) {
        var result = result
        if case .success(.proof(var proof)) = result, proof.keyCheckValue.isEmpty {
            // The check value of an imported key was computed before it was wrapped.
            proof.keyCheckValue = catalog.keys[operation]?.importedCheckValue ?? ""
            if proof.keyCheckValue.isEmpty, mayLackCheckValue(operation, on: attempt.endpoint) {
                proof.keyCheckValue = KeyProof.substituteCheckValue(probe: proof.probe)
            }
            let detail =
                "the HSM cannot compute the check value of a derive-only key; add the use 'encrypt'"
            result =
                proof.keyCheckValue.isEmpty
                ? .failure(EndpointFailure(.mechanismMissing, detail: detail)) : .success(.proof(proof))
        }
        switch result {
        case .success(.proof(let proof)) where !isAsImported(proof, operation),
            .success(.objectProof(let proof, _)) where !isAsImported(proof, operation):
            suspect(attempt.endpoint, with: nil)
            attemptFailed(
                operation, attempt.endpoint,
                EndpointFailure(.keyMismatch, detail: "the imported key has another check value"))
        case .success(.proof(let proof)): recordUnlessDuplicate(operation, attempt, proof)
        case .success(.objectProof(let proof, let attributes)):
            recordGenerated(
                operation,
                .recordGeneratedObject(
                    operation, identity: attempt.identity, endpoint: attempt.endpoint, proof: proof,
                    publicAttributes: attributes, at: moment.wallClock))
        case .success: break
        case .failure(let failure): attemptFailed(operation, attempt.endpoint, failure)
        }
    }

    /// An application does not need the check value, so its key is accepted once no other HSM is left to try. An
    /// operator is first told to add encryption, without which such an HSM computes no card keys.
    private func mayLackCheckValue(_ operation: OperationID, on endpoint: EndpointName) -> Bool {
        guard commonVersion >= KeyProof.substituteVersion, let key = catalog.keys[operation],
            key.template != nil || key.master?.usage.contains(.encrypt) == true
        else { return false }
        return !catalog.endpointsInService.contains {
            $0 != endpoint && known.isUsable($0) && canMake(key, on: $0)
                && works[operation]?.failures[$0] == nil
        }
    }

    mutating func recordGenerated(_ operation: OperationID, _ command: CatalogCommand) {
        works[operation]?.isCalling = false
        proposeStep(operation, command)
    }

    mutating func attemptFailed(
        _ operation: OperationID, _ endpoint: EndpointName, _ failure: EndpointFailure
    ) {
        guard var work = works[operation] else { return }
        work.isCalling = false
        work.endedAt = moment.now
        if failure.isCrash { work.crashes += 1 }
        work.failures[endpoint] = stepFailure(after: work.failures[endpoint], failure)
        works[operation] = work
        noteRefusal(failure, of: operation, by: endpoint)
        notice(
            .warning, "generating on \(endpoint) failed: \(failure.detail)",
            ["endpoint": "\(endpoint)", "kind": failure.kind.rawValue])
    }

    /// An attempt ended without an answer, or a former leader made it: look for its object before another is
    /// made. That only keeps orphans few; a late object can do no harm.
    private mutating func lookForEarlierAttempts(_ key: ManagedKey, _ work: KeyWork) {
        var open = key.attempts.filter { !$0.isDiscarded }
        let mark = work.endedAt ?? work.takenUpAt
        let isOwn = open.last.map { work.issued.contains($0.identity) } ?? false
        // A call that this leader made has ended, by its deadline at the latest. One of a former leader may
        // still be on its way for as long as a call can take.
        let patience = isOwn ? mark : mark + settings.callDeadline
        // An endpoint that refuses, or keeps failing, must not hold up the others.
        open.removeAll {
            work.failures[$0.endpoint].map { $0.failure.isFinal || $0.count > 3 } == true
        }
        var isComplete = true
        for name in Set(open.map(\.endpoint)).sorted() where known.isReachable(name) {
            guard let scan = endpoints[name]?.scan, scan.askedAt >= mark else {
                startScan(name)
                isComplete = false
                continue
            }
            let found = scan.objects.compactMap { KeyIdentity(bytes: $0.identity) }.sorted()
            if let attempt = open.first(where: { $0.endpoint == name && found.contains($0.identity) }) {
                if let failure = work.failures[name], failure.count > 1, moment.now < failure.retryAt {
                    return
                }
                return prove(key, attempt)
            }
            if moment.now >= patience, scan.askedAt < patience { startScan(name) }
            if scan.askedAt < patience { isComplete = false }
        }
        guard isComplete, moment.now >= patience else { return }
        beginAttempt(key, work)
    }
}

/// The work on one pending key.
struct KeyWork: Sendable {
    /// When this leader took it up.
    let takenUpAt: Instant
    /// True while a command about it is on its way through the log.
    var isProposing = false
    /// True while an endpoint is asked to make it, or to prove it.
    var isCalling = false
    /// Attempts that this leader has asked an endpoint for. Each is asked for once.
    var issued: Set<KeyIdentity> = []
    /// When the last attempt of this leader ended without a key in hand.
    var endedAt: Instant?
    /// Where generating failed, with the number of failures and when to try again.
    var failures: [EndpointName: StepFailure] = [:]
    /// The uses with which too few HSMs could verify it.
    var refusedProofs: [UInt64?] = []
    /// The proof of an imported master key, from before it is committed.
    var importedProof: KeyProof?
    /// How many token hosts have crashed while generating it.
    var crashes = 0
    /// When the minimum of verified replicas was reached.
    var minimumAt: Instant?
    /// Since when no endpoint that could give a copy has been usable.
    var sourcelessSince: Instant?
}
