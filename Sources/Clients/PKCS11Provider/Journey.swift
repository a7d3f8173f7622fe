internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// How an application's thread drives an operation: it sends where the router says, waits, and reads. What is special to
// applications is what goes before a request: a session object that does not stand on the endpoint yet, or a login that
// the token host has forgotten.

/// A request that was sent for an operation.
struct Flight {
    var pending: any PendingReply
    var number: UInt64
    /// It makes an object there, which is to be destroyed again when another endpoint was quicker.
    var makesObjects: Bool
}

/// One operation while it looks for an endpoint.
struct Journey {
    let library: Library
    let session: UInt64
    let view: DirectoryView
    let sources: [KeySource]
    private let hedge: Int64
    private let hasChoice: Bool
    private var way: RoutedOperation<Flight>
    /// Endpoints that do not know the application's login.
    private var strangers = EndpointSet()
    private var tried = EndpointSet()
    /// What an endpoint said that is well, and could not do it.
    private var unsuitable: Refusal?

    init(
        library: Library, session: UInt64, view: DirectoryView, sources: [KeySource], eligible: EndpointSet,
        placed: EndpointSet, isBound: Bool
    ) {
        self.library = library
        self.session = session
        self.view = view
        self.sources = sources
        hedge = Int64(view.directory.hedgeMilliseconds) * 1_000_000
        hasChoice = eligible.count > 1
        var call = view.router.begin(
            eligible: eligible, rounds: isBound ? 1 : nil, at: library.network.now())
        call.preferred = placed
        way = RoutedOperation(call, by: view.router)
    }

    mutating func run(_ operation: ([ObjectReference]) -> Operation) throws(Refusal) -> Performed {
        while true {
            let now = library.network.now()
            library.attend(view, at: now)
            switch way.next(at: now) {
            case .send(let endpoint, let isReopened):
                if !isReopened || reopen(endpoint) { try launch(endpoint, operation) }
            case .wait(let until):
                if let done = try linger(until: until) { return done }
            case .letGo(let flight, let endpoint): letGo(flight, from: endpoint)
            case .fail(let failure): throw refusal(failure)
            }
        }
    }

    /// What is still on its way is not waited for. What it may make there goes when the session is closed.
    mutating func end() {
        for (endpoint, flight) in way.finish(at: library.network.now()) { letGo(flight, from: endpoint) }
    }

    private func letGo(_ flight: Flight, from endpoint: Int) {
        library.noteTouch(endpoint, of: view, by: session)
        guard flight.makesObjects else { return library.network.abandon(flight.pending) }
        library.expect(
            LateReply(
                pending: flight.pending, number: flight.number, endpoint: endpoint, view: view,
                session: session, until: library.network.now() + ProviderLimits.latePatience))
    }

    /// Waits for whatever is under way, or for better times when nothing is.
    private mutating func linger(until: Instant) throws(Refusal) -> Performed? {
        let left = until.nanoseconds - library.network.now().nanoseconds
        guard left > 0 else { return nil }
        guard !way.flights.isEmpty else {
            library.network.sleep(nanoseconds: min(left, ProviderLimits.lookNanoseconds))
            return nil
        }
        let pending = way.flights.map { $0.flight.pending }
        guard let (position, answer) = library.network.wait(for: pending, nanoseconds: left) else {
            return nil
        }
        let (endpoint, flight) = way.land(position)
        return try land(flight, from: endpoint, answer)
    }

    /// How long preparing may take on one endpoint, so that others get their turn.
    private func share() -> Int64 {
        let end = way.deadline.nanoseconds
        return hasChoice ? min(end, library.network.now().nanoseconds + hedge) : end
    }

    private mutating func ended(_ endpoint: Int, _ outcome: AttemptOutcome) {
        way.ended(on: endpoint, outcome, at: library.network.now())
    }

    /// Prepares an endpoint on which a session, the login or an object was lost.
    private mutating func reopen(_ endpoint: Int) -> Bool {
        forgetPlacements(on: endpoint)
        guard strangers.contains(endpoint) else { return true }
        strangers.remove(endpoint)
        guard !library.logInAgain(on: endpoint, of: view, until: share()) else { return true }
        ended(
            endpoint,
            .failure(Classification(returnValue: UInt(CKR_USER_NOT_LOGGED_IN), failureClass: .staleSession)))
        return false
    }

    private mutating func launch(
        _ endpoint: Int, _ operation: ([ObjectReference]) -> Operation
    ) throws(Refusal) {
        // Making a session object anew may not use up the time that the other endpoints need.
        let share = share()
        var references: [ObjectReference] = []
        for source in sources {
            do throws(Refusal) {
                references.append(try library.reference(to: source, on: endpoint, of: view, until: share))
            } catch {
                guard error != .unsupported else { return ended(endpoint, .unsuitable) }
                return try failed(error, on: endpoint, origin: .module)
            }
        }
        let number = library.requestNumbers.add(1, ordering: .relaxed).oldValue
        let operation = operation(references)
        if operation.startsDataFunction, library.asksForLogin(sources[0], in: view) {
            // If this fails, the token host rejects the operation.
            _ = library.logInAgain(on: endpoint, of: view, until: self.share(), session: session)
        }
        if operation.takesLong {
            way.allow(
                silence: ProviderLimits.primePatience, inAll: .nanoseconds(ProviderLimits.clusterNanoseconds))
        }
        var request = try library.encode(
            operation, number: number, session: session,
            nanoseconds: way.deadline.nanoseconds - library.network.now().nanoseconds)
        defer { request.wipe() }
        do throws(HostUnreachable) {
            let pending = try library.network.begin(
                request, over: view.routes[endpoint], replyBytes: operation.replyEstimate,
                connectBy: Instant(nanoseconds: share), deadline: way.deadline)
            tried.insert(endpoint)
            way.sent(
                Flight(
                    pending: pending, number: number, makesObjects: operation.makesObjects), to: endpoint)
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
        for endpoint in tried where endpoint != winner {
            let count = view.endpoints[endpoint].failovers.add(1, ordering: .relaxed).newValue
            library.network.note(failovers: count, from: view.routes[endpoint])
        }
    }

    private mutating func land(_ flight: Flight, from endpoint: Int, _ answer: HostAnswer) throws(Refusal)
        -> Performed?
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
            library.noteTouch(endpoint, of: view, by: session)
            forgetPlacements(on: endpoint)
            ended(endpoint, .failure(Classification(returnValue: nil, failureClass: .gone)))
            return nil
        }
        // C_GetAttributeValue succeeds in part.
        var isAnswer = CK_RV(clamping: reply.returnValue) == CKR_OK
        if case .attributes = reply.body { isAnswer = true }
        guard isAnswer else {
            try failed(Refusal(CK_RV(clamping: reply.returnValue)), on: endpoint, origin: reply.origin)
            return nil
        }
        ended(endpoint, .success)
        noteFailovers(to: endpoint)
        return Performed(reply: reply, endpoint: endpoint)
    }

    private mutating func failed(
        _ refusal: Refusal, on endpoint: Int, origin: OperationReply.Origin
    ) throws(Refusal) {
        if origin.isUnsuitable(UInt64(refusal.code)) {
            unsuitable = refusal
            return ended(endpoint, .unsuitable)
        }
        if refusal == .notLoggedIn {
            let isKnown = library.login.isLoggedIn
            // Where applications need not log in, it is the token host that has lost its login.
            guard isKnown || !view.directory.loginRequired else {
                ended(endpoint, .unsuitable)
                throw refusal
            }
            if isKnown { strangers.insert(endpoint) }
        }
        guard let classification = view.failureTables[endpoint].classify(UInt(refusal.code)) else { return }
        if classification.failureClass == .gone { forgetPlacements(on: endpoint) }
        ended(endpoint, .failure(classification))
    }

    /// What the application is told.
    private func refusal(_ failure: CallFailure) -> Refusal {
        switch failure {
        case .rejected(let last), .allFailed(let last): refusal(last)
        case .deadlineExceeded(let last): last.map { refusal($0) } ?? .device
        case .busy: .busy
        case .unsuitable: unsuitable ?? .keyHandle
        case .noEndpoint: .device
        }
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
            let recipe = object.recipe.withLock { $0 }
            if case .generated = recipe { return }
            _ = object.placements.withLock { $0.removeValue(forKey: name) }
            for source in recipe.sources { forget(source) }
        }
        for source in sources { forget(source) }
    }
}
