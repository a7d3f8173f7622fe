import ClusterModel
import OperationWire

// Joins the router's choice of routes with the vote among their answers. `CallEngine` adds everything that depends on
// the requests.

/// The attempts of one call. Ask `next` until there is an answer or a failure, and call `finish` in the end.
package struct RoutedOperation {
    /// What the driver is to do now.
    package enum Step {
        /// Send it there and say how that `ended`.
        /// - Parameter isReopened: First open a new session there and find the objects again.
        case send(to: Int, isReopened: Bool)
        /// Wait for a reply, or until then. With nothing in flight: sleep.
        case wait(until: Instant)
        /// Nobody waits for this one's answer any more.
        case cancel(on: Int)
        /// The answer at this position of `vote.answers` is the result.
        case accept(Int)
        /// It has failed.
        case fail(CallFailure)
    }

    package private(set) var vote: ResultVote
    /// False if the input can make a correct HSM differ from the others.
    package var distrustsOutvoted = true
    /// Whether an HSM may add randomness of its own to the result.
    package var mayBeRandomized = false
    var isKnownRandomized: Bool = false
    /// The routes to HSMs that are expected to refuse, and so are no reason to fail the call when they are busy.
    var ruledOut: EndpointSet = EndpointSet()
    private let router: Router
    private var call: RoutedCall
    /// The HSMs that disagreed have been asked a second time.
    private var isRepeated = false
    /// The route whose request counts as the use of the key.
    private var original: Int?
    /// The attempts that have ended at a deadline which was then extended. A late reply must not count for a new one.
    private var expired: EndpointSet = EndpointSet()
    private var inferenceRepetitions: Int = 0

    /// An operation of which nothing is sent yet.
    /// - Parameters:
    ///   - call: As the router has begun it.
    package init(_ call: RoutedCall, by router: Router, rule: ResultVote.Rule = .first) {
        self.call = call
        self.router = router
        vote = ResultVote(rule)
        self.call.width = vote.missing
        if rule.compares || call.retry.isSequential {
            self.call.eligible = call.eligible.union(call.distrusted)
        }
        self.call.marksSilence = rule != .sampled || call.retry.isStream
        self.call.insistsOnConfirmation = vote.insistsOnConfirmation
    }

    /// When it must have ended.
    package var deadline: Instant { call.deadline }

    var inFlight: EndpointSet { call.inFlight }
    /// The routes from which the call still hopes for an answer.
    var remaining: EndpointSet { router.board.able(call).union(call.inFlight) }

    /// Whether no HSM that is expected to serve the call could confirm the answers.
    var lacksCapableHSM: Bool {
        !ruledOut.isEmpty && call.eligible.subtracting(vote.settled).subtracting(ruledOut).isEmpty
    }

    var crashes: CrashCount {
        get { call.crashes }
        set { call.crashes = newValue }
    }

    /// All HSMs randomize the result, so their differences are no dispute, and the result is unchecked.
    package var isRandomized: Bool {
        mayBeRandomized && isRepeated && vote.variesEverywhere
            || isKnownRandomized && vote.isDisputed && vote.answers.allSatisfy { $0.ballot.isResult }
    }

    /// False if a new operation would lose something: a disagreement, the count of crashes, or the work of a route
    /// that is only slow.
    package var isRestartable: Bool {
        !vote.isDisputed && call.crashes.count == 0 && router.healthy(among: call.inFlight).isEmpty
    }

    var isHeldBack: Bool { call.isHeldBack }

    /// Allows for work that takes longer than the settings say.
    package mutating func allow(silence: Duration, inAll total: Duration) {
        call.allow(silence: silence, inAll: total)
    }

    package mutating func next(at now: Instant) -> Step {
        while true {
            if call.width == 0, let best = vote.best { return accept(best) }
            if let route = expired.popFirst() { return .cancel(on: route) }
            let inFlight: EndpointSet = call.inFlight
            switch router.next(&call, at: now) {
            // A session key may have been derived wrongly.
            case .send(let attempt, _): return .send(to: attempt.endpoint, isReopened: isRepeated)
            case .reopenAndSend(let attempt, _): return .send(to: attempt.endpoint, isReopened: true)
            case .wait(let until): return .wait(until: until)
            case .abandon(let attempt): return .cancel(on: attempt.endpoint)
            case .fail(let failure):
                if let step = conclude(after: failure, at: now) { return step }
                expired = inFlight.subtracting(call.inFlight)
            }
        }
    }

    private func accept(_ position: Int) -> Step {
        vote.answers[position].ballot == .untestedRejection ? .fail(.untestedRejection) : .accept(position)
    }

    /// Decides with the answers so far, since no further HSM has one. Nil if the call goes on.
    private mutating func conclude(after failure: CallFailure, at now: Instant) -> Step? {
        if case .rejected = failure { return .fail(failure) }
        if router.board.isConfirmationOverdue(call, after: failure, at: now) {
            return .fail(.confirmationOverdue)
        }
        // Of randomized streams, only the last one is still open.
        guard let best = isRandomized ? vote.answers.indices.last : vote.best else { return .fail(failure) }
        if vote.rule == .paired, vote.rejectsInput,
            router.board.hasBusyRoute(for: call, besides: vote.settled, at: now)
        {
            return .fail(.confirmationOverdue)
        }
        if vote.isDisputed, !isRandomized {
            guard !isRepeated, failure != .crashedHosts, now < call.deadline else {
                return .fail(.disagreement)
            }
            // An HSM with an intermittent fault may now agree with the other.
            isRepeated = true
            (call.width, call.excluded, call.pending) = (2, EndpointSet(), .nothing)
            makeOptional(at: now)
            return nil
        }
        let answer = vote.answers[best]
        if call.retry.isStream, answer.ballot == .inference, !vote.hasRepeatedInference {
            return repeatInference(on: answer.route, after: failure, at: now)
        }
        if answer.ballot.abstains {
            // The HSM that has not answered in time may have a result.
            if case .deadlineExceeded = failure, vote.answers.count < 2 { return .fail(failure) }
        } else if call.distrusted.contains(answer.route) {
            return .fail(.disagreement)
        }
        guard vote.rule == .required, !answer.ballot.isRefusal else { return accept(best) }
        // HSMs reject invalid input with different errors, so two rejections need not be equal.
        return vote.rejectsInput && router.deviceCount(vote.settled) > 1 ? accept(best) : .fail(.unconfirmed)
    }

    /// A token host cannot repeat a step before it blames the input for a device error, so the call does that.
    private mutating func repeatInference(on route: Int, after failure: CallFailure, at now: Instant) -> Step?
    {
        guard failure != .crashedHosts else { return .fail(failure) }
        inferenceRepetitions += 1
        guard inferenceRepetitions < ResultVote.inferencesOfOneHSM else { return .fail(.deviceError) }
        call.extend(to: now + router.settings.deadline)
        call.unsuitable.remove(route)
        (call.excluded, call.pending) = (EndpointSet.all.subtracting(EndpointSet(route)), .retry(route))
        return nil
    }

    /// Call before each request of an attempt.
    mutating func noteRequest(on route: Int, isStreamStep: Bool, at now: Instant) {
        let (deadline, lateAt): (Instant, Instant) = (
            deadline, isStreamStep ? now + router.board.stepPatience(of: call, on: route) : now
        )
        call.updateAttempt(on: route) { ($0.expiresAt, $0.lateAt) = (deadline, lateAt) }
    }

    /// Records the progress of an attempt, which extends the call up to `limit`.
    mutating func advanced(on route: Int, usedHSM: Bool, until limit: Instant?, at now: Instant) {
        let end: Instant = now + call.stepTime(router.settings)
        call.extend(to: min(end, limit ?? end))
        router.board.advanced(&call, on: route, usedHSM: usedHSM, at: now)
    }

    mutating func prefer(_ routes: EndpointSet) { call.preferred = routes }

    mutating func skip(_ routes: EndpointSet) { call.unsuitable = call.unsuitable.union(routes) }

    /// Limits the wait for further answers, because the caller can do without them.
    package mutating func makeOptional(at now: Instant) {
        let hedges = vote.rule == .sampled && !call.marksSilence ? 1 : RouterSettings.confirmationHedges
        router.board.limit(&call, to: router.settings.hedgeAfter * hedges, at: now)
    }

    /// For a call that confirms the result of another. It fails with `confirmationOverdue` if an HSM is only busy.
    /// - Parameter isRequired: The result is useless without it, so the call does not tell busy HSMs from absent ones.
    package mutating func makeConfirmation(isRequired: Bool, at now: Instant) {
        if isRequired {
            call.requiresConfirmation = true
        } else {
            router.board.awaitConfirmation(&call, at: now)
        }
    }

    /// Records an HSM's answer, which `next` then weighs against the others.
    package mutating func answered(on endpoint: Int, _ ballot: ResultVote.Ballot, at now: Instant) {
        vote.add(ballot, from: endpoint, of: router.device(at: endpoint))
        call.type.hasInvalidInput = vote.rejectsInput
        if ballot.isRefusal {
            refused(on: endpoint, at: now)
        } else {
            ended(on: endpoint, ballot.abstains ? .unsuitable : .success, at: now)
            router.confirmed(call.type, on: endpoint)
        }
        call.width = vote.missing
        guard call.width > 0 else {
            if distrustsOutvoted { router.board.distrust(vote.outvoted, at: now) }
            return
        }
        call.excluded = call.excluded.union(router.device(at: endpoint))
        if vote.insistsOnConfirmation, !call.insistsOnConfirmation {
            router.board.allowLateConfirmation(&call, at: now)
        }
        call.insistsOnConfirmation = vote.insistsOnConfirmation
        // The next answer is then the result itself and not its check, so it keeps the time of an unchecked call.
        if vote.seeksCapableHSM { return }
        guard call.insistsOnConfirmation || call.distrusted.contains(endpoint), !vote.isDisputed,
            !vote.settled.isEmpty, !lacksCapableHSM || vote.rule == .required
        else {
            return makeOptional(at: now)
        }
        // An earlier abstention has made further answers optional.
        call.patienceEnds = nil
        call.excluded = vote.settled
        makeConfirmation(isRequired: vote.rule != .compared && !call.type.hasInvalidInput, at: now)
    }

    /// The role of a request to this route; nil if the call needs one answer only.
    package mutating func checkRole(on endpoint: Int) -> OperationRequest.CheckRole? {
        guard vote.rule != .first else { return nil }
        let isPending = original.map { route in
            call.inFlight.contains(route) || vote.answers.contains { $0.route == route }
        }
        if isPending != true { original = endpoint }
        return original == endpoint && !isRepeated ? .original : .repetition
    }

    /// Says how it went at an endpoint.
    package mutating func ended(on endpoint: Int, _ outcome: AttemptOutcome, at now: Instant) {
        _ = router.ended(&call, on: endpoint, outcome, at: now)
    }

    /// Records that the HSM does not allow the request. Its other routes are asked only to confirm a result.
    package mutating func refused(on endpoint: Int, at now: Instant) {
        ended(on: endpoint, .refused, at: now)
        if !call.awaitsConfirmation { call.excluded = call.excluded.union(router.device(at: endpoint)) }
    }

    /// The driver does not send the request to this HSM after all, which says nothing about its health.
    mutating func withhold(from endpoint: Int) {
        if call.remove(endpoint: endpoint) != nil, !call.retry.isSequential { router.board.release(endpoint) }
        call.unsuitable = call.unsuitable.union(router.device(at: endpoint))
    }

    /// Ends it, with an answer or without.
    package mutating func finish(at now: Instant) { router.finish(&call, at: now) }
}
