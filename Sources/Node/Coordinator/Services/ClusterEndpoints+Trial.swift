import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// A check of an endpoint that is not there yet. All nodes open it for a moment as they would any other, so that the
// answer is what would come of it, and the cluster's rule for PINs holds: one node tries it, and a wrong one is never
// tried again.

extension EndpointCheckLimits {
    /// How long the nodes may take to open an endpoint that is tried out.
    static let trialPatience = Duration.seconds(20)
    /// How long to wait for a login attempt that prevents a trial from ending.
    static let trialCleanup = Duration.seconds(2)
    /// The leader ends a trial that has not been renewed for a minute.
    static let trialRenewal: Duration = .seconds(15)
    /// What other nodes say may still be about an earlier trial.
    static let newsAge = Duration.milliseconds(2_500)
}

extension ClusterEndpoints {
    /// Says what would come of an endpoint, and leaves nothing of it behind.
    package func tryEndpoint(
        _ request: TryEndpoint, job id: RequestID?, requestID: RequestID
    ) async throws(ManagementError) -> EndpointCheck {
        let keyTypes: [String]? = request.qualify ? request.keyTypes : nil
        guard id != nil || keyTypes != nil else { return try await tryOut(request, nil, nil, requestID) }
        return try await qualifications.poll(
            API.tryEndpoint.info, id ?? requestID, request.endpoint.name, on: configuration.node
        ) { [self] job throws(ManagementError) in
            guard let keyTypes else { return try await tryOut(request, nil, job, requestID) }
            return try await tryOut(request, variants(named: keyTypes), job, requestID)
        }
    }

    private func tryOut(
        _ request: TryEndpoint, _ plan: [KeyVariant]?, _ job: QualificationJob?, _ requestID: RequestID
    ) async throws(ManagementError) -> EndpointCheck {
        let (name, definition) = (request.endpoint.name, request.endpoint.definition)
        guard try await catalogView().endpoints.first(where: { $0.name == name })?.takesPart != true else {
            throw ManagementError(CatalogRefusal.endpointExists(name), requestID: requestID)
        }
        try await checkNodes(of: definition, requestID)
        let trial = definition.trialName
        // The nodes would report the results of an unfinished earlier trial instead of trying again.
        try await endTrial(trial, requestID)
        _ = try await ask(.change(.tryEndpoint(trial, definition)), requestID: requestID)
        let result = await Result.catching { () async throws(ManagementError) in
            try await observe(trial, request, plan, job, requestID)
        }
        // A separate task, so that the trial also ends if the request was cancelled.
        _ = await Task { try? await endTrial(trial, requestID) }.value
        return try result.get()
    }

    /// The catalog keeps a trial while a node holds its login claim, so this can take several attempts.
    private func endTrial(_ trial: EndpointName, _ requestID: RequestID) async throws(ManagementError) {
        let deadline = ContinuousClock.now + EndpointCheckLimits.trialCleanup
        while let record = try await catalogView().endpoints.first(where: { $0.name == trial }),
            record.withdrawal == .trial, ContinuousClock.now < deadline
        {
            if record.loginClaim == nil {
                _ = try await ask(.change(.tryEndpoint(trial, nil)), requestID: requestID)
            }
            try? await Task.sleep(for: EndpointCheckLimits.pause)
        }
    }

    /// Keeps a trial open until the task is cancelled. A late renewal cannot open it again.
    private func renew(_ trial: EndpointName, listing profile: EndpointProfile) -> Task<Void, Never> {
        let results: TrialResults = TrialResults(
            Qualification(profile: profile, usedTokenObjects: false), after: profile)
        // Detached, because each renewal would otherwise be audited as the caller's request.
        return Task.detached { [self] in
            while (try? await Task.sleep(for: EndpointCheckLimits.trialRenewal)) != nil {
                _ = try? await ask(.change(.hsm(.recordTrials(trial, results))), requestID: nil)
            }
        }
    }

    private func observe(
        _ trial: EndpointName, _ request: TryEndpoint, _ plan: [KeyVariant]?, _ job: QualificationJob?,
        _ requestID: RequestID
    ) async throws(ManagementError) -> EndpointCheck {
        if request.pinCorrected { _ = try await ask(.retryLogin(trial), requestID: requestID) }
        // After this read, a follower's catalog contains the commands above.
        try await readBarrier()
        let (name, begin) = (request.endpoint.name, ContinuousClock.now)
        while true {
            let node = await onLoop { $0.snapshot }
            let age = ContinuousClock.now - begin
            let report = EndpointTrialReport(
                own: EndpointCheckReport(name: trial, node: node, isTrial: true),
                isNewsFresh: age > EndpointCheckLimits.newsAge)
            if report.isSettled || age > EndpointCheckLimits.trialPatience || Task.isCancelled {
                let isOpen = report.steps.allSatisfy { $0.outcome == .passed }
                let renewal: Task<Void, Never> = renew(trial, listing: report.token?.likelyProfile ?? .full)
                defer { renewal.cancel() }
                let trials =
                    isOpen
                    ? await runTrials(trial, node, isDetailed: request.qualify, plan: plan, for: job) : nil
                let steps =
                    report.steps.filter { !request.qualify || $0.outcome == .failed } + (trials?.steps ?? [])
                var check = EndpointCheck(endpoint: name, node: node.settings.id, steps: steps)
                check.profile = trials?.profile ?? report.token?.likelyProfile.level.rawValue
                check.restrictions = trials?.restrictions
                check.latencyMicroseconds = trials?.latencyMicroseconds
                (check.keyTypes, check.hsm) = (trials?.keyTypes, trials?.hsm)
                return check
            }
            try? await Task.sleep(for: EndpointCheckLimits.pause)
        }
    }
}

/// What the nodes have found out so far.
private struct EndpointTrialReport {
    var own: EndpointCheckReport
    /// True once other nodes can be taken at their word when they complain.
    var isNewsFresh: Bool

    private var node: Node { own.node }
    var token: TokenDescription? { node.localEndpoints[own.name]?.token }

    private enum Finding { case usable, pending, failed(String) }

    /// What every other live node that opens it says.
    private var others: [(node: NodeID, finding: Finding)] {
        node.gossip.members.filter { $0.state == .alive && $0.node != node.settings.id }.map(\.node).sorted()
            .filter(node.nodes(serving: own.name).contains)
            .map { other in
                let seen = node.gossip.observations.first { $0.endpoint == own.name && $0.node == other }
                switch seen?.health {
                case .ready, .busy: return (other, isLocal || isNewsFresh ? .usable : .pending)
                case .credentialError, .tokenMissing, .moduleUnavailable, .unreachable:
                    return (
                        other,
                        isNewsFresh
                            ? .failed(seen?.lastError ?? "the endpoint is unusable on that node") : .pending
                    )
                default: return (other, .pending)
                }
            }
    }

    private var isLocal: Bool { node.endpointNames.contains(own.name) }

    /// A node that does not open the endpoint adds nothing, unless no other node does either.
    private var opening: [EndpointCheck.Step] { isLocal || others.isEmpty ? own.opening : [] }

    var isSettled: Bool {
        guard node.allEndpointNames.contains(own.name), !isLocal || own.isSettled else { return false }
        if !isLocal, isNewsFresh, node.catalog.endpoints[own.name]?.rejectedBy != nil { return true }
        // Where one node's PIN is wrong, the others do not even try.
        guard opening.allSatisfy({ $0.outcome == .passed }) else { return true }
        // The last one may not have told yet that its PIN was right.
        guard node.catalog.endpoints[own.name]?.loginClaim == nil else { return false }
        return others.allSatisfy { if case .pending = $0.finding { false } else { true } }
    }

    var steps: [EndpointCheck.Step] {
        var steps = opening
        if let token { steps.append(ClusterEndpoints.mechanismStep(token)) }
        guard steps.allSatisfy({ $0.outcome == .passed }) else { return steps }
        return steps
            + others.map { other, finding in
                switch finding {
                case .usable: .init("node \(other)", .passed, detail: "connected")
                case .pending:
                    .init(
                        "node \(other)", .failed, detail: "not connected yet",
                        whatToDo: "Check again; then see the log of node \(other).")
                case .failed(let problem):
                    .init(
                        "node \(other)", .failed, detail: problem,
                        whatToDo:
                            "The module, its configuration and the PIN must have the same paths on every node."
                    )
                }
            }
    }
}

extension EndpointDefinition {
    /// The name under which its token is tried out, always the same.
    fileprivate var trialName: EndpointName {
        let variables = environment.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
        let text = ([module, token] + variables).joined(separator: "\n")
        return EndpointName("check-" + String(FNV1a.hash(Array(text.utf8)), radix: 16))
    }
}

extension TokenDescription {
    /// What it can do, judged by its mechanisms as long as nobody has tried.
    var likelyProfile: EndpointProfile {
        profile ?? mechanismDetails.map { EndpointProfile(listed: $0) } ?? .full
    }
}
