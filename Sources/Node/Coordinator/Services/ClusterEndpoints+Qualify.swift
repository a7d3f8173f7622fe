import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Runs the trials on an HSM and explains the results. A check shows a summary, and a qualification shows every trial.
// The qualification report omits labels, serial numbers and paths, so that it can be published.

extension ClusterEndpoints {
    /// Without a job, a check waits no longer for key types. Their trials continue, and are recorded.
    private static let checkPatience: Duration = .seconds(15)

    package func qualifyEndpoint(_ name: EndpointName, keyTypes: [String]?, requestID: RequestID)
        async throws(ManagementError) -> EndpointCheck
    {
        guard let keyTypes else { return try await qualify(name, nil, nil) }
        return try await qualifications.poll(
            API.qualifyEndpoint.info, requestID, name, on: configuration.node
        ) {
            [self] job throws(ManagementError) in try await qualify(name, variants(named: keyTypes), job)
        }
    }

    private func qualify(_ name: EndpointName, _ plan: [KeyVariant]?, _ job: QualificationJob?)
        async throws(ManagementError) -> EndpointCheck
    {
        let node = try await settledNode(name)
        let failed = EndpointCheckReport(name: name, node: node).opening.filter { $0.outcome == .failed }
        guard failed.isEmpty else {
            return EndpointCheck(endpoint: name, node: node.settings.id, steps: failed)
        }
        return await runTrials(name, node, isDetailed: true, plan: plan, for: job)
    }

    /// The report of the trials. Updates the recorded profile of an endpoint that is part of the cluster.
    /// - Parameter plan: The key types of a qualification.
    func runTrials(
        _ name: EndpointName, _ node: Node, isDetailed: Bool, plan: [KeyVariant]? = nil,
        for job: QualificationJob?
    ) async -> EndpointCheck {
        let trials: KeyTypeTrials = KeyTypeTrials(name, node, self)
        let deadline: Duration = job == nil ? KeyTypeTrials.shortDeadline : KeyTypeTrials.longDeadline
        let end: ContinuousClock.Instant = .now + Self.checkPatience
        var hsm: QualificationReport?
        func report(_ steps: [EndpointCheck.Step]) -> EndpointCheck {
            var check: EndpointCheck = EndpointCheck(endpoint: name, node: node.settings.id, steps: steps)
            check.hsm = hsm
            check.hsm?.trials = trials.findings.trials
            return check
        }
        let isMember = node.catalog.endpoints[name]?.takesPart == true
        guard case .success(.token(let token)) = await trials.send(.inspect, within: deadline),
            token.servesHSMRequests == true
        else {
            return report([
                .init(
                    "policy", isDetailed ? .failed : .skipped,
                    detail: "node \(node.settings.id) has no token host that can run the trials",
                    whatToDo: "Send the command to an upgraded node that opens this HSM.")
            ])
        }
        guard isDetailed || token.profile?.level != .keeps else {
            return report(levelStep(token.likelyProfile, node.catalog, isMember: isMember).map { [$0] } ?? [])
        }
        if isDetailed { hsm = QualificationReport(token) }
        job?.progress = "trying the policy"
        let recorded = node.catalog.profile(of: name)
        // A check runs on every node, so only the leader stores a key, and only where that leaves no trace.
        let stores =
            isDetailed
            || isMember && node.isLeader && recorded.restrictions != nil && !recorded.has(.invalidation)
                && !recorded.has(.noDestroy)
        var answer = await trials.run(.qualify(usesTokenObjects: stores), within: deadline)
        var steps: [EndpointCheck.Step] = []
        if stores, case .failure(let failure) = answer, failure.kind != .deadlineExceeded,
            trials.findings.crashes == 0
        {
            let first = answer
            answer = await trials.run(.qualify(usesTokenObjects: false), within: deadline)
            if case .success = answer {
                steps = [trials.unfinished("store a key", first)]
                if !isDetailed { steps[0].outcome = .skipped }
            }
        }
        guard case .success(.hsm(.qualified(let found))) = answer else {
            var step: EndpointCheck.Step = trials.unfinished("policy", answer)
            // The HSM was only slow, because a call that hangs ends the trials before their deadline.
            if !isDetailed, case .failure(let failure) = answer, failure.kind == .deadlineExceeded {
                step.outcome = .skipped
            }
            return report([step])
        }
        trials.note(found.trials)
        if let trial = found.doubtfulLoss(after: recorded, revision: token.revision) {
            return report([
                .init(
                    trial.name, .failed,
                    detail:
                        "\(trial.error ?? "no form is accepted"); this worked earlier with the same firmware",
                    whatToDo:
                        "Look for a fault in the HSM's own log, and repeat the command. If its policy has been "
                        + "changed on purpose, remove and enable the endpoint.")
            ])
        }
        let pinned = isMember ? node.catalog.endpoints[name]?.transportKey : nil
        let results = TrialResults(found, after: recorded, pinned: token.revision == nil ? nil : pinned)
        let command = CatalogCommand.hsm(.recordTrials(name, results))
        var catalog = await onLoop { $0.catalog }
        let twin = catalog.undeclaredPath(to: found.transportKeys, besides: name)
        let before = catalog.endpoints[name]
        var changes: [RowChange] = []
        _ = catalog.apply(command, term: node.log.term, index: node.appliedIndex, changes: &changes)
        // Without a quorum the report is still correct. The first results are the leader's to record.
        if isMember, recorded.restrictions != nil, isDetailed || catalog.endpoints[name] != before {
            _ = try? await ask(.change(command), requestID: nil)
        }
        if isDetailed {
            steps = Self.details(of: found, token) + steps
            steps.append(await sealingStep(trials, within: deadline))
        }
        if token.revision != nil {
            let profile: EndpointProfile = catalog.profile(of: name)
            steps += await tryKeyTypes(
                plan, with: trials, name, node, profile, stores: found.usedTokenObjects, for: job, until: end)
        } else if plan != nil {
            steps.append(.init("key types", .skipped, detail: "the token host is of an earlier version"))
        }
        let findings: KeyTypeTrials.Findings = trials.findings
        _ = catalog.apply(
            .hsm(.recordCapabilities(name, findings.entries)), term: node.log.term, index: node.appliedIndex,
            changes: &changes)
        var profile: EndpointProfile = results.profile
        profile.keys = catalog.profile(of: name).keys
        if plan != nil { steps += Self.keyTypeSteps(findings, profile) }
        steps += findings.problems
        if isDetailed, let own = found.destination {
            steps += Self.exchangeSteps(name, own, profile, catalog)
        }
        if isDetailed { steps.append(Self.cleanupStep(profile, leftovers: findings.leftovers)) }
        steps.append(policyStep(name, profile, catalog, isMember: isMember))
        if let error = found.fullError {
            steps.append(.init("store a key", .failed, detail: error, whatToDo: EndpointFailure.fullRemedy))
        }
        if let pinned, !found.transportKeys.contains(pinned.modulus) {
            steps.append(
                .init(
                    "replication", .failed,
                    detail: "the token has lost its transport key, so no key can be copied to it",
                    whatToDo: "Remove and enable the endpoint, which enrols a new transport key."))
        }
        if let twin {
            steps.append(
                .init(
                    "key store", .failed,
                    detail: "it is the same as that of endpoint \(twin), so it adds no independent replica",
                    whatToDo:
                        "To use it as another path to that store, declare both with 'hsmcluster endpoints share'."
                ))
        }
        var check = report(steps)
        check.profile = results.profile.level.rawValue
        check.restrictions = results.profile.restrictions
        check.latencyMicroseconds = found.latencyMicroseconds
        if plan != nil { check.keyTypes = findings.entries.map { KeyTypeReport($0.variant, profile) } }
        return check
    }

    /// Tries the key types of the plan, or else those of a check. Only a job waits for them beyond `end`.
    private func tryKeyTypes(
        _ plan: [KeyVariant]?, with trials: KeyTypeTrials, _ name: EndpointName, _ node: Node,
        _ profile: EndpointProfile, stores: Bool, for job: QualificationJob?,
        until end: ContinuousClock.Instant
    ) async -> [EndpointCheck.Step] {
        let requests: [KeyTrialRequest] =
            plan?.map {
                KeyTrialRequest(
                    $0, scope: .all, usesTokenObjects: stores || profile.level == .keeps, profile: profile)
            } ?? Self.retrials(profile, isLeader: node.isLeader, stores: stores)
        if let job {
            await trials.run(requests, after: profile, for: job)
            return []
        }
        let background: QualificationJob = QualificationJob { [own = node.settings.id] _ in
            await trials.run(requests, after: profile, for: nil)
            return EndpointCheck(endpoint: name, node: own, steps: [])
        }
        guard await background.result(by: end) == nil else { return [] }
        return [.init("key types", .skipped, detail: "their trials continue in the background")]
    }

    /// Rejects paths that are shown to lead to different stores, because no key would be copied between them.
    func checkPaths(_ names: [EndpointName], to store: String, _ requestID: RequestID)
        async throws(ManagementError)
    {
        let catalog = await onLoop { $0.catalog }
        let declared = catalog.presentEndpoints.filter { catalog.endpoints[$0]?.sharedStore == store }
        let paths = (declared + names).compactMap { catalog.endpoints[$0] }
            .filter { $0.transportKey != nil && $0.profile?.restrictions != nil }
        guard let first = paths.first, let modulus = first.transportKey?.modulus else { return }
        // The paths share one deadline, so that several slow ones do not fail the request.
        let end: ContinuousClock.Instant = .now + KeyTypeTrials.shortDeadline
        for path in paths where path.transportKey?.modulus != modulus && .now < end {
            let answer = await call(path.name, .hsm(.qualify(usesTokenObjects: false)), within: end - .now)
            guard case .success(.hsm(.qualified(let found))) = answer, !found.transportKeys.contains(modulus)
            else { continue }
            throw ManagementError(
                .invalidRequest,
                detail: "\(path.name) does not see the keys of \(first.name), so they are not one key store.",
                whatToDo: "Independent HSMs need no declaration. Otherwise, check the vendor's replication.",
                requestID: requestID)
        }
    }

    private func sealingStep(_ trials: KeyTypeTrials, within deadline: Duration) async -> EndpointCheck.Step {
        let title = "sealed replication"
        switch await trials.run(.sealing(.test), within: deadline) {
        case .success(.hsm(.sealing(.endpoint(let found)))):
            var trial: Qualification.Trial = Qualification.Trial(name: title)
            trial.error = found.problem
            trials.note([trial])
            guard let problem = found.problem else {
                return .init(title, .passed, detail: "the HSM enforces the attributes")
            }
            return .init(title, .restricted, detail: "\(problem); the HSM cannot hold sealed keys")
        case .success: return .init(title, .skipped, detail: "unexpected response")
        case .failure(let failure):
            var step: EndpointCheck.Step = trials.unfinished(title, .failure(failure))
            let isOutage: Bool = [.deadlineExceeded, .tokenHostLost, .tokenNotFound].contains(failure.kind)
            // An operation that has crashed an earlier token host is cancelled.
            if !isOutage, trials.findings.crashes == 0, failure.returnValue != CKR.FUNCTION_CANCELED {
                step.outcome = .skipped
            }
            return step
        }
    }

    private static func details(of found: Qualification, _ token: TokenDescription) -> [EndpointCheck.Step] {
        func milliseconds(_ microseconds: Int64) -> String {
            "\(microseconds / 1_000).\(microseconds % 1_000 / 100) ms"
        }
        var steps: [EndpointCheck.Step] = [
            .init(
                "HSM", .passed,
                detail: "\(token.manufacturer) \(token.model), \(token.mechanisms.count) mechanisms"),
            .init("latency", .passed, detail: "\(milliseconds(found.latencyMicroseconds)) per call"),
        ]
        for trial in found.trials {
            let restriction = trial.restriction.flatMap(HSMRestriction.init)
            let isOptional = trial.name.hasSuffix("SHA-256") && found.hashes.contains(.sha1)
            let effect =
                restriction?.effect ?? (isOptional ? "no action is needed, because SHA-1 is used" : nil)
            steps.append(
                .init(
                    trial.name, trial.error == nil ? .passed : .restricted,
                    detail: trial.error.map { $0 + (effect.map { "; \($0)" } ?? "") }
                        ?? milliseconds(trial.microseconds),
                    whatToDo: restriction?.remedy))
        }
        return steps + [.init("profile", .passed, detail: "\(found.profile)")]
    }

    /// Names the endpoints with which the HSM has no common way to wrap keys, although both may wrap them.
    private static func exchangeSteps(
        _ name: EndpointName, _ own: TransportPublicKey, _ profile: EndpointProfile, _ catalog: Catalog
    ) -> [EndpointCheck.Step] {
        catalog.presentEndpoints.compactMap { other in
            guard other != name, let theirs = catalog.endpoints[other]?.transportKey else { return nil }
            let sharesHash: Bool = theirs.sharesHash(with: own)
            if sharesHash, !profile.wraps(for: theirs, having: own) {
                return .init(
                    "exchange with \(other)", .restricted,
                    detail: "no key can be copied to it directly, because its transport key has "
                        + "\(theirs.modulus.count * 8) bits and this HSM refuses such RSA keys",
                    whatToDo: "Allow RSA keys of that size if this HSM is to export keys.")
            }
            guard !sharesHash || !own.sharesPrivateKeyWrap(with: theirs) else { return nil }
            return .init(
                "exchange with \(other)", .restricted,
                detail: sharesHash
                    ? "private keys cannot be copied directly, because the HSMs have no key wrap for them in common"
                    : "no key can be copied directly, because the HSMs have no hash for RSA-OAEP in common",
                whatToDo: "Add an HSM that can exchange keys with both, or allow further wrapping mechanisms."
            )
        }
    }

    private static func cleanupStep(_ profile: EndpointProfile, leftovers: String?) -> EndpointCheck.Step {
        if let leftovers {
            return .init(
                "cleanup", .failed, detail: leftovers,
                whatToDo:
                    "The token host removes them when it can use the HSM again. If the endpoint is not part of the "
                    + "cluster, delete the keys labelled 'HSMCluster trial key' with the vendor's tools.")
        }
        let remains = profile.has(.noDestroy) || profile.has(.invalidation)
        return .init(
            "cleanup", remains ? .restricted : .passed,
            detail: remains
                ? "the key 'HSMCluster trial' occupies space until the HSM's administrator removes it"
                : "all temporary keys were destroyed")
    }

    /// Fails if the active key store lacks HSMs for master keys, and this HSM can hold none.
    private func levelStep(_ profile: EndpointProfile, _ catalog: Catalog, isMember: Bool) -> EndpointCheck
        .Step?
    {
        guard isMember, !profile.holds(.defaultMasterKey), let store = catalog.activeKeyStore,
            !store.isSoftware,
            let problem = catalog.problem(holding: .aes256, on: store.minimumReplicas)
        else { return nil }
        return .init(
            "policy", .failed, detail: problem,
            whatToDo:
                "Master keys need an HSM that wraps and unwraps with RSA-OAEP and encrypts with AES-ECB.")
    }

    /// Fails if this HSM's policy is a reason why the cluster cannot generate master keys.
    private func policyStep(
        _ name: EndpointName, _ profile: EndpointProfile, _ catalog: Catalog, isMember: Bool
    ) -> EndpointCheck.Step {
        let restrictions = HSMRestriction.allCases.filter(profile.has)
        let refusals: [String] = [Capability.generate, .import, .export].compactMap { capability in
            guard case .refusal(let reason) = profile.limitation(of: capability, .defaultMasterKey) else {
                return nil
            }
            return "it cannot \(capability.verb) master keys (\(reason))"
        }
        let detail = (restrictions.map { "\($0.rawValue) (\($0.effect))" } + refusals).joined(separator: "; ")
        if let fatal = [HSMRestriction.noSessionObjects, .noTokenKeys].first(where: profile.has) {
            return .init("policy", .failed, detail: detail, whatToDo: fatal.remedy)
        }
        if refusals.isEmpty, let failed = levelStep(profile, catalog, isMember: isMember) { return failed }
        guard !detail.isEmpty else { return .init("policy", .passed, detail: "no restrictions found") }
        let names = catalog.presentEndpoints + (isMember ? [] : [name])
        let minimum =
            catalog.activeKeyStore.flatMap { $0.isSoftware ? nil : $0.minimumReplicas }
            ?? configuration.replicas.minimum
        let causes = [
            HSMRestriction.noImport, .noExport, .noExtractableTokenKeys, .noOAEPWithSHA1,
            .noLargeWrappingKeys,
        ].filter(profile.has)
        func isPossible(isImported: Bool) -> Bool {
            let shape = KeyShape(.defaultMasterKey, isImported: isImported)
            return catalog.policyObstacle(to: shape, minimum: min(minimum, names.count), among: names) == nil
        }
        guard !causes.isEmpty || !refusals.isEmpty, !isPossible(isImported: false) else {
            return .init("policy", .restricted, detail: detail)
        }
        return .init(
            "policy", .failed,
            detail:
                "master keys with \(minimum) replicas \(isPossible(isImported: true) ? "can be imported but not generated" : "can be neither generated nor imported"): \(detail)",
            whatToDo: causes.isEmpty
                ? "Allow that call in the HSM's policy." : causes.compactMap(\.remedy).joined(separator: " "))
    }
}
