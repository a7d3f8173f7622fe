import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import TokenHostLink

// A check of one endpoint by this node: what the token host found when it opened the module and logged in, what the
// token says now, and whether every master key is there and proves itself. It never tries a PIN: the cluster lets one
// node try a new PIN once, and the check waits for the end of that.

/// Bounds of a check.
enum EndpointCheckLimits {
    /// How long a token host may take to open its module and to log in before the check says that it has not.
    static let patience = Duration.seconds(8)
    /// The time between two looks at it.
    static let pause = Duration.milliseconds(100)
    /// How long one call to the endpoint may take.
    static let callDeadline = Duration.seconds(5)
    /// How long all keys together may take, unless the check is a job.
    static let keysDeadline = Duration.seconds(15)
    /// The most keys that a check asks for.
    static let keys = 1_000
}

extension ClusterEndpoints {
    /// Checks the endpoint from this node. With the ID of a job, the response may be its progress.
    package func checkEndpoint(_ name: EndpointName, job id: RequestID?) async throws(ManagementError)
        -> EndpointCheck
    {
        guard let id else { return try await check(name, nil) }
        return try await qualifications.poll(API.checkEndpoint.info, id, name, on: configuration.node) {
            [self] job throws(ManagementError) in try await check(name, job)
        }
    }

    private func check(_ name: EndpointName, _ job: QualificationJob?) async throws(ManagementError)
        -> EndpointCheck
    {
        guard !loop.isWitness.load(ordering: .relaxed) else {
            let step = EndpointCheck.Step("route", .skipped, detail: "a witness uses no HSM")
            return EndpointCheck(endpoint: name, node: configuration.node, steps: [step])
        }
        let node = try await settledNode(name)
        let own = node.settings.id
        var steps = EndpointCheckReport(name: name, node: node).opening
        guard !steps.contains(where: { $0.outcome == .failed }) else {
            return EndpointCheck(endpoint: name, node: own, steps: steps)
        }
        // What the token host reported may be a while ago.
        switch await callOwnRoute(name, .inspect, within: EndpointCheckLimits.callDeadline) {
        case .success(.token(let token)): steps.append(Self.mechanismStep(token))
        case .success:
            steps.append(
                .init("token", .failed, detail: "the token host returned an unexpected response"))
        case .failure(let failure):
            steps.append(
                .init(
                    "token", .failed, detail: "not responding: \(failure.detail)",
                    whatToDo: "See the log of the token host on node \(own)."))
        }
        steps.append(EndpointCheckReport(name: name, node: node).enrolment)
        guard !steps.contains(where: { $0.outcome == .failed }) else {
            return EndpointCheck(endpoint: name, node: own, steps: steps)
        }
        // In turn, they would outlast the request on a distant HSM.
        async let knownAnswers: EndpointCheck.Step = knownAnswerStep(name, for: job)
        async let keys: [EndpointCheck.Key] = checkKeys(name, node.catalog, job)
        steps += await runTrials(name, node, isDetailed: false, for: job).steps
        job?.progress = "checking the known answers and the master keys"
        steps += await [knownAnswers, Self.keyStep(keys, of: node.catalog)]
        return await EndpointCheck(endpoint: name, node: own, steps: steps, masterKeys: keys)
    }

    /// The node once it knows how its token host fares, or after a while.
    func settledNode(_ name: EndpointName) async throws(ManagementError) -> Node {
        let end = ContinuousClock.now + EndpointCheckLimits.patience
        while true {
            let node = await onLoop { $0.snapshot }
            guard node.allEndpointNames.contains(name) else {
                let isRemoved = node.isRemoved(name)
                throw ManagementError(
                    .endpointUnknown,
                    detail: isRemoved
                        ? "Endpoint \(name) was removed by an operator."
                        : "Node \(node.settings.id) serves no endpoint \(name).")
            }
            let record = node.catalog.endpoints[name]
            let isEnrolling =
                node.isReachable(name) && node.log.leader != nil && record?.wasInService != true
                && record?.profile?.restrictions == nil
            let isSettled = EndpointCheckReport(name: name, node: node).isSettled && !isEnrolling
            if isSettled || ContinuousClock.now >= end || Task.isCancelled { return node }
            try? await Task.sleep(for: EndpointCheckLimits.pause)
        }
    }

    func callOwnRoute(
        _ name: EndpointName, _ request: EndpointRequest, within deadline: Duration
    ) async -> Result<EndpointReply, EndpointFailure> {
        // A node that serves the endpoint checks its own route; a relay would hide that it is broken.
        let isOwn = await onLoop { $0.endpointNames.contains(name) }
        return await call(name, request, via: isOwn ? configuration.node : nil, within: deadline)
    }

    /// An endpoint takes part as far as it can, so what its token cannot do is no failure.
    static func mechanismStep(_ token: TokenDescription) -> EndpointCheck.Step {
        let profile = token.likelyProfile
        var detail = "\(profile)"
        if profile.level == .copies || profile.level == .keeps {
            let lacking = NeededMechanism.lacking(in: token.mechanisms).filter { !$0.isForDESOnly }
            let names = lacking.map { "\($0.name) (\($0.purpose))" }.joined(separator: ", ")
            if !names.isEmpty { detail += "; the token lacks \(names)" }
        }
        return .init("mechanisms", .passed, detail: detail)
    }

    // MARK: Keys

    /// A healthy HSM can be too distant to prove all its keys in time.
    private static let notReached = "timed out"

    private func checkKeys(_ name: EndpointName, _ catalog: Catalog, _ job: QualificationJob?) async
        -> [EndpointCheck.Key]
    {
        let shortEnd: ContinuousClock.Instant = .now + EndpointCheckLimits.keysDeadline
        var end: ContinuousClock.Instant = job == nil ? shortEnd : .now + KeyTypeTrials.longDeadline
        let deadline: Duration = job == nil ? EndpointCheckLimits.callDeadline : KeyTypeTrials.longDeadline
        var checked: [EndpointCheck.Key] = []
        // Keys of a software key store need not be here as long as no store on the HSMs is in use.
        let isOnTokens = catalog.activeKeyStore?.isSoftware == false
        let usable = catalog.masterKeysInOrder.filter {
            $0.state == .usable && ($0.sealed == nil || isOnTokens || $0.replicas[name] != nil)
                && catalog.canHold($0, on: name)
                && ($0.replicas[name] != nil || !catalog.hasNeverSource($0))
        }
        // The newest keys matter most if the time does not suffice for all.
        for key in usable.reversed().prefix(EndpointCheckLimits.keys) {
            guard let generated = key.generated else { continue }
            guard ContinuousClock.now < end, !Task.isCancelled, job?.isAbandoned != true else {
                checked.append(.init(label: key.label, outcome: .unknown, detail: Self.notReached))
                continue
            }
            let isExpected =
                key.replicas[name]?.isVerified == true
                || key.hasLostAllReplicas && catalog.hasNeverSource(key)
            let answer = await callOwnRoute(name, key.checking(generated.identity), within: deadline)
            checked.append(Self.outcome(answer, key, generated.proof, isExpected: isExpected))
            // Only an HSM that answers gets more time. A hung one would cost a token host for each key.
            if checked.last?.outcome == .unknown { end = shortEnd }
            if isExpected, generated.proof.isReproduced(by: answer) == false {
                handle.activity.results.record([ResultReport(.suspect, on: name, key: key.operation)])
            }
        }
        return checked.reversed()
    }

    private static func outcome(
        _ answer: Result<EndpointReply, EndpointFailure>, _ key: ManagedKey, _ proof: KeyProof,
        isExpected: Bool
    ) -> EndpointCheck.Key {
        switch answer {
        case .success(.proof(let shown)) where shown.matches(proof):
            return .init(
                label: key.label, outcome: .verified, detail: KeyProof.text(ofCheckValue: proof.keyCheckValue)
            )
        case .success(.proof(let shown)) where shown.knownCheckValue == nil || proof.knownCheckValue == nil:
            return .init(label: key.label, outcome: .different, detail: "a derived key is wrong")
        case .success(.proof(let shown)):
            return .init(
                label: key.label, outcome: .different,
                detail: shown.keyCheckValue == proof.keyCheckValue
                    ? "the KCV is right, but a derived key is not"
                    : "KCV \(shown.keyCheckValue) instead of \(proof.keyCheckValue)")
        case .failure(let failure) where failure.kind == .keyNotFound:
            return isExpected
                ? .init(label: key.label, outcome: .missing) : .init(label: key.label, outcome: .toCome)
        case .failure(let failure) where failure.kind == .keyMismatch:
            return .init(label: key.label, outcome: .different, detail: failure.detail)
        case .failure(let failure):
            return .init(label: key.label, outcome: .unknown, detail: failure.detail)
        case .success:
            return .init(label: key.label, outcome: .unknown, detail: "unexpected response type")
        }
    }

    private static func keyStep(_ keys: [EndpointCheck.Key], of catalog: Catalog) -> EndpointCheck.Step {
        let name = EndpointCheck.Step.masterKeys
        guard !keys.isEmpty else {
            let isElsewhere = catalog.masterKeysInOrder.contains { $0.state == .usable }
            return .init(
                name, .passed,
                detail: isElsewhere
                    ? "none are required on this endpoint"
                    : "there are no usable master keys yet")
        }
        func count(_ outcome: EndpointCheck.KeyOutcome) -> Int { keys.filter { $0.outcome == outcome }.count }
        let bad = count(.missing) + count(.different)
        var parts = ["\(count(.verified)) of \(keys.count) found and verified"]
        for outcome in [EndpointCheck.KeyOutcome.missing, .different, .toCome, .unknown]
        where count(outcome) > 0 {
            parts.append("\(count(outcome)) \(outcome)")
        }
        let total = catalog.masterKeysInOrder.filter { $0.state == .usable }.count
        if total > keys.count { parts.append("\(total - keys.count) more not checked") }
        let detail = parts.joined(separator: ", ")
        if bad == 0, keys.contains(where: { $0.outcome == .unknown && $0.detail != Self.notReached }) {
            return .init(
                name, .failed, detail: detail,
                whatToDo:
                    "The HSM could not use these keys. Correct the errors that it reports, and check again.")
        }
        guard bad > 0 else { return .init(name, count(.unknown) > 0 ? .skipped : .passed, detail: detail) }
        return .init(
            name, .failed, detail: detail,
            whatToDo: count(.different) > 0
                ? "The HSM computes wrong results, or a different object has the key's CKA_ID. The cluster tests "
                    + "the HSM, and replaces the replica if the HSM passes. See 'hsmcluster status'."
                : "The cluster replicates missing keys if another HSM can export them; check again shortly. Restore "
                    + "other keys with the vendor's tools, and run 'hsmcluster endpoints adopt'.")
    }
}

/// What a check tells from the node's state alone.
struct EndpointCheckReport {
    var name: EndpointName
    var node: Node
    /// True for an endpoint that is only tried out.
    var isTrial = false

    private var local: LocalEndpoint? { node.localEndpoints[name] }

    /// True when waiting longer would show nothing else.
    var isSettled: Bool {
        switch local?.state {
        case .failed: true
        case .serving(let token, let pin):
            token.isLoggedIn || pin == .rejected || node.isForeign(name) || rejection != nil
                || local?.loginFailure?.kind == .pinUnavailable
        case .starting: false
        case nil: node.isReachable(name)
        }
    }

    /// The steps up to the login.
    var opening: [EndpointCheck.Step] {
        switch local?.state {
        case nil: return [routeStep]
        case .starting:
            return [
                .init(
                    "module", .failed, detail: "the token host is still starting, or its module is hung",
                    whatToDo: "See the log of the token host on node \(node.settings.id).")
            ] + skipped("token", "login")
        case .failed(let failure): return failed(failure)
        case .serving(let token, let pin):
            let module = EndpointCheck.Step("module", .passed, detail: "loaded")
            return [module, tokenStep(token)] + [loginStep(token, pin)]
        }
    }

    /// The first step on a node that does not serve the endpoint.
    private var routeStep: EndpointCheck.Step {
        guard let relay = node.routes(to: name).first else {
            let serving = node.nodes(serving: name).map(\.description).joined(separator: ", ")
            return .init(
                "route", .failed, detail: "no node that can use the HSM is reachable",
                whatToDo:
                    "Check the nodes that open it (\(serving.isEmpty ? "none" : serving)) and the links to them."
            )
        }
        return .init("route", .passed, detail: "through node \(relay)")
    }

    private func skipped(_ names: String...) -> [EndpointCheck.Step] {
        names.map { .init($0, .skipped, detail: "an earlier step failed") }
    }

    private func failed(_ failure: EndpointFailure) -> [EndpointCheck.Step] {
        let own = node.settings.id
        switch failure.kind {
        case .tokenNotFound:
            return [
                .init("module", .passed, detail: "loaded"),
                .init(
                    "token", .failed, detail: failure.detail,
                    whatToDo: "Compare the token's URI with 'hsmcluster endpoints scan' on node \(own)."),
            ] + skipped("login")
        case .pinUnavailable, .credentialRejected:
            return [
                .init("module", .passed, detail: "loaded"), .init("token", .passed, detail: "found"),
                .init(
                    "login", .failed, detail: failure.detail,
                    whatToDo: "Correct the PIN at its source on node \(own), then \(retry)."),
            ]
        case .moduleUnavailable:
            return [
                .init(
                    "module", .failed, detail: failure.detail,
                    whatToDo:
                        "Check that the vendor's module is installed and configured on node \(own), and that it "
                        + "can reach the HSM. The node retries automatically.")
            ] + skipped("token", "login")
        default:
            return [
                .init(
                    "module", .failed, detail: failure.detail,
                    whatToDo: "See the log of the token host on node \(own).")
            ] + skipped("token", "login")
        }
    }

    private func tokenStep(_ token: TokenDescription) -> EndpointCheck.Step {
        let found = "'\(token.label)', serial number \(token.serialNumber)"
        if let owner = node.ownerOfToken(at: name) {
            return .init(
                "token", .failed, detail: "\(found): the token already belongs to endpoint \(owner)",
                whatToDo:
                    "Remove this endpoint, give it a token of its own, or declare both as paths to one store "
                    + "with 'hsmcluster endpoints share'.")
        }
        guard !node.isAnotherToken(name) else {
            return .init(
                "token", .failed, detail: "\(found): not the enrolled token",
                whatToDo:
                    "Restore the token, or remove and enable the endpoint to enrol the new token."
            )
        }
        return .init("token", .passed, detail: "\(found) (\(token.manufacturer) \(token.model))")
    }

    /// How an operator has a corrected PIN tried.
    private var retry: String {
        isTrial
            ? "check again and confirm that the PIN was corrected (--pin-corrected)"
            : "run 'hsmcluster endpoints retry-login \(name)'"
    }

    /// Why nobody may try the PIN now.
    private var rejection: NodeID? { node.catalog.endpoints[name]?.rejectedBy }

    private func loginStep(_ token: TokenDescription, _ pin: PINState) -> EndpointCheck.Step {
        if token.isLoggedIn {
            return .init("login", .passed, detail: "server connection successfully established")
        }
        if node.isForeign(name) { return skipped("login")[0] }
        if let rejection {
            return .init(
                "login", .failed,
                detail: "the token rejected the PIN of node \(rejection); no node will retry it",
                whatToDo: "Correct the PIN on every node, then \(retry).")
        }
        if pin == .rejected {
            return .init(
                "login", .failed, detail: "the token rejected this node's PIN; it will not be retried",
                whatToDo: "Correct the PIN on node \(node.settings.id), then \(retry).")
        }
        if let failure = local?.loginFailure {
            return .init(
                "login", .failed, detail: failure.detail,
                whatToDo: "Give the node read access to the PIN. It retries automatically.")
        }
        return .init(
            "login", .failed,
            detail: "the PIN is untested, and the cluster has not yet permitted a login",
            whatToDo:
                "A new PIN requires a quorum and is tested by one node at a time. Check again shortly.")
    }

    /// Whether keys can be copied to and from it.
    var enrolment: EndpointCheck.Step {
        guard node.catalog.profile(of: name).level != .keeps else {
            return .init(
                "transport key", .passed,
                detail: "not required, because no keys are replicated to this endpoint")
        }
        guard node.catalog.endpoints[name]?.transportKey != nil else {
            if let problem = node.enrolmentProblem(of: name) {
                return .init(
                    "transport key", .failed, detail: "it cannot be enrolled: \(problem)",
                    whatToDo: "Remove the cause. The leader retries automatically.")
            }
            return .init(
                "transport key", .failed, detail: "it is not enrolled yet: its transport key is not pinned",
                whatToDo:
                    """
                    The leader enrols the endpoint when it becomes usable. Check again shortly, and see the \
                    leader's log.
                    """
            )
        }
        return .init("transport key", .passed, detail: "pinned")
    }
}

extension Node {
    /// True when the token that answers must not be used as this endpoint.
    func isForeign(_ name: EndpointName) -> Bool { isAnotherToken(name) || ownerOfToken(at: name) != nil }
}
