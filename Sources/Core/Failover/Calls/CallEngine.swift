import ClusterModel
import OperationWire

// Makes every decision of a call, without I/O. A driver asks `next` what to do, does it, and reports what has happened.
// An attempt on one route can consist of many requests: a login, session keys, the replayed input of a stream, and the
// operation. They are hedged and repeated together, and a route has one of them at a time.

/// What a successful request has achieved.
package enum AttemptProgress: Sendable {
    /// The attempt goes on within the same time.
    case prepared
    /// It goes on with one more of many requests. The call gets more time if the route has not come this far before.
    case advanced(isNew: Bool, usedHSM: Bool)
    /// The attempt is complete. The digest is needed only while `comparesResults`; nil is then an abstention.
    case result(ResultDigest?)
    /// The response is of no use, and neither would those of these routes be.
    case inadequate(EndpointSet, isOptional: Bool)
}

package struct CallResult: Sendable {
    /// The position among the responses of the call.
    package var response: Int
    package var route: Int
    /// The routes that agree on the result; empty if it was not compared.
    package var confirmedBy: EndpointSet = EndpointSet()
    /// What the vote has accepted; nil if there was none.
    package var digest: ResultDigest?
    /// Every HSM has returned another result each time.
    package var isRandomized: Bool = false
    /// The routes that were tried in vain.
    package var failedRoutes: EndpointSet
}

/// A response that would end the call, although no second HSM has confirmed it.
package struct UnconfirmedResponse: Sendable {
    package var response: Int
    package var route: Int
    package var isResult: Bool
    /// Its replica of the master key must pass a check first.
    package var needsProof: Bool
    /// If it may be used only because all other HSMs are absent, the routes to those that have responded.
    package var presentRoutes: EndpointSet?
}

package struct CallEngine {
    package enum Action: Sendable {
        /// Send the password.
        case logIn(route: Int)
        /// Send the next request of the attempt, or `withhold` it.
        case send(route: Int)
        /// The route may have lost the call's session keys, or have wrong ones.
        case forgetKeys(route: Int)
        /// Wait for a reply, or sleep if no request is in flight.
        case wait(until: Instant)
        /// The reply from this route is no longer awaited.
        case cancel(route: Int)
        /// Check the response, and then call `admit` or `fail`.
        case verify(UnconfirmedResponse)
        case complete(CallResult)
        case fail(CallError)
    }

    /// The header fields and limits of one request.
    package struct RequestTerms: Sendable {
        package var deadline: Instant
        /// Connecting must leave time for the other routes.
        package var connectBy: Instant
        package var role: OperationRequest.CheckRole?
    }

    /// How many replies have counted as responses. The driver keeps them, because actions refer to their positions.
    package private(set) var responseCount: Int = 0
    private let call: Call
    private let table: RouteTable
    private var routing: RoutedOperation
    private var logins: LoginState = LoginState()
    private var changes: ChangeState = ChangeState()
    private var errors: ErrorHistory = ErrorHistory()
    /// The responses that are errors, by position.
    private var rejections: [Int: CallError] = [:]
    /// The attempts whose next request is due at `readyAt`.
    private var ready: EndpointSet = EndpointSet()
    private var readyAt: Instant = Instant(nanoseconds: .min)
    private var staleKeys: EndpointSet = EndpointSet()
    private var tried: EndpointSet = EndpointSet()
    private var deferring: EndpointSet = EndpointSet()
    private var refusals: RefusalHistory = RefusalHistory()
    private var pendingProofs: Int = 0
    /// The request of a sequential call that is in flight.
    private var timeout: (route: Int, kind: RequestKind, at: Instant)?
    /// Set once nothing more is sent.
    private var conclusion: Action?

    package init(_ call: Call, in table: RouteTable, at now: Instant) {
        self.call = call
        self.table = table
        var routed: RoutedCall = table.router.begin(
            eligible: call.eligible, deadline: call.retry.isStream ? nil : call.deadline, rounds: call.rounds,
            at: now)
        (routed.preferred, routed.resumed, routed.type) = (call.preferred, call.resumed, call.check.type)
        (routed.retry, routed.crashes) = (call.retry, call.crashes)
        routed.beginsWork = call.beginsWork && call.retry == .freely
        if !call.resumed.isEmpty { routed.extend(to: now + routed.stepTime(table.router.settings)) }
        if let deadline = call.deadline { routed.end(by: deadline) }
        routing = RoutedOperation(routed, by: table.router, rule: call.check.rule)
        routing.distrustsOutvoted = call.check.canProveFault
        routing.mayBeRandomized = call.check.mayBeRandomized
        routing.isKnownRandomized = call.check.isKnownRandomized
        routing.ruledOut = call.ruledOut
        if call.check.isOptional { routing.makeOptional(at: now) }
        if call.check.isConfirmation { routing.makeConfirmation(isRequired: false, at: now) }
        guard call.crashes.isAtLimit else { return }
        // A stream that has survived the crashes shows that the other HSM's module was their cause.
        routing.skip(call.crashes.devices)
        if call.resumed.isEmpty { conclusion = .fail(CallError(.crashedHosts)) }
    }

    package var deadline: Instant { routing.deadline }
    /// A driver adds those of the calls that it makes for `verify`.
    package var crashes: CrashCount {
        get { routing.crashes }
        set { routing.crashes = newValue }
    }
    package var comparesResults: Bool { routing.vote.rule.compares }
    /// Whether the call waits only for the end of an overload, so that nothing can be gained by waking sooner.
    package var isHeldBack: Bool { routing.isHeldBack }

    /// Whether the call may start again with further routes, without losing anything.
    package var isRestartable: Bool {
        !call.retry.isSequential && call.retry != .afterReplay(.impossible) && routing.isRestartable
    }
    /// The responses if they contradict each other, which the cluster must be told. Otherwise empty.
    package var dispute: [ResultVote.Answer] {
        routing.vote.isDisputed && !routing.isRandomized ? routing.vote.answers : []
    }

    package mutating func next(at now: Instant) -> Action {
        while true {
            if let route = staleKeys.popFirst(), !call.planted("stale-session-key") {
                return .forgetKeys(route: route)
            }
            if let conclusion { return conclusion }
            if now >= readyAt, let route = ready.popFirst() {
                return logins.takeDue(on: route) ? .logIn(route: route) : .send(route: route)
            }
            if let (route, kind, time) = timeout, now >= time {
                record(.failed(.lost, nil), to: kind, on: route, at: now)
                return .cancel(route: route)
            }
            switch routing.next(at: now) {
            case .send(let route, let isReopened):
                ready.insert(route)
                guard isReopened else { continue }
                staleKeys.insert(route)
                logins.noteRepetition(on: route)
            case .wait(let until):
                return .wait(until: min(until, timeout?.at ?? until, ready.isEmpty ? until : readyAt))
            case .cancel(let route): return .cancel(route: route)
            case .accept where needsAlternative, .fail(.disagreement) where needsAlternative:
                conclusion = .fail(CallError(.unconfirmed))
            case .accept(let position): accept(position)
            case .fail(.disagreement) where call.planted("dispute-accepted"): conclude(with: 0)
            case .fail(let failure): conclusion = .fail(error(for: failure))
            }
        }
    }

    // MARK: Requests

    /// Call before each request.
    /// - Parameter operation: Nil for a login, and for a request over a token host's socket.
    package mutating func terms(
        for operation: Operation?, as kind: RequestKind, on route: Int, at now: Instant
    )
        -> RequestTerms
    {
        tried.insert(route)
        let settings: RouterSettings = table.router.settings
        guard !call.retry.isSequential else {
            var limit: Duration = call.requestTimeout ?? deadline - now
            if case .sessionKey = kind { limit = max(limit, settings.deadline) }
            if kind == .login { limit = max(limit, CallLimits.login) }
            let end: Instant = min(deadline, now + limit)
            timeout = (route, kind, end)
            return RequestTerms(deadline: end, connectBy: end, role: call.check.role)
        }
        switch (operation, kind) {
        // An HSM that accepts no plaintext key needs many requests for this.
        case (.createObject?, .sessionKey(_, becomesTokenKey: true)):
            routing.allow(silence: .zero, inAll: CallLimits.change)
        case (let operation?, _) where operation.searchesForPrimes:
            routing.allow(silence: CallLimits.primeSearch, inAll: CallLimits.change)
        case (.restore?, _): allow(deadlines: CallLimits.restoreDeadlines)
        case (.generatePackaged?, _), (.createObject?, _): allow(deadlines: CallLimits.packagingDeadlines)
        default: break
        }
        routing.noteRequest(on: route, isStreamStep: kind.isStreamStep, at: now)
        let role: OperationRequest.CheckRole? = call.check.role ?? routing.checkRole(on: route)
        let hasAlternative: Bool = call.eligible.count > 1 && !kind.isStreamStep
        return RequestTerms(
            deadline: deadline,
            connectBy: hasAlternative ? min(deadline, now + settings.longestSilence) : deadline,
            // A stream keeps the role with which it began.
            role: kind.isStreamStep ? nil : role)
    }

    /// The driver cannot use this HSM for the call, which says nothing about its health.
    package mutating func withhold(from route: Int, because failure: CallFailure) {
        errors.add(unsuitable: CallError(failure), .low)
        routing.withhold(from: route)
    }

    private mutating func allow(deadlines count: Int) {
        routing.allow(silence: .zero, inAll: table.router.settings.deadline * count)
    }

    // MARK: Replies

    /// Pass the result to `record`, or call `succeeded` if it is a success.
    package func classify(
        _ delivery: Delivery, to kind: RequestKind, on route: Int,
        localRejection: (OperationReply) -> LocalRejection? = { _ in nil }
    ) -> ReplyClass {
        if case .reply(let reply) = delivery, ReplyClassifier.isSuccess(reply, to: kind) { return .success }
        var check: CallCheck = call.check
        check.rule = routing.vote.rule
        let finished: EndpointSet = tried.subtracting(routing.inFlight).union(EndpointSet(route))
        return ReplyClassifier(
            kind: kind, check: check, retry: call.retry, failures: table.failureTables[route],
            hsm: table.routes[route].name.endpoint, isIncapable: call.incapable.contains(route),
            isProbe: call.isProbe,
            hasOtherMake: !table.routes(call.eligible, unlike: finished).isEmpty,
            isLimitedByMechanism: call.isLimitedByMechanism
        ).classify(delivery, localRejection: localRejection)
    }

    package mutating func succeeded(_ progress: AttemptProgress, on route: Int, at now: Instant) {
        guard conclusion == nil else { return }
        timeout = nil
        switch progress {
        case .prepared: ready.insert(route)
        case .advanced(let isNew, let usedHSM):
            routing.advanced(on: route, usedHSM: usedHSM, until: isNew ? call.deadline : deadline, at: now)
            ready.insert(route)
        case .result where routing.vote.rule == .first:
            routing.ended(on: route, .success, at: now)
            if call.check.isConfirmation { table.router.confirmed(call.check.type, on: route) }
            tried.remove(route)
            conclusion = .complete(CallResult(response: responseCount, route: route, failedRoutes: tried))
            responseCount += 1
        case .result(let digest):
            // The outputs of a paired call are not compared, and hashing them would take time after valid input only.
            let digest: ResultDigest? = comparesResults ? digest : ResultDigest(length: 0, hash: [])
            vote(digest.map { .result($0) } ?? .abstention, on: route, at: now)
        case .inadequate(let routes, let isOptional):
            tried.remove(route)
            routing.ended(on: route, .unsuitable, at: now)
            routing.skip(routes)
            if isOptional { routing.makeOptional(at: now) }
        }
    }

    package mutating func record(_ reply: ReplyClass, to kind: RequestKind, on route: Int, at now: Instant) {
        guard conclusion == nil else { return }
        timeout = nil
        if kind.isChange { changes.note(reply, on: route) }
        refusals.note(reply, to: kind, on: route, of: table.router.device(at: route))
        switch reply {
        case .success: succeeded(.prepared, on: route, at: now)
        case .inProgress:
            ready.insert(route)
            readyAt = now + changes.nextPause()
        case .deferred: noteDeferral(on: route, at: now)
        case .pendingProof(let error): awaitProof(error, to: kind, on: route, at: now)
        case .loginMissing(let outcome, let error):
            errors.latest = error
            if call.login == .available, logins.noteMissing(on: route) { return ready.insert(route) }
            routing.ended(on: route, call.login == .missing ? .unsuitable : outcome, at: now)
            if call.login == .missing { fail(error) }
        case .passwordRejected:
            // An unsuitable route is not used again, so it does not get the password a second time.
            logins.rejecting.insert(route)
            errors.add(unsuitable: CallError(.loginWithdrawn), .normal)
            routing.ended(on: route, call.planted("password-resent") ? .lost : .unsuitable, at: now)
        case .vote(let ballot, let error):
            (errors.latest, rejections[responseCount]) = (error, error)
            vote(ballot, on: route, at: now)
        case .unsuitable(let outcome, let error, let precedence):
            errors.add(unsuitable: error, precedence)
            routing.ended(on: route, outcome, at: now)
        case .refused(let error, let precedence):
            errors.add(unsuitable: error, precedence)
            routing.refused(on: route, at: now)
        case .predictedRefusal:
            // If the capable HSMs fail, that is an outage and not the fault of the request.
            errors.add(unsuitable: CallError(.deviceError), .low)
            routing.refused(on: route, at: now)
        case .unsupportedKey:
            errors.add(unsuitable: CallError(.deviceError), .low)
            routing.ended(on: route, .unsuitable, at: now)
        case .failed(let outcome, let error):
            errors.latest = error ?? errors.latest
            if outcome.mayHaveLostObjects { staleKeys.insert(route) }
            routing.ended(on: route, outcome, at: now)
        }
        if conclusion == nil, !comparesResults, routing.vote.answers.isEmpty,
            refusals.isFinal(despite: routing.remaining, in: table)
        {
            conclusion = .fail(
                error(for: .allFailed(last: Classification(returnValue: nil, failureClass: .gone))))
        }
    }

    private mutating func vote(_ ballot: ResultVote.Ballot, on route: Int, at now: Instant) {
        responseCount += 1
        routing.answered(on: route, ballot, at: now)
    }

    /// The router returns to an HSM that has deferred the request only if the others are unavailable.
    private mutating func noteDeferral(on route: Int, at now: Instant) {
        let isRepeated: Bool = deferring.contains(route)
        deferring = deferring.union(table.router.device(at: route))
        tried.remove(route)
        routing.ended(on: route, .success, at: now)
        routing.prefer(call.eligible.subtracting(deferring))
        if isRepeated || call.eligible.subtracting(deferring).isEmpty { fail(CallError(.deferred)) }
    }

    /// A receipt is returned again for each deadline. A request without one is computed once more, with more time.
    private mutating func awaitProof(_ error: CallError, to kind: RequestKind, on route: Int, at now: Instant)
    {
        pendingProofs += 1
        guard pendingProofs < (kind == .proof ? OperationReply.proofDeadlines : 2) else {
            return record(
                .unsuitable(.isolatedError(CKR.DEVICE_ERROR), error, .normal), to: kind, on: route, at: now)
        }
        allow(deadlines: OperationReply.proofDeadlines)
        ready.insert(route)
    }

    // MARK: The end

    /// The response of `verify` has passed its checks.
    package mutating func admit() {
        if case .verify(let unconfirmed)? = conclusion { conclude(with: unconfirmed.response) }
    }

    /// Ends the call for a reason that only the driver can see.
    package mutating func fail(_ error: CallError) {
        // After a repair of the replica, the next call must derive its session keys again.
        if case .verify(let unconfirmed)? = conclusion { staleKeys.insert(unconfirmed.route) }
        conclusion = .fail(dispute.isEmpty ? changes.qualifying(error) : CallError(.disagreement))
    }

    /// Releases the call's places in the router. The driver cancels the requests that are still in flight.
    package mutating func finish(at now: Instant) {
        routing.finish(at: now)
        if let subject = call.subject {
            if call.isProbe { noteProbe(subject, at: now) }
            noteUnlistedUse(subject, at: now)
        }
        guard !refusals.limited.isEmpty, case .complete(let result)? = conclusion else { return }
        table.noteDifference(of: refusals.limited, from: result.route)
    }

    /// The routes to the HSMs that have carried the call out.
    private var served: EndpointSet {
        var served: EndpointSet = EndpointSet()
        if case .complete(let result)? = conclusion { served = table.router.device(at: result.route) }
        return routing.vote.answers.reduce(served) {
            $1.ballot.isResult || $1.ballot.isStatedRejection ? $0.union($1.device) : $0
        }
    }

    private func noteUnlistedUse(_ subject: RefusalProbes.Subject, at now: Instant) {
        let omitting: EndpointSet = table.routes(omitting: subject.use.mechanism)
        guard !omitting.isEmpty else { return }
        func hsms(_ routes: EndpointSet) -> Set<String> {
            Set(omitting.intersection(routes).map { table.endpoint(of: $0).name })
        }
        for hsm in hsms(served) { table.probes.note(subject, on: hsm, isServed: true, at: now) }
        for hsm in hsms(refusals.withoutMechanism) { table.probes.noteMissing(subject, on: hsm, at: now) }
    }

    private func noteProbe(_ subject: RefusalProbes.Subject, at now: Instant) {
        let served: EndpointSet = served
        // If no HSM has served it, the request may be invalid.
        guard !served.isEmpty else { return }
        let refused: EndpointSet = refusals.refusing
        for route in call.incapable.intersection(served.union(refused).union(tried)) {
            let isServed: Bool? = served.contains(route) ? true : refused.contains(route) ? false : nil
            table.probes.note(subject, on: table.endpoint(of: route).name, isServed: isServed, at: now)
        }
    }

    private var needsAlternative: Bool {
        call.check.hasAlternative && routing.vote.confirmed == nil && !routing.vote.isDisputed
            && routing.vote.answers.contains { $0.ballot == .abstention }
    }

    private mutating func accept(_ position: Int) {
        let vote: ResultVote = routing.vote
        guard vote.confirmed == nil, vote.rule != .paired else { return conclude(with: position) }
        let ballot: ResultVote.Ballot = vote.answers[position].ballot
        // HSMs reject invalid input with different errors.
        let isSeconded: Bool = ballot.isStatedRejection && table.router.deviceCount(vote.settled) > 1
        let reliesOnAbsence: Bool =
            vote.insistsOnConfirmation && !ballot.isRefusal && !isSeconded && !routing.lacksCapableHSM
        conclusion = .verify(
            UnconfirmedResponse(
                response: position, route: vote.answers[position].route, isResult: ballot.isResult,
                needsProof: vote.needsProof, presentRoutes: reliesOnAbsence ? vote.settled : nil))
    }

    private mutating func conclude(with position: Int) {
        let vote: ResultVote = routing.vote
        let accepted: ResultVote.Answer = vote.answers[position]
        if let rejection = rejections[position] {
            // A token host runs a paired operation only once, because it counts on a second HSM.
            let isGuess: Bool =
                accepted.ballot == .inference && vote.rule == .paired && vote.answers.count < 2
            let failure: CallFailure = accepted.ballot.blamesInput ? .invalidInput : .unsuitable
            conclusion = .fail(isGuess ? CallError(.deviceError) : CallError(failure, reply: rejection.reply))
            return
        }
        var result: CallResult = CallResult(
            response: position, route: accepted.route, isRandomized: routing.isRandomized, failedRoutes: tried
        )
        if case .result(let digest) = accepted.ballot { result.digest = digest }
        let isConfirmed: Bool = vote.confirmed != nil
        for answer in vote.answers {
            result.failedRoutes.remove(answer.route)
            if isConfirmed, answer.ballot == accepted.ballot { result.confirmedBy.insert(answer.route) }
        }
        // A session key may have been derived wrongly there.
        staleKeys = staleKeys.union(vote.outvoted)
        conclusion = .complete(result)
    }

    private func error(for failure: CallFailure) -> CallError {
        // Unreachable routes must not hide a withdrawn login. A minority may merely not know the user yet.
        if 2 * logins.rejecting.count > call.eligible.count {
            return changes.qualifying(CallError(.loginWithdrawn))
        }
        if call.retry.isSequential, case .allFailed = failure {
            return changes.qualifying(
                errors.errorOfSequence(canRecreateKeys: call.canRecreateKeys) ?? CallError(failure))
        }
        let error: CallError = errors.error(for: failure, canRecreateKeys: call.canRecreateKeys)
        // Other HSMs may be working, but they cannot get the input.
        if call.retry == .afterReplay(.impossible), case .allFailed = failure, error.reply == nil {
            return CallError(.streamLost)
        }
        return changes.qualifying(refusals.qualifying(error, after: failure, of: call, in: table))
    }
}

extension Instant {
    /// The time left as a request states it.
    package func milliseconds(until deadline: Instant) -> UInt32 {
        UInt32(clamping: max(1, (deadline.nanoseconds - nanoseconds) / 1_000_000))
    }
}

extension Operation {
    fileprivate var searchesForPrimes: Bool {
        switch self {
        case .generateKeyPair(let mechanism, _, _), .generateKey(let mechanism, _):
            mechanism.searchesForPrimes
        case .generatePackaged(let generation, _): generation.mechanism.searchesForPrimes
        default: false
        }
    }
}
