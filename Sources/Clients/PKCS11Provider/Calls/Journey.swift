internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// How an application's thread drives an operation: it sends where the router says, waits, and reads. What is special to
// applications is what goes before a request: a session object that does not stand on the endpoint yet, or a login that
// the token host has forgotten. These steps are part of the attempt, so they are hedged like the operation itself.

/// A request that was sent for an operation.
struct Flight {
    enum Step {
        case login
        case placement(SessionObject)
        /// The login that a key with CKA_ALWAYS_AUTHENTICATE needs directly before each use.
        case authentication
        case operation
    }

    var step: Step
    var pending: any PendingReply
    var number: UInt64
    /// The session that owns the objects or the stream that it creates. Nil if it creates nothing.
    var owner: UInt64?
}

/// One operation while it looks for an endpoint.
struct Journey {
    let library: Library
    let session: UInt64
    let view: DirectoryView
    let sources: [KeySource]
    private let hedge: Int64
    private let routeCount: Int
    private var way: RoutedOperation<Flight>
    /// Endpoints that do not know the application's login.
    private var strangers = EndpointSet()
    /// Endpoints that have rejected its password.
    private var rejecting = EndpointSet()
    private var reopenedWithoutLogin = EndpointSet()
    private var tried = EndpointSet()
    /// What an endpoint said that is well, and could not do it.
    private var unsuitable: Refusal?
    /// The latest error of any route, for its explanation.
    private var lastError: Refusal?
    /// Known once the operation itself has been sent.
    private var keyUse: KeyUse?
    private var beginsStream = false
    private var isRefusedByPolicy = false
    /// Whether the call may be extended and sent again if its token host is still proving the master key.
    private var mayAwaitProof: Bool
    private let check: CallCheck
    /// Whether the call may begin again if its unchecked result is not admitted.
    private let mayRestart: Bool
    /// The reply behind each of `way.vote.answers`.
    private var replies: [OperationReply] = []
    /// When to look for further nodes and a newer directory.
    private var reviewAt: Instant

    init(
        library: Library, session: UInt64, view: DirectoryView, sources: [KeySource], eligible: EndpointSet,
        placed: EndpointSet, isBound: Bool, check: CallCheck, deadline: Instant?
    ) {
        self.check = check
        mayRestart = deadline == nil && !isBound
        mayAwaitProof = !isBound
        self.library = library
        self.session = session
        self.view = view
        self.sources = sources
        hedge = Int64(view.directory.hedgeMilliseconds) * 1_000_000
        routeCount = eligible.count
        let now = library.clock.now()
        reviewAt = now + ProviderLimits.lateAfter
        var call = view.router.begin(
            eligible: eligible, deadline: deadline, rounds: isBound ? 1 : nil, at: now)
        call.preferred = placed
        call.type = check.type
        if check.rule.compares || check.role != nil {
            call.type =
                sources.compactMap { view.failingCreation(of: $0, among: eligible) }.first
                ?? check.type.with(key: view.masterKey(behind: sources))
            call.type.hasInvalidInput = check.type.hasInvalidInput
        }
        way = RoutedOperation(call, by: view.router, rule: check.rule)
        way.distrustsOutvoted = check.canProveFault
        way.mayBeRandomized = check.mayBeRandomized
        if check.isOptional { way.makeOptional(at: now) }
        if check.isConfirmation { way.makeConfirmation(isRequired: check.isRequired, at: now) }
    }

    var deadline: Instant { way.deadline }

    /// - Parameter hasNewRoute: Whether a newer directory has a further route. Asked only while the call is late.
    /// - Returns: Nil if the call is to begin again.
    mutating func run(_ operation: ([ObjectReference]) -> Operation, unless hasNewRoute: () -> Bool)
        throws(Refusal) -> Performed?
    {
        while true {
            let now = library.clock.now()
            library.attend(view, at: now)
            switch way.next(at: now) {
            case .send(let endpoint, let isReopened):
                if isReopened { forgetPlacements(on: endpoint) }
                if isReopened, !strangers.contains(endpoint) { reopenedWithoutLogin.insert(endpoint) }
                try launch(endpoint, operation)
            case .wait(let until):
                if now >= reviewAt {
                    reviewAt = now + ProviderLimits.reviewInterval
                    library.transport.connectToAllNodes()
                    if way.isRestartable, hasNewRoute() {
                        discardObjects()
                        return nil
                    }
                    if withdrawBypassedRequest() {
                        reviewAt = now
                        continue
                    }
                }
                if let done = try linger(until: min(until, reviewAt), operation) { return done }
            case .letGo(let flight, let endpoint): letGo(flight, from: endpoint)
            case .accept where needsAlternative, .fail(.disagreement) where needsAlternative:
                throw .unconfirmed
            case .accept(let position): return try accept(position)
            case .fail(let failure):
                discardObjects()
                // Unreachable routes must not hide a withdrawn login. A minority may merely not know the user yet.
                if 2 * rejecting.count > routeCount {
                    library.login.isRejected.store(true, ordering: .relaxed)
                    throw .loginWithdrawn
                }
                let refusal = refusal(failure)
                if refusal == .notLoggedIn, unsuitable == .notLoggedIn {
                    library.login.isRejected.store(true, ordering: .relaxed)
                }
                throw explained(refusal, after: failure)
            }
        }
    }

    private var needsAlternative: Bool {
        check.hasAlternative && way.vote.confirmed == nil && !way.vote.isDisputed
            && way.vote.answers.contains { $0.ballot == .abstention }
    }

    private func explained(_ refusal: Refusal, after failure: CallFailure) -> Refusal {
        guard refusal.reason == nil else { return refusal }
        if let lastError, lastError == refusal { return lastError }
        guard case .deadlineExceeded = failure, refusal == .device || refusal == .busy else { return refusal }
        // The return value alone does not tell overload from a failed HSM.
        return Refusal(
            refusal.code,
            "no HSM completed a call within \(view.directory.deadlineMilliseconds) ms. If a node is reachable and "
                + "'hsmcluster status' shows no failure, the cluster is overloaded: use fewer threads, or raise "
                + "deadline-milliseconds in provider.conf")
    }

    /// A route has one request of a call at a time, so one that is stuck in a silent relay must make way for the next.
    private mutating func withdrawBypassedRequest() -> Bool {
        let position = way.flights.firstIndex {
            library.transport.isBypassed($0.flight.pending, over: view.routes[$0.endpoint])
        }
        guard let position else { return false }
        let (endpoint, flight) = way.land(position)
        letGo(flight, from: endpoint)
        ended(endpoint, .failure(Classification(returnValue: nil, failureClass: .staleSession)))
        return true
    }

    /// Cancels the requests that are still in flight.
    mutating func end() {
        for (endpoint, flight) in way.finish(at: library.clock.now()) { letGo(flight, from: endpoint) }
        guard way.vote.isDisputed, !way.isRandomized else { return }
        library.report(dispute: zip(way.vote.answers, replies).map { ($0.route, $1.receipt) }, of: view)
    }

    /// Ends the call with one of the replies that were weighed against each other.
    private mutating func accept(_ position: Int) throws(Refusal) -> Performed? {
        let (answers, reply) = (way.vote.answers, replies[position])
        if way.vote.needsProof {
            do throws(Refusal) {
                try library.admit(unchecked: reply.receipt, on: answers[position].route, of: view)
            } catch {
                // After a repair, the next call derives its session keys again.
                forgetPlacements(on: answers[position].route)
                // If only the token host was lost, another route may lead to the same HSM.
                guard mayRestart, error.origin == nil, library.clock.now() < deadline else { throw error }
                return nil
            }
        }
        guard reply.isAnswer else {
            discardObjects()
            // A token host runs such an operation only once, because it counts on a second HSM.
            guard !reply.isInferred || check.rule != .paired || answers.count > 1 else { throw .device }
            throw Refusal(reply).final
        }
        var done = Performed(reply: reply, endpoint: answers[position].route, isRandomized: way.isRandomized)
        for (index, answer) in answers.enumerated() {
            if index != position { done.copies.append((answer.route, replies[index])) }
            tried.remove(answer.route)
            guard way.vote.confirmed != nil else { continue }
            if answer.ballot == answers[position].ballot { done.confirmedBy.insert(answer.route) }
        }
        if check.rule == .sampled, done.confirmedBy.isEmpty {
            try library.admitUnconfirmed(sources, reply.receipt, from: done.endpoint, of: view)
        }
        // A session key may have been derived wrongly there.
        for route in way.vote.outvoted { forgetPlacements(on: route) }
        tried.insert(done.endpoint)
        noteFailovers(to: done.endpoint)
        return done
    }

    /// Destroys what the HSMs have created for a call that fails.
    private func discardObjects() {
        for (answer, reply) in zip(way.vote.answers, replies) {
            for object in reply.body.objects {
                library.tell(.destroyObject(object), session: session, to: answer.route, of: view)
            }
        }
    }

    private mutating func vote(_ ballot: ResultVote.Ballot, with reply: OperationReply, on endpoint: Int) {
        replies.append(reply)
        way.answered(on: endpoint, ballot, at: library.clock.now())
    }

    private func letGo(_ flight: Flight, from endpoint: Int) {
        guard let owner = flight.owner else { return library.transport.abandon(flight.pending) }
        library.tell(.cancel(request: flight.number), session: owner, to: endpoint, of: view)
        library.expect(
            LateReply(
                pending: flight.pending, number: flight.number, endpoint: endpoint, view: view,
                session: owner, until: library.clock.now() + ProviderLimits.latePatience))
    }

    /// Waits for whatever is under way, or for better times when nothing is.
    private mutating func linger(until: Instant, _ operation: ([ObjectReference]) -> Operation)
        throws(Refusal) -> Performed?
    {
        let left = until.nanoseconds - library.clock.now().nanoseconds
        guard left > 0 else { return nil }
        guard !way.flights.isEmpty else {
            library.clock.sleep(nanoseconds: min(left, ProviderLimits.lookNanoseconds))
            return nil
        }
        let pending = way.flights.map { $0.flight.pending }
        guard let (position, answer) = library.transport.wait(for: pending, nanoseconds: left) else {
            return nil
        }
        let (endpoint, flight) = way.land(position)
        guard let reply = try land(flight, from: endpoint, answer) else { return nil }
        switch flight.step {
        case _ where reply.isPendingProof:
            mayAwaitProof = false
            allow(deadlines: OperationReply.proofDeadlines)
            try launch(endpoint, operation)
        case .operation where way.vote.rule != .first:
            // The outputs of a paired call are not compared, and hashing them would take time after valid input only.
            let digest =
                way.vote.rule.compares
                ? reply.body.digest(ofDESKey: check.isOfDESKey) : ResultDigest(length: 0, hash: [])
            vote(digest.map { .result($0) } ?? .abstention, with: reply, on: endpoint)
        case .operation:
            ended(endpoint, .success)
            noteFailovers(to: endpoint)
            return Performed(reply: reply, endpoint: endpoint)
        case .placement(let object):
            try library.record(reply, as: object, on: endpoint, of: view)
            try launch(endpoint, operation)
        case .login:
            library.login.isRejected.store(false, ordering: .relaxed)
            try launch(endpoint, operation)
        case .authentication: try launch(endpoint, isAuthenticated: true, operation)
        }
        return nil
    }

    /// How long connecting may take on one endpoint, so that others get their turn.
    private func share() -> Int64 {
        let end = way.deadline.nanoseconds
        return routeCount > 1 ? min(end, library.clock.now().nanoseconds + hedge) : end
    }

    private mutating func ended(_ endpoint: Int, _ outcome: AttemptOutcome) {
        way.ended(on: endpoint, outcome, at: library.clock.now())
    }

    /// Sends the next step of an attempt.
    private mutating func launch(
        _ endpoint: Int, isAuthenticated: Bool = false, _ operation: ([ObjectReference]) -> Operation
    ) throws(Refusal) {
        if strangers.contains(endpoint) {
            strangers.remove(endpoint)
            if sendLogin(.login, session: 0, to: endpoint) { return }
        }
        let placement: Placement
        do throws(Refusal) {
            placement = try library.placement(of: sources, on: endpoint, of: view)
        } catch { return try failed(error, on: endpoint, origin: .module) }
        switch placement {
        case .missing(let object, let creation):
            // An HSM that accepts no plaintext key needs many requests for this, and the import has a longer deadline.
            if case .createObject = creation, object.becomesTokenKey {
                way.allow(silence: .zero, inAll: .nanoseconds(ProviderLimits.clusterNanoseconds))
            }
            if case .restore = creation { allow(deadlines: ProviderLimits.restoreDeadlines) }
            try send(creation, as: .placement(object), session: object.owner, to: endpoint)
        case .complete(let references):
            let operation = operation(references)
            if !isAuthenticated, operation.startsDataFunction, library.asksForLogin(sources[0], in: view),
                sendLogin(.authentication, session: session, to: endpoint)
            {
                return
            }
            if operation.takesLong {
                way.allow(
                    silence: ProviderLimits.primePatience,
                    inAll: .nanoseconds(ProviderLimits.clusterNanoseconds))
            } else if case .generatePackaged = operation {
                allow(deadlines: ProviderLimits.packagingDeadlines)
            }
            try send(operation, as: .operation, session: session, to: endpoint)
        }
    }

    private mutating func allow(deadlines count: Int) {
        way.allow(silence: .zero, inAll: view.router.settings.deadline * count)
    }

    /// False if the application has no password to send.
    private mutating func sendLogin(_ step: Flight.Step, session: UInt64, to endpoint: Int) -> Bool {
        let number = library.requestNumbers.add(1, ordering: .relaxed).oldValue
        let left = UInt32(clamping: max(1, (way.deadline - library.clock.now()).wholeMilliseconds))
        guard
            var request = library.login.request(number: number, session: session, deadlineMilliseconds: left)
        else {
            return false
        }
        view.endpoints[endpoint].needsLogout.store(true, ordering: .relaxed)
        send(&request, number, as: step, to: endpoint, replyBytes: 1_024, owner: nil)
        return true
    }

    private mutating func send(
        _ operation: Operation, as step: Flight.Step, session: UInt64, to endpoint: Int
    ) throws(Refusal) {
        let number = library.requestNumbers.add(1, ordering: .relaxed).oldValue
        if case .operation = step { keyUse = KeyUse(operation) }
        if case .streamBegin = operation { beginsStream = true }
        var request = try library.encode(
            operation, number: number, session: session,
            nanoseconds: way.deadline.nanoseconds - library.clock.now().nanoseconds,
            check: check.role ?? way.checkRole(on: endpoint))
        // Even a request that fails may open a session on the HSM.
        if operation.allocates { library.noteTouch(endpoint, of: view, by: session) }
        send(
            &request, number, as: step, to: endpoint, replyBytes: operation.replyEstimate,
            owner: operation.allocates ? session : nil)
    }

    private mutating func send(
        _ request: inout [UInt8], _ number: UInt64, as step: Flight.Step, to endpoint: Int, replyBytes: Int,
        owner: UInt64?
    ) {
        defer { request.wipe() }
        do throws(HostUnreachable) {
            let pending = try library.transport.begin(
                request, over: view.routes[endpoint], replyBytes: replyBytes,
                connectBy: Instant(nanoseconds: share()), deadline: way.deadline)
            tried.insert(endpoint)
            way.sent(
                Flight(step: step, pending: pending, number: number, owner: owner), to: endpoint
            )
        } catch {
            let isBusy = error.isBusy
            tried.insert(endpoint)
            ended(
                endpoint,
                isBusy ? .failure(Classification(returnValue: nil, failureClass: .capacity)) : .notDelivered)
        }
    }

    /// Counts the endpoints that were tried in vain.
    private func noteFailovers(to winner: Int) {
        guard tried.count > 1 || !tried.contains(winner) else { return }
        library.failures.noteFailover(at: library.clock.now())
        for endpoint in tried where endpoint != winner {
            let count = view.endpoints[endpoint].failovers.add(1, ordering: .relaxed).newValue
            library.transport.note(failovers: count, from: view.routes[endpoint])
        }
    }

    /// The reply if the step has succeeded or is to be repeated. Otherwise the attempt ends.
    private mutating func land(_ flight: Flight, from endpoint: Int, _ answer: HostAnswer) throws(Refusal)
        -> OperationReply?
    {
        if case .refused(let isBusy) = answer {
            ended(
                endpoint,
                isBusy ? .failure(Classification(returnValue: nil, failureClass: .capacity)) : .notDelivered)
            return nil
        }
        let reply: OperationReply? =
            if case .reply(let bytes) = answer { try? OperationReply(decoding: bytes) } else { nil }
        if reply?.number == 0, reply?.origin == .tokenHost {
            // A token host of an earlier version could not read the request.
            unsuitable = .unsupported
            ended(endpoint, .unsuitable)
            return nil
        }
        guard let reply, reply.number == flight.number else {
            if let owner = flight.owner {
                library.tell(.cancel(request: flight.number), session: owner, to: endpoint, of: view)
            }
            forgetPlacements(on: endpoint)
            let lost = AttemptOutcome.failure(Classification(returnValue: nil, failureClass: .gone))
            ended(endpoint, reply?.isCrashNotice == true ? .crashed : lost)
            return nil
        }
        if reply.isAnswer || mayAwaitProof && reply.isPendingProof { return reply }
        guard !reply.isOverloadNotice else {
            ended(endpoint, .overloaded)
            return nil
        }
        let isWrongPassword = CK_RV(clamping: reply.returnValue) == CKR_PIN_INCORRECT
        switch flight.step {
        case .login where isWrongPassword, .authentication where isWrongPassword:
            // A password that this token host has rejected is not sent to it again in this call.
            unsuitable = .loginWithdrawn
            rejecting.insert(endpoint)
            ended(endpoint, .unsuitable)
        case .placement where CK_RV(clamping: reply.returnValue) == CKR_FUNCTION_NOT_SUPPORTED:
            // This HSM cannot restore the key, for example because it was added later. The others still can.
            unsuitable = unsuitable ?? .device
            ended(endpoint, .unsuitable)
        case .placement(let object)
        where reply.origin == .tokenHost && CK_RV(clamping: reply.returnValue) == CKR_ENCRYPTED_DATA_INVALID
            && object.recipe.withLock({ $0.sources.isEmpty }):
            // The package is not the application's input.
            object.isPackageDisputed.store(true, ordering: .relaxed)
            unsuitable = .device
            ended(endpoint, .unsuitable)
        case .placement(let object)
        where reply.origin == .tokenHost && CK_RV(clamping: reply.returnValue) == CKR_KEY_HANDLE_INVALID
            && object.recipe.withLock({ $0.sources.isEmpty }):
            // This token host rejects the key's package, which says nothing about its health.
            unsuitable = .keyHandle
            ended(endpoint, .unsuitable)
        case .placement where reply.isModuleRejection,
            .operation where beginsStream && reply.isModuleRejection:
            // An HSM has already accepted the wrapped key of a session key, and a new stream has no input yet.
            unsuitable = .device
            way.refused(on: endpoint, at: library.clock.now())
        default:
            if endsWithLocalRefusal(flight.step, reply, on: endpoint) { break }
            try failed(
                Refusal(reply).final, on: endpoint, origin: reply.origin, reply: reply)
        }
        return nil
    }

    /// Moves on to other HSMs if only this one's policy or replica may have forbidden the step.
    private mutating func endsWithLocalRefusal(_ step: Flight.Step, _ reply: OperationReply, on endpoint: Int)
        -> Bool
    {
        let cause: LocalRefusal? =
            switch step {
            case .placement(let object): object.localRefusal(in: reply)
            case .operation: keyUse?.localRefusal(in: reply, with: sources)
            case .login, .authentication: nil
            }
        guard let cause else { return false }
        if cause == .policy || unsuitable == nil { unsuitable = Refusal(reply) }
        if cause == .policy { isRefusedByPolicy = true }
        way.refused(on: endpoint, at: library.clock.now())
        return true
    }

    private mutating func failed(
        _ refusal: Refusal, on endpoint: Int, origin: OperationReply.Origin, reply: OperationReply? = nil
    ) throws(Refusal) {
        lastError = refusal.from(view.table.routes[endpoint].name.endpoint)
        if origin.isUnsuitable(UInt64(refusal.code)) {
            if !isRefusedByPolicy { unsuitable = refusal }
            return ended(endpoint, AttemptOutcome(unsuitable: UInt64(refusal.code)))
        }
        if refusal == .notLoggedIn {
            let isKnown = library.login.isLoggedIn
            // Where applications need not log in, it is the token host that has lost its login.
            guard isKnown || !view.directory.loginRequired else {
                ended(endpoint, .unsuitable)
                throw refusal
            }
            if isKnown, reopenedWithoutLogin.contains(endpoint) {
                // A stale handle has used up the one repetition on this route, so the login joins that attempt.
                reopenedWithoutLogin.remove(endpoint)
                if sendLogin(.login, session: 0, to: endpoint) { return }
            }
            if isKnown { strangers.insert(endpoint) }
        }
        guard let classification = view.failureTables[endpoint].classify(UInt(refusal.code)) else { return }
        let isRejection = CKR.blamesInput(UInt64(refusal.code), like: check.valueForBadInput)
        // What a token host rejects is final: another may only be behind with a revocation.
        if let reply, origin == .module, classification.failureClass == .badRequest,
            reply.isInferred || way.vote.rule != .first || isRejection
                || CKR.mayBlameInput(reply.returnValue, like: check.valueForBadInput)
        {
            let ballot: ResultVote.Ballot =
                reply.isInferred || isRejection || reply.returnValue == check.valueForBadInput
                ? ResultVote.Ballot(rejection: reply) : refusal.concernsInput ? .malformedInput : .abstention
            return vote(ballot, with: reply, on: endpoint)
        }
        if check.isConfirmation, origin == .module, classification.failureClass == .badRequest,
            !refusal.blamesInput
        {
            unsuitable = refusal
            return way.refused(on: endpoint, at: library.clock.now())
        }
        if classification.failureClass == .gone { forgetPlacements(on: endpoint) }
        ended(endpoint, .failure(classification))
    }

    /// What the application is told.
    private func refusal(_ failure: CallFailure) -> Refusal {
        switch failure {
        case .rejected(let last): refusal(last)
        case .allFailed(let last): verdict(despite: last) ?? refusal(last)
        case .deadlineExceeded(let last?) where !isRepairable(last):
            verdict(despite: last) ?? refusal(last)
        case .deadlineExceeded(let last): verdict(despite: last) ?? .device
        case .busy: .busy
        case .unsuitable, .deviceError: unsuitable ?? .keyHandle
        case .noEndpoint: .device
        case .disagreement: Refusal(CKR_DEVICE_ERROR, "the HSMs returned different results")
        case .unconfirmed: .unconfirmed
        case .confirmationOverdue: .confirmationOverdue
        case .untestedRejection: .untestedRejection
        case .crashedHosts: .crash
        }
    }

    /// Whether more time would have restored the route's login or its copies of the keys. Such a failure says nothing
    /// about the application's login or handles.
    private func isRepairable(_ last: Classification) -> Bool {
        if refusal(last) == .notLoggedIn { return true }
        return last.failureClass == .staleSession
            && sources.allSatisfy { if case .session(let object) = $0 { object.canBeRemade } else { true } }
    }

    /// The error of a working HSM, where it says more than the last failure of a route, such as a missing first login.
    private func verdict(despite last: Classification?) -> Refusal? {
        last?.failureClass == .staleSession || isRefusedByPolicy
            || unsuitable == Refusal(CKR_MECHANISM_INVALID) ? unsuitable : nil
    }

    private func refusal(_ last: Classification) -> Refusal {
        switch last.failureClass {
        case .gone, .credential: .device
        case .capacity: .busy
        case .ambiguous, .staleSession, .badRequest:
            last.returnValue.map { Refusal(CK_RV(clamping: $0)) } ?? .device
        }
    }

    private func forgetPlacements(on endpoint: Int) {
        let name = view.endpoints[endpoint].name
        func forget(_ source: KeySource) {
            guard case .session(let object) = source else { return }
            // Only the link may have failed, so the last copy of a key that cannot be recreated is kept.
            let isReplaceable = object.canBeRemade
            object.placements.withLock { if isReplaceable || $0.count > 1 { $0[name] = nil } }
            for source in object.recipe.withLock({ $0.sources }) { forget(source) }
        }
        for source in sources { forget(source) }
    }
}

extension OperationReply {
    /// C_GetAttributeValue succeeds in part.
    fileprivate var isAnswer: Bool {
        if case .attributes = body { true } else { CK_RV(clamping: returnValue) == CKR_OK }
    }
}
