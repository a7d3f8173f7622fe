import ClusterModel
import KeyCatalog

// Keeps the capability records current. A refusal in service never changes a record itself, because a client's input
// may be its cause. It only has the key variant tried, one at a time on each HSM and at a limited rate.

/// The key trials of one endpoint.
struct KeyTrialState: Sendable {
    struct History: Sendable {
        var endedAt: Instant
        var usesTriedAt: Instant?
        /// How many trials in a row have failed or had doubtful results.
        var doubts: Int = 0
        /// The HSM has refused such a key too soon after that trial for another one.
        var isQuestioned: Bool = false
    }

    struct Trial: Equatable, Sendable {
        var variant: KeyVariant
        var scope: KeyTrialRequest.Scope
        /// See `KeyTrialRequest.replication`.
        var skipsReplication: Bool
    }

    struct VariantUse: Hashable, Sendable {
        var variant: KeyVariant
        var use: MechanismUse
    }

    /// The first one is running if `startedAt` is set.
    var queue: [Trial] = []
    var startedAt: Instant?
    var history: [KeyVariant: History] = [:]
    var reviewAt: Instant?
    /// The uses that calls have found refused, in the order of their reports, until their trial begins.
    var untriedUses: [VariantUse] = []
    /// When those trials began. Entries are dropped when the use may be tried again.
    var triedUses: [VariantUse: Instant] = [:]

    func untriedUses(of variant: KeyVariant) -> [MechanismUse] {
        untriedUses.filter { $0.variant == variant }.map(\.use)
    }

    mutating func startTrial(at now: Instant) {
        startedAt = now
        guard let trial = queue.first, trial.scope == .uses else { return }
        for use in untriedUses where use.variant == trial.variant { triedUses[use] = now }
        untriedUses.removeAll { $0.variant == trial.variant }
    }
}

extension KeyCustody {
    /// The shortest time between two trials of a variant that refused calls cause.
    private static let useTrialPause: Duration = .seconds(3_600)
    /// The same if a refused use has not been tried in that time.
    private static let newUsePause: Duration = .seconds(10)
    /// PKCS#11 does not announce a change of policy, so refusals are tried again after this time.
    static let refusalLifetime: Duration = .seconds(86_400)
    private static let queuedTrials: Int = 32

    /// The revision of a token that can be tried now.
    private func trialRevision(of name: EndpointName) -> String? {
        guard supportsCapabilities, let endpoint = catalog.endpoints[name], endpoint.takesPart,
            endpoint.fault == nil,
            endpoint.profile?.level == .keeps ? setsDefaults(endpoint) : endpoint.profile?.restrictions != nil
        else { return nil }
        return known.reachableToken(at: name)?.revision
    }

    /// An HSM that exchanges no keys gets no trials, except for one that makes it the oldest HSM of a cluster that has
    /// no others. If it won that place among HSMs that were added together, generated session keys could not fail over.
    private func setsDefaults(_ endpoint: EndpointRecord) -> Bool {
        endpoint.templateDefaults == nil
            && known.allEndpointNames.allSatisfy { name in
                catalog.endpoints[name].map { !$0.takesPart || $0.profile?.level == .keeps } ?? false
            }
    }

    mutating func advanceKeyTrials() {
        for name in known.allEndpointNames {
            guard let revision = trialRevision(of: name), !isTrying(name) else { continue }
            queueRenewals(on: name, revision: revision)
            guard let next = endpoints[name]?.keyTrials.queue.first else { continue }
            let request: KeyTrialRequest = request(for: next, on: name, revision: revision)
            endpoints[name]?.keyTrials.startTrial(at: moment.now)
            call(name, .hsm(.tryKey(request)), for: .tryKey(name))
        }
    }

    /// The search for primes takes seconds, and some HSMs serve no other call meanwhile.
    func avoidsGeneration(of variant: KeyVariant) -> Bool { variant.kind == .rsa }

    private func request(for trial: KeyTrialState.Trial, on name: EndpointName, revision: String)
        -> KeyTrialRequest
    {
        let profile: EndpointProfile = catalog.profile(of: name)
        var request: KeyTrialRequest = KeyTrialRequest(
            trial.variant, scope: trial.scope, usesTokenObjects: false, profile: profile)
        // Otherwise a new HSM would seem to differ from the others of its make.
        let refused: [MechanismUse] = entries(measuredWith: revision).filter { $0.variant == trial.variant }
            .flatMap(\.refusedUses)
        let untried: [MechanismUse] = endpoints[name]?.keyTrials.untriedUses(of: trial.variant) ?? []
        request.uses = (request.uses ?? []) + refused + untried
        guard trial.skipsReplication else { return request }
        var known: KeyCapabilities = KeyCapabilities(trial.variant)
        if let entry = profile.keys?.entry(for: trial.variant), !entry.replicationRefusals.isEmpty {
            // Outdated refusals must not be recorded as current.
            guard entry.revision == revision else { return request }
            (known.refusals, known.isDoubtful) = (entry.replicationRefusals, entry.isDoubtful)
        }
        request.replication = known
        return request
    }

    private func entries(measuredWith revision: String) -> [KeyCapabilities] {
        catalog.presentEndpoints.flatMap { catalog.profile(of: $0).keys ?? [] }.filter {
            $0.revision == revision
        }
    }

    /// Routing presumes that an HSM refuses what another with its firmware has refused, whereas the status reports
    /// only what was measured. A trial settles which of them is right.
    private mutating func queuePresumedRefusals(on name: EndpointName, revision: String) {
        let profile: EndpointProfile = catalog.profile(of: name)
        for entry in entries(measuredWith: revision)
        where !entry.refusedUses.isEmpty && profile.hasUntriedUses(of: entry.variant)
            && profile.holds(entry.variant)
        {
            if keyVariants == nil {
                keyVariants = Set(Set(catalog.keys.values.lazy.map(\.variant)).flatMap(\.withDerivedKeys))
            }
            if keyVariants?.contains(entry.variant) == true { queueUseTrial(of: entry.variant, on: name) }
        }
    }

    private func isTrying(_ name: EndpointName) -> Bool {
        endpoints[name]?.keyTrials.startedAt != nil
            || !upkeep.isEmpty
                && (upkeep.contains("qualify \(name)") || upkeep.contains("capabilities \(name)"))
    }

    private mutating func queueRenewals(on name: EndpointName, revision: String) {
        guard endpoints[name]?.keyTrials.reviewAt.map({ moment.now >= $0 }) != false else { return }
        endpoints[name, default: EndpointCare()].keyTrials.reviewAt = moment.now + .seconds(1)
        for untried in endpoints[name]?.keyTrials.untriedUses ?? [] {
            queueUseTrial(of: untried.variant, on: name)
        }
        queuePresumedRefusals(on: name, revision: revision)
        var entries: [KeyCapabilities] = catalog.profile(of: name).keys ?? []
        // The status predicts key creation for this variant.
        if entries.entry(for: .defaultMasterKey) == nil { entries.append(KeyCapabilities(.defaultMasterKey)) }
        for entry in entries {
            let history: KeyTrialState.History? = endpoints[name]?.keyTrials.history[entry.variant]
            let (age, doubts): (Duration, Int) = (
                moment.now - (history?.endedAt ?? since), history?.doubts ?? 0
            )
            let pause: Duration = Qualification.pause(afterDoubts: max(0, doubts - 1))
            let isDue: Bool =
                entry.revision != revision
                ? doubts == 0 || age >= pause
                : !entry.refusals.isEmpty && age >= (entry.isDoubtful == true ? pause : Self.refusalLifetime)
            let isQuestioned: Bool = history?.isQuestioned == true && age >= pause
            let isLost: Bool =
                endpoints[name]?.losses.variants[entry.variant]?.isRetestDue(
                    after: history?.endedAt, shortestPause: pause, at: moment.now) == true
            guard isDue || isQuestioned || isLost else { continue }
            queueTrial(
                of: entry.variant, .replication, on: name,
                concernsOnlyUses: !isQuestioned && entry.revision == revision
                    && entry.replicationRefusals.isEmpty)
        }
    }

    private mutating func queueTrial(
        of variant: KeyVariant, _ scope: KeyTrialRequest.Scope, on name: EndpointName, concernsOnlyUses: Bool
    ) {
        // The new entry replaces the old one, so it must cover as much.
        let hasRefusedUses: Bool =
            catalog.profile(of: name).keys?.entry(for: variant)?.refusedUses.isEmpty == false
        let trial: KeyTrialState.Trial = KeyTrialState.Trial(
            variant: variant, scope: hasRefusedUses ? .uses : scope,
            skipsReplication: concernsOnlyUses && avoidsGeneration(of: variant))
        let state: KeyTrialState = endpoints[name]?.keyTrials ?? KeyTrialState()
        guard trialRevision(of: name) != nil, state.queue.count < Self.queuedTrials,
            !state.queue.contains(trial)
        else { return }
        endpoints[name, default: EndpointCare()].keyTrials.queue.append(trial)
        isDirty = true
    }

    mutating func keyTrialAnswered(_ name: EndpointName, _ result: Result<EndpointReply, EndpointFailure>) {
        guard var state = endpoints[name]?.keyTrials, state.startedAt != nil else { return }
        let trial: KeyTrialState.Trial = state.queue.removeFirst()
        let variant: KeyVariant = trial.variant
        var history: KeyTrialState.History =
            state.history[variant] ?? KeyTrialState.History(endedAt: moment.now)
        // Refusals that were not tried again keep their age.
        let keepsRefusals: Bool =
            trial.skipsReplication
            && catalog.profile(of: name).keys?.entry(for: variant)?.replicationRefusals.isEmpty == false
        if !keepsRefusals { history.endedAt = moment.now }
        if !trial.skipsReplication { history.isQuestioned = false }
        history.doubts += 1
        if trial.scope == .uses { history.usesTriedAt = moment.now }
        switch result {
        case .success(.hsm(.triedKey(var entry, _))) where catalog.endpoints[name]?.fault == nil:
            // Nodes can have different versions of the module.
            if entry.isDoubtful != true, entry.revision == trialRevision(of: name) { history.doubts = 0 }
            let earlier: KeyCapabilities? = catalog.profile(of: name).keys?.entry(for: variant)
            // An operator's trial may have recorded some meanwhile.
            if trial.scope == .replication { entry.keepRefusedUses(of: earlier) }
            if entry != earlier {
                proposeUpkeep("capabilities \(name)", .hsm(.recordCapabilities(name, [entry])))
            }
        case .success: break
        case .failure(let failure):
            // A module that crashes in a trial must not be made to do so every minute.
            if failure.isCrash { history.doubts = Int(Int16.max) }
            notice(
                .warning, "the trial of \(variant.name) keys on \(name) failed: \(failure.detail)",
                ["endpoint": "\(name)"])
        }
        (state.history[variant], state.startedAt) = (history, nil)
        endpoints[name]?.keyTrials = state
    }

    /// Whether the record of this variant is about to be updated.
    func awaitsTrial(of variant: KeyVariant, on name: EndpointName) -> Bool {
        trialRevision(of: name) != nil
            && (upkeep.contains("capabilities \(name)")
                || endpoints[name]?.keyTrials.queue.contains { $0.variant == variant } == true)
    }

    /// A new endpoint enters service after the first attempt, so that its status and its template defaults are right
    /// from the start. That takes long on a distant HSM, so a cluster that needs the endpoint waits only briefly.
    func awaitsFirstTrial(_ name: EndpointName) -> Bool {
        let state: KeyTrialState? = endpoints[name]?.keyTrials
        guard trialRevision(of: name) != nil, catalog.profile(of: name).keys == nil,
            state?.history[.defaultMasterKey]?.doubts ?? 0 == 0
        else { return false }
        let isNeeded: Bool =
            catalog.keys.isEmpty || catalog.endpointsInService.count < settings.minimumReplicas
        return !isNeeded || moment.now - (state?.startedAt ?? moment.now) < .seconds(2)
    }

    // MARK: Refusals

    /// The HSM has refused to create or copy such a key, or its record says that it would.
    mutating func question(_ variant: KeyVariant, on name: EndpointName) {
        if let history = endpoints[name]?.keyTrials.history[variant],
            moment.now - history.endedAt < Qualification.pause(afterDoubts: max(0, history.doubts - 1))
        {
            endpoints[name]?.keyTrials.history[variant]?.isQuestioned = true
            return
        }
        queueTrial(of: variant, .replication, on: name, concernsOnlyUses: false)
    }

    /// - Parameter isProof: The call was to verify a replica.
    mutating func take(_ refusal: RefusedCall, from name: EndpointName, isProof: Bool = false) {
        // With one HSM there is no route to choose.
        guard catalog.presentEndpoints.count > 1 else { return }
        // Apart from proofs, trials cover only the listed mechanisms.
        guard
            isProof
                || catalog.endpoints[name]?.mechanisms?.contains(where: { $0.type == refusal.mechanism })
                    != false
        else { return }
        // Routing compares the results of HSMs with the same firmware, so all of them need the trial.
        let others: [EndpointName] = known.allEndpointNames.filter {
            $0 != name && trialRevision(of: $0) == trialRevision(of: name)
        }
        for variant in variants(behind: refusal) {
            let isNew: Bool = noteUntried(refusal, variant, on: name)
            queueUseTrial(of: variant, on: name)
            for other in others
            where isNew && noteUntried(refusal, variant, on: other)
                || catalog.profile(of: other).keys?.entry(for: variant) == nil
                || endpoints[other]?.keyTrials.history[variant]?.usesTriedAt == nil
            {
                queueUseTrial(of: variant, on: other)
            }
        }
    }

    /// Has the next trial cover the use, which may not be among the usual ones. False if that is unnecessary.
    private mutating func noteUntried(_ refusal: RefusedCall, _ variant: KeyVariant, on name: EndpointName)
        -> Bool
    {
        let use: MechanismUse = MechanismUse(refusal.mechanism, refusal.function ?? 0)
        // A made-up value for a vendor's parameter could crash its module.
        let layout: ParameterLayout? =
            VendorMechanism.definition(of: use.mechanism, declared: catalog.declaredMechanisms)?
            .parameterLayout
        guard refusal.function != nil, use.suits(secretKey: variant), layout?.isOptional != false,
            trialRevision(of: name) != nil, catalog.profile(of: name).allows(.use(use), variant)
        else { return false }
        var state: KeyTrialState = endpoints[name]?.keyTrials ?? KeyTrialState()
        state.triedUses = state.triedUses.filter { moment.now - $0.value < Self.useTrialPause }
        let untried: KeyTrialState.VariantUse = KeyTrialState.VariantUse(variant: variant, use: use)
        guard state.triedUses[untried] == nil, !state.untriedUses.contains(untried),
            state.untriedUses.count < Self.queuedTrials
        else { return false }
        state.untriedUses.append(untried)
        endpoints[name, default: EndpointCare()].keyTrials = state
        return true
    }

    private mutating func queueUseTrial(of variant: KeyVariant, on name: EndpointName) {
        let state: KeyTrialState? = endpoints[name]?.keyTrials
        let history: KeyTrialState.History? = state?.history[variant]
        let isUrgent: Bool = state?.untriedUses(of: variant).isEmpty == false && history?.doubts ?? 0 == 0
        let pause: Duration = isUrgent ? Self.newUsePause : Self.useTrialPause
        guard !avoidsGeneration(of: variant) || catalog.profile(of: name).allows(.import, variant),
            history?.usesTriedAt.map({ moment.now - $0 >= pause }) != false
        else { return }
        queueTrial(of: variant, .uses, on: name, concernsOnlyUses: true)
    }

    /// Public keys and card keys are session objects on the HSMs, so the token host cannot name their token key.
    private func variants(behind refusal: RefusedCall) -> [KeyVariant] {
        if let operation = refusal.key { return catalog.keys[operation].map { [$0.variant] } ?? [] }
        guard let row = MechanismTable.row(refusal.mechanism) else { return [] }
        var (variants, hasMasterKey): ([KeyVariant], Bool) = ([], false)
        for key in catalog.keysInOrder where key.isInInventory {
            let variant: KeyVariant = key.variant
            if variant.isMasterKey { hasMasterKey = true }
            guard variant.isMasterKey || key.application?.kind?.isPair == true,
                row.keys.allows(variant.keyType),
                !variants.contains(variant)
            else { continue }
            variants.append(variant)
        }
        guard hasMasterKey else { return variants }
        // A card key can be of another type than its master key.
        return variants
            + KeyVariant.forDerivedKeys.filter { variant in
                row.keys.allows(variant.keyType)
                    && !variants.contains { $0.keyType == variant.keyType }
            }
    }
}

extension KeyCapabilities {
    fileprivate var replicationRefusals: [Refusal] { refusals.filter { $0.capability.use == nil } }
}
