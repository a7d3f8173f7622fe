import ClusterModel
import KeyCatalog

// The leader has an HSM's restrictions tested when the HSM is enrolled, when its module or firmware changes, after it
// has refused an operation, while the results are doubtful or worse than before, and daily if it has any. A new
// endpoint receives no key before the first test, because the trials also detect a shared store.

extension KeyCustody {
    /// Refusals cause at most one run of the trials in this time.
    private static let requalificationPeriod = Duration.seconds(600)
    /// When a lost ability is first tried again.
    private static let lossRetestPause = Duration.seconds(2)
    /// After this many failures, the trials run without token objects.
    private static let storageAttempts = 2

    /// Whether the endpoint's token host understands `HSMRequest`.
    func servesHSMRequests(_ name: EndpointName) -> Bool {
        known.reachableToken(at: name)?.servesHSMRequests == true
    }

    /// Whether the endpoint must receive no key. One that has served is not held back by trials that keep failing.
    func isHeldBack(_ name: EndpointName) -> Bool {
        if catalog.undeclaredTwin(of: name) != nil { return true }
        guard catalog.profile(of: name).restrictions == nil, isQualifiable(name) else { return false }
        return catalog.endpoints[name]?.wasInService == false
            || endpoints[name]?.qualification.failures ?? 0 < 3
    }

    private func isQualifiable(_ name: EndpointName) -> Bool {
        servesHSMRequests(name) && known.reachableToken(at: name)?.profile?.level != .keeps
    }

    /// Trials from before an upgrade did not cover the key types that it has added. The catalog does not say which
    /// release ran them, so each leader repeats them once for an HSM whose profile lacks a type that it lists.
    private func listsUntriedKeyType(_ name: EndpointName) -> Bool {
        ApplicationKey.Kind.allCases.contains { kind in
            kind.commandVersion != nil && !catalog.profile(of: name).keyTypes.contains(kind.keyType)
                && catalog.endpoints[name]?.mechanisms?.contains { $0.type == kind.generation } == true
        }
    }

    mutating func advanceQualification() {
        for name in known.allEndpointNames
        where isQualifiable(name) && catalog.endpoints[name]?.isEnrolled == true {
            if endpoints[name]?.losses.record == nil { noteRecord(of: name) }
            let (profile, state) = (
                catalog.profile(of: name), endpoints[name]?.qualification ?? QualificationState()
            )
            let hasChanged =
                state.sawRefusal || !state.coversNewKeyTypes && listsUntriedKeyType(name)
                || known.reachableToken(at: name)?.profile.map {
                    $0.keyTypes
                        != profile.keyTypes.filter {
                            ApplicationKey.Kind(keyType: $0)?.needsQualification != true
                        }
                } == true
            let mayRepeat = state.repeatedAt.map { moment.now - $0 >= Self.requalificationPeriod } ?? true
            let revision = known.reachableToken(at: name)?.revision
            let isRetestDue =
                state.retestAt.map { moment.now >= $0 } == true
                || endpoints[name]?.losses.restrictions?.loss.isRetestDue(
                    after: state.answeredAt, shortestPause: Self.lossRetestPause, at: moment.now) == true
                || revision != nil && revision != state.revision ?? profile.revision ?? revision
                || profile.restrictions?.isEmpty == false
                    && moment.now - (state.repeatedAt ?? since)
                        >= (state.isQuestioned ? Self.requalificationPeriod : Self.refusalLifetime)
            guard profile.restrictions == nil || hasChanged && mayRepeat || isRetestDue,
                state.retryAt.map({ moment.now >= $0 }) != false,
                upkeep.insert("qualify \(name)").inserted
            else { continue }
            if profile.restrictions != nil {
                endpoints[name, default: EndpointCare()].qualification.repeatedAt = moment.now
            }
            endpoints[name, default: EndpointCare()].qualification.coversNewKeyTypes = true
            // Where deleted keys keep their space, or the token is full or read-only, nothing is stored for a trial.
            let stores =
                !profile.has(.invalidation) && !profile.has(.noDestroy)
                && state.failures < Self.storageAttempts
                && catalog.isWritable(name)
            call(name, .hsm(.qualify(usesTokenObjects: stores)), for: .qualify(name))
        }
    }

    mutating func qualificationAnswered(
        _ name: EndpointName, _ result: Result<EndpointReply, EndpointFailure>
    ) {
        var state = endpoints[name]?.qualification ?? QualificationState()
        state.answeredAt = moment.now
        if case .success(.hsm(.qualified(let qualification))) = result {
            // Its replicas cannot be repaired until the trials show that it encrypts again.
            let hasStoppedEncrypting =
                qualification.profile.level == .copies
                && catalog.masterKeysInOrder.contains { $0.replicas[name] != nil }
            // Passing trouble may have caused a restriction, or prevented the trials with token objects.
            let isDoubtful =
                qualification.isDoubtful == true || qualification.fullError != nil
                || state.failures >= Self.storageAttempts || hasStoppedEncrypting
            state.retestAt = isDoubtful ? moment.now + Qualification.pause(afterDoubts: state.doubts) : nil
            state.doubts = isDoubtful ? state.doubts + 1 : 0
            (state.failures, state.sawRefusal, state.isQuestioned) = (0, false, false)
            state.revision = known.reachableToken(at: name)?.revision
            let pinned =
                supportsCapabilities && state.revision != nil ? catalog.endpoints[name]?.transportKey : nil
            let earlier: EndpointProfile = catalog.profile(of: name)
            if qualification.doubtfulLoss(after: earlier, revision: state.revision) == nil {
                let results: TrialResults = TrialResults(qualification, after: earlier, pinned: pinned)
                propose(.hsm(.recordTrials(name, results)), for: .upkeep("qualify \(name)"))
            } else {
                upkeep.remove("qualify \(name)")
            }
        } else {
            upkeep.remove("qualify \(name)")
            state.failures += 1
            state.coversNewKeyTypes = false
            if case .failure(let failure) = result, state.failures == 1 {
                notice(
                    .warning, "endpoint \(name) cannot be qualified: \(failure.detail)",
                    ["endpoint": "\(name)"])
            }
        }
        state.retryAt = moment.now + settings.pause(after: state.failures + 1, isPersistent: true)
        endpoints[name, default: EndpointCare()].qualification = state
    }

    /// The HSM's policy may have changed since the last trials.
    mutating func noteRefusal(_ failure: EndpointFailure, of operation: OperationID, by name: EndpointName) {
        if failure.isPolicyRefusal { endpoints[name]?.qualification.sawRefusal = true }
        // A size or curve that no HSM has accepted may be a client's mistake, and gets no entry.
        guard failure.mayBeRefusal, let key = catalog.keys[operation],
            key.generated != nil || KeyVariant.standard.contains(key.variant)
        else { return }
        guard failure.refusesProof, let use = key.application?.proofUse else {
            return question(key.variant, on: name)
        }
        take(RefusedCall(use, key: operation), from: name, isProof: true)
    }

    /// Why the policies of the usable HSMs rule a new key out.
    mutating func policyRefusal(_ shape: KeyShape, minimum: Int) -> ClientRefusal? {
        let names = catalog.presentEndpoints.filter { catalog.endpoints[$0]?.withdrawal == nil }
        let usable = names.filter(known.isUsable)
        let needsTwoSites = minimum < 2 && placement(on: [], able: usable).missingSites.count > 1
        let minimum = needsTwoSites ? 2 : minimum
        // An outage is reported as such, unless the HSMs that remain would suffice without their policies.
        let isSettled = moment.now - since >= settings.leaderPatience && usable.count >= minimum
        guard names.count >= minimum,
            let obstacle = catalog.policyObstacle(
                to: shape, minimum: minimum, among: isSettled ? usable : names)
        else { return nil }
        for name in names {
            endpoints[name]?.qualification.isQuestioned = true
            let needed: [Capability] =
                [.generate, .import, .export] + (shape.proofUse.map { [.use($0)] } ?? [])
            let limitations = needed.map {
                catalog.profile(of: name).limitation(of: $0, shape.variant)
            }
            for case .refusal? in limitations { question(shape.variant, on: name) }
        }
        guard catalog.policyObstacle(to: shape, minimum: minimum, among: names) == nil else {
            return .hsmPolicy(obstacle)
        }
        let absent: [String] = names.filter { !usable.contains($0) }.map(\.rawValue)
        return .hsmPolicy("while \(absent.joined(separator: " and ")) cannot be used, \(obstacle)")
    }
}

/// When the trials of one endpoint run.
struct QualificationState: Sendable {
    var sawRefusal = false
    /// The records have ruled out a requested key since the latest run.
    var isQuestioned = false
    /// This leader's latest run began when all nodes knew the newest key types, and has not failed.
    var coversNewKeyTypes = false
    var repeatedAt: Instant?
    var answeredAt: Instant?
    /// `TokenDescription.revision` at this leader's latest run.
    var revision: String?
    var failures = 0
    var retryAt: Instant?
    /// How many runs in a row had doubtful results, and when the next one is due.
    var doubts = 0
    var retestAt: Instant?
}
