internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// The blocking driver of `CallEngine`. It runs on the application's thread, and sends, waits and reads as the engine
// says. The plan supplies the requests, and the driver creates the session keys that they need on each route.

struct CallDriver<Plan: CallPlan> {
    private struct Request {
        var route: Int
        var kind: RequestKind
        var number: UInt64
        /// The session that owns the objects or the stream that it creates. Nil if it creates nothing.
        var owner: UInt64?
        /// The session key that it creates for the call.
        var key: SessionObject?
        /// It is the login that a key with CKA_ALWAYS_AUTHENTICATE needs directly before each use.
        var authenticates: Bool = false
    }

    private let library: Library
    private let call: ProviderCall
    private let isSampled: Bool
    private let startedAt: Instant
    /// The eligible routes that the call has not yet left to a background login.
    private var unpostponed: EndpointSet
    private var hasPostponed: Bool = false
    private(set) var engine: CallEngine
    /// The requests in flight, and their replies in the same order.
    private var requests: [Request] = []
    private var pending: [any PendingReply] = []
    private var responses: [(route: Int, reply: OperationReply)] = []
    private var authenticated: EndpointSet = EndpointSet()
    private var keyUse: KeyUse?
    private var usedObjects: [SessionObject] = []
    /// When to look for further nodes and a newer directory.
    private var reviewAt: Instant

    private var view: DirectoryView { call.view }

    init(_ call: ProviderCall, as routed: Call, in library: Library) {
        let now: Instant = library.clock.now()
        (self.library, self.call, isSampled) = (library, call, routed.check.rule == .sampled)
        engine = CallEngine(routed, in: call.view.table, at: now)
        unpostponed = routed.retry == .freely ? routed.eligible : EndpointSet()
        (startedAt, reviewAt) = (now, now + ProviderLimits.lateAfter)
    }

    /// - Parameter hasNewRoute: Whether a newer directory has a further route. Asked only while the call is late.
    /// - Returns: Nil if the call is to start again with that directory.
    mutating func run(_ plan: inout Plan, unless hasNewRoute: () -> Bool) throws(CallError) -> CompletedCall?
    {
        defer { finish() }
        while true {
            let now: Instant = library.clock.now()
            library.attend(view, at: now)
            switch engine.next(at: now) {
            case .logIn(let route):
                if !sendLogin(to: route, at: now) { engine.succeeded(.prepared, on: route, at: now) }
            case .send(let route): try sendNext(of: &plan, to: route, at: now)
            case .forgetKeys(let route): for key in call.keys { key.forget(on: view.endpoints[route]) }
            case .wait where now >= reviewAt:
                reviewAt = now + ProviderLimits.reviewInterval
                library.transport.connectToAllNodes()
                if engine.isRestartable, hasNewRoute() { return nil }
                if withdrawBypassedRequest() { reviewAt = now }
            case .wait(let until) where engine.isHeldBack:
                library.clock.sleep(nanoseconds: max(0, until.nanoseconds - now.nanoseconds))
            case .wait(let until):
                wait(for: &plan, nanoseconds: min(until, reviewAt).nanoseconds - now.nanoseconds)
            case .cancel(let route):
                if let position = requests.firstIndex(where: { $0.route == route }) { cancel(position) }
            case .verify(let unconfirmed):
                do throws(CallError) {
                    try verify(unconfirmed, of: plan)
                    engine.admit()
                } catch { engine.fail(error) }
            case .complete(let result): return complete(result, at: now)
            case .fail(let error):
                if error.failure == .loginWithdrawn {
                    library.login.isRejected.store(true, ordering: .relaxed)
                }
                // A route that has only lacked the login must not make the HSMs look full.
                throw hasPostponed && error.failure == .busy ? CallError(.deadlineExceeded(last: nil)) : error
            }
        }
    }

    // MARK: Requests

    private mutating func sendNext(of plan: inout Plan, to route: Int, at now: Instant) throws(CallError) {
        let isAuthenticated: Bool = authenticated.contains(route)
        authenticated.remove(route)
        guard let keys = try plan.keys(on: route, of: call) else {
            return engine.withhold(from: route, because: .streamLost)
        }
        switch library.placement(of: keys, on: route, of: call.view, used: &usedObjects) {
        case .impossible:
            record(.missingKey, for: Request(route: route, kind: .operation, number: 0), at: now)
        case .missing(let key, let creation):
            let kind: RequestKind = .sessionKey(
                hasSources: !creation.objects.isEmpty, becomesTokenKey: key.becomesTokenKey)
            try send(creation, as: kind, creating: key, to: route, at: now)
        case .complete(let references):
            let operation: Operation = try plan.request(on: route, with: references, at: now)
            if !isAuthenticated, operation.startsDataFunction, library.asksForLogin(keys[0], in: view),
                sendLogin(to: route, authenticates: true, at: now)
            {
                return
            }
            keyUse = KeyUse(operation) ?? keyUse
            try send(operation, as: RequestKind(operation), to: route, at: now)
        }
    }

    private mutating func send(
        _ operation: Operation, as kind: RequestKind, creating key: SessionObject? = nil, to route: Int,
        at now: Instant
    ) throws(CallError) {
        let session: UInt64 = key?.owner ?? call.session
        let request: Request = Request(
            route: route, kind: kind, number: library.nextRequestNumber(),
            owner: operation.allocates ? session : nil, key: key)
        let terms: CallEngine.RequestTerms = engine.terms(for: operation, as: kind, on: route, at: now)
        var message: OperationRequest = OperationRequest(
            number: request.number, session: session,
            deadlineMilliseconds: now.milliseconds(until: terms.deadline),
            operation: operation, check: terms.role)
        if case .generatePackaged = operation { message.takesPublicKey = true }
        guard var bytes = try? message.encode() else { throw CallError(.tooLarge) }
        // Even a request that fails may open a session on the HSM.
        if request.owner != nil { library.noteTouch(route, of: view, by: session) }
        transmit(&bytes, request, terms, replyBytes: operation.replyEstimate)
    }

    /// False if the application has no password to send.
    private mutating func sendLogin(to route: Int, authenticates: Bool = false, at now: Instant) -> Bool {
        let terms: CallEngine.RequestTerms = engine.terms(for: nil, as: .login, on: route, at: now)
        if !authenticates, joinBackgroundLogin(on: route, at: now) { return true }
        let request: Request = Request(
            route: route, kind: .login, number: library.nextRequestNumber(), authenticates: authenticates)
        guard
            var bytes = library.login.request(
                number: request.number, session: authenticates ? call.session : 0,
                deadlineMilliseconds: now.milliseconds(until: terms.deadline))
        else { return false }
        view.endpoints[route].needsLogout.store(true, ordering: .relaxed)
        transmit(&bytes, request, terms, replyBytes: 1_024)
        return true
    }

    /// True if the call is to try another route instead of waiting for a login on this one.
    private mutating func postponeLogin(on route: Int, at now: Instant) -> Bool {
        guard unpostponed.contains(route) else { return false }
        unpostponed.remove(route)
        for key in call.keys where library.asksForLogin(key, in: view) { return false }
        var alternatives: EndpointSet = unpostponed
        for other in requests.map({ $0.route }) + responses.map({ $0.route }) {
            alternatives = alternatives.subtracting(view.router.device(at: other))
        }
        guard library.logInLater(on: route, alternatives: alternatives, of: view, at: now) else {
            return false
        }
        for key in call.keys { key.forget(on: view.endpoints[route]) }
        hasPostponed = true
        return true
    }

    /// Uses a pending login, or a rejection since the call began, so that no token host rejects its password twice.
    private mutating func joinBackgroundLogin(on route: Int, at now: Instant) -> Bool {
        switch library.backgroundLogins.claim(view.endpoints[route]) {
        case .pending(let login)?:
            requests.append(Request(route: route, kind: .login, number: login.number))
            pending.append(login.pending)
        case .rejected(let time)? where time > startedAt && !library.environment.planted("password-resent"):
            engine.record(.passwordRejected, to: .login, on: route, at: now)
        default: return false
        }
        return true
    }

    private mutating func transmit(
        _ bytes: inout [UInt8], _ request: Request, _ terms: CallEngine.RequestTerms, replyBytes: Int
    ) {
        defer { bytes.wipe() }
        do throws(HostUnreachable) {
            pending.append(
                try library.transport.begin(
                    bytes, over: view.routes[request.route], replyBytes: replyBytes,
                    connectBy: terms.connectBy,
                    deadline: terms.deadline))
            requests.append(request)
        } catch { record(.notDelivered(isBusy: error.isBusy), for: request, at: library.clock.now()) }
    }

    private mutating func cancel(_ position: Int) {
        let (request, reply): (Request, any PendingReply) = (
            requests.remove(at: position), pending.remove(at: position)
        )
        guard let owner = request.owner else { return library.transport.abandon(reply) }
        library.tell(.cancel(request: request.number), session: owner, to: request.route, of: view)
        library.expect(
            LateReply(
                pending: reply, number: request.number, endpoint: request.route, view: view, session: owner,
                until: library.clock.now() + ProviderLimits.latePatience))
    }

    /// A route has one request of a call at a time, so one that is stuck in a silent relay must make way for the next.
    private mutating func withdrawBypassedRequest() -> Bool {
        guard call.retry != .afterReplay(.impossible),
            let position = requests.indices.first(where: {
                library.transport.isBypassed(pending[$0], over: view.routes[requests[$0].route])
            })
        else { return false }
        let request: Request = requests[position]
        cancel(position)
        record(.bypassed, for: request, at: library.clock.now())
        return true
    }

    // MARK: Replies

    private mutating func wait(for plan: inout Plan, nanoseconds: Int64) {
        guard nanoseconds > 0 else { return }
        guard !pending.isEmpty else {
            return library.clock.sleep(nanoseconds: min(nanoseconds, ProviderLimits.lookNanoseconds))
        }
        guard let (position, answer) = library.transport.wait(for: pending, nanoseconds: nanoseconds) else {
            return
        }
        pending.remove(at: position)
        let request: Request = requests.remove(at: position)
        let (delivery, now): (Delivery, Instant) = (answer.delivery(of: request.number), library.clock.now())
        guard case .reply(let reply) = delivery else {
            if case .lost = delivery, let owner = request.owner {
                library.tell(.cancel(request: request.number), session: owner, to: request.route, of: view)
            }
            return record(delivery, for: request, at: now)
        }
        read(reply, to: request, of: &plan, at: now)
        if engine.responseCount > responses.count { responses.append((request.route, reply)) }
    }

    /// For a request without a reply.
    private mutating func record(_ delivery: Delivery, for request: Request, at now: Instant) {
        let meaning: ReplyClass = engine.classify(delivery, to: request.kind, on: request.route)
        engine.record(meaning, to: request.kind, on: request.route, at: now)
    }

    private mutating func read(
        _ reply: OperationReply, to request: Request, of plan: inout Plan, at now: Instant
    ) {
        let route: Int = request.route
        // A closure over `self` would copy the engine.
        let (keyUse, keys): (KeyUse?, [KeySource]) = (keyUse, call.keys)
        var meaning: ReplyClass = engine.classify(.reply(reply), to: request.kind, on: route) { reply in
            switch request.kind {
            case .sessionKey: request.key?.localRejection(in: reply)
            case .operation, .streamBegin, .deferrable: keyUse?.localRejection(in: reply, with: keys)
            default: nil
            }
        }
        if case .loginMissing = meaning, postponeLogin(on: route, at: now) {
            // Like a full queue, this leaves the route eligible, and does not make its HSM count as absent.
            return record(.notDelivered(isBusy: true), for: request, at: now)
        }
        switch (request.kind, meaning) {
        case (.login, .success):
            library.login.isRejected.store(false, ordering: .relaxed)
            if request.authenticates { authenticated.insert(route) }
        case (.login, .passwordRejected):
            library.backgroundLogins.noteRejection(by: view.endpoints[route], at: now)
        case (.sessionKey, .success):
            guard let reference = reply.body.objects.first else {
                return engine.fail(CallError(.deviceError))
            }
            request.key?.place(reference, on: view.endpoints[route])
            request.key?.isPackageDisputed.store(false, ordering: .relaxed)
        case (.sessionKey, .unsuitable(_, let error, _)) where error.failure == .disputedPackage:
            request.key?.isPackageDisputed.store(true, ordering: .relaxed)
        case (.sessionKey, _) where reply.origin == .module && CKR.deniesMechanism(reply.returnValue):
            if let key = request.key { view.noteMissingMechanism(of: key, on: route, at: now) }
        case (.login, _), (.sessionKey, _): break
        case (_, .success):
            do throws(CallError) {
                let progress: AttemptProgress = try plan.progress(
                    after: reply, on: route, isCompared: engine.comparesResults, at: now)
                return engine.succeeded(progress, on: route, at: now)
            } catch { return engine.fail(error) }
        default: if plan.recovers(from: reply, on: route) { meaning = .success }
        }
        engine.record(meaning, to: request.kind, on: route, at: now)
    }

    // MARK: The end

    private mutating func verify(_ unconfirmed: UnconfirmedResponse, of plan: Plan) throws(CallError) {
        let receipt: [UInt8] = responses[unconfirmed.response].reply.receipt
        try plan.verify(unconfirmed, crashes: &engine.crashes)
        if unconfirmed.needsProof { try library.prove(receipt, on: unconfirmed.route, of: view) }
        // A fault that damages packages would otherwise prevent its own detection.
        if isSampled, unconfirmed.isResult, call.keys.contains(where: { $0.isPackageDisputed }) {
            library.report(dispute: [(unconfirmed.route, receipt)], of: view)
            throw CallError(.disputedPackage)
        }
    }

    private mutating func complete(_ result: CallResult, at now: Instant) -> CompletedCall {
        reportDispute()
        if !call.retry.isSequential {
            if !result.failedRoutes.isEmpty {
                library.noteFailover(from: result.failedRoutes, of: view, at: now)
            }
            library.reportIfDue(to: result.route, of: view, at: now)
        }
        let reply: OperationReply = responses.remove(at: result.response).reply
        return CompletedCall(
            reply: reply, route: result.route, otherReplies: Swift.exchange(&responses, with: []),
            confirmedBy: result.confirmedBy, digest: result.digest, isRandomized: result.isRandomized)
    }

    /// Cancels the requests in flight. If the call has not completed, destroys the objects that it has created.
    private mutating func finish() {
        engine.finish(at: library.clock.now())
        while !requests.isEmpty { cancel(0) }
        for (route, reply) in responses {
            for object in reply.body.objects {
                library.tell(.destroyObject(object), session: call.session, to: route, of: view)
            }
        }
        for object in usedObjects { library.destroy(object.endUse(), of: object, in: view) }
        reportDispute()
    }

    private func reportDispute() {
        guard responses.count > 1, !engine.dispute.isEmpty else { return }
        library.report(dispute: responses.map { ($0.route, $0.reply.receipt) }, of: view)
    }
}

extension Operation {
    /// The most bytes of the reply that is expected; one that is longer is rare and may be refused on the
    /// way.
    fileprivate var replyEstimate: Int {
        let most = 1_024 + 16_384
        return switch self {
        case .data(.encrypt, _, _, let input, _), .data(.decrypt, _, _, let input, _): most + input.count
        case .streamUpdate(_, let piece): most + piece.count
        case .randomBytes(let count): most + Int(count)
        case .getAttributes, .streamEnd: most + OperationLimits.endBytes
        case .generatePackaged, .setAttributes: most + OperationLimits.packageBytes
        case .sealData(let bytes), .openData(let bytes): most + bytes.count
        case .listObjects, .listPublicObjects: most + ObjectListHeader.pageBytes
        case .streamRest: most + OperationLimits.dataBytes
        default: most
        }
    }
}
