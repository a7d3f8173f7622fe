internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// One operation from the application's thread to an answer. The router says where the request goes, when a
// copy goes to a second endpoint and when to give up (`Failover`); here that is carried out. Everything that
// goes this way may be repeated: it signs, derives or reads, or it makes a session object, which dies with
// its client wherever else it was made.

/// What an operation came to.
struct Performed {
    var reply: OperationReply
    /// The endpoint's position in the view.
    var endpoint: Int
    /// The other replies of a call that has gone to several HSMs, as far as they have created objects.
    var copies: [(endpoint: Int, reply: OperationReply)] = []
    /// The routes that agree on the result; empty if it was not compared.
    var confirmedBy = EndpointSet()
    /// Every HSM has returned another result each time.
    var isRandomized = false
}

extension Library {
    /// Carries an operation out on any endpoint that can do it.
    /// - Parameters:
    ///   - session: Owner of what is made.
    ///   - mechanism: What the endpoint has to have.
    ///   - only: The one endpoint that may be used, for streams.
    ///   - excluded: Endpoints that may not be used.
    ///   - preferred: The endpoints to try first.
    ///   - check: How the result is checked; nil to decide by the operation and its keys.
    ///   - operation: The operation, given what `sources` are called on the endpoint.
    func perform(
        session: UInt64, in view: DirectoryView, sources: [KeySource], using mechanism: FlatMechanism? = nil,
        only: Int? = nil, excluding excluded: EndpointSet = EndpointSet(),
        preferring preferred: EndpointSet? = nil,
        check: CallCheck? = nil,
        operation: ([ObjectReference]) -> Operation
    ) throws(Refusal) -> Performed {
        finishLogout()
        var needs = RouteRequirements(
            view: view, sources: sources, mechanism: mechanism, only: only, excluded: excluded
        )
        var deadline: Instant?
        while true {
            var eligible = try eligibleRoutes(&needs)
            let view = needs.view
            let chosen: CallCheck
            if let check {
                chosen = check
            } else {
                chosen = try self.check(
                    for: operation(ObjectReference.placeholders(sources.count)), sources, among: &eligible,
                    session: session, in: view)
            }
            let placed = view.placed(sources)
            // A preference for many routes is narrowed to those that have the keys.
            let nearest = preferred.map { placed.intersection($0).isEmpty ? $0 : placed.intersection($0) }
            var journey = Journey(
                library: self, session: session, view: view, sources: sources, eligible: eligible,
                placed: nearest ?? placed, isBound: only != nil, check: chosen, deadline: deadline)
            defer { journey.end() }
            if let done = try journey.run(operation, unless: { needs.advance(to: directories.view()) }) {
                reportIfDue(to: done.endpoint, of: view)
                return done
            }
            deadline = journey.deadline
        }
    }

    /// An application that was idle may have missed that an HSM has returned, so it asks before it reports an outage.
    private func eligibleRoutes(_ needs: inout RouteRequirements) throws(Refusal) -> EndpointSet {
        do throws(Refusal) {
            return try needs.offer()
        } catch {
            guard error == .device else { throw error }
            if !needs.advance(to: directories.view()) {
                guard needs.allowsEveryRoute else { throw error }
                _ = directorySource.synchronize(until: clock.now() + needs.view.router.settings.deadline)
                guard needs.advance(to: directories.view()) else { throw error }
            }
            return try needs.offer()
        }
    }

    /// Sends a request to one endpoint and waits, without a second try. Used for what prepares an operation.
    /// - Parameter hasBetterRoute: Asked while the reply is late; true ends the wait.
    func exchange(
        _ operation: Operation, session: UInt64, with endpoint: Int, of view: DirectoryView, until end: Int64,
        unless hasBetterRoute: () -> Bool = { false }
    ) throws(Refusal) -> OperationReply {
        let number = requestNumbers.add(1, ordering: .relaxed).oldValue
        let left = end - clock.now().nanoseconds
        guard left > 0 else { throw .device }
        var request = try encode(operation, number: number, session: session, nanoseconds: left)
        defer { request.wipe() }
        do throws(Refusal) {
            return try exchange(
                request, with: endpoint, of: view, replyBytes: operation.replyEstimate, nanoseconds: left,
                unless: hasBetterRoute)
        } catch {
            if operation.allocates {
                tell(.cancel(request: number), session: session, to: endpoint, of: view)
            }
            throw error
        }
    }

    func exchange(
        _ request: [UInt8], with endpoint: Int, of view: DirectoryView, replyBytes: Int, nanoseconds: Int64,
        unless hasBetterRoute: () -> Bool = { false }
    ) throws(Refusal) -> OperationReply {
        finishLogout()
        let sent: any PendingReply
        let end = clock.now() + .nanoseconds(nanoseconds)
        do throws(HostUnreachable) {
            sent = try transport.begin(
                request, over: view.routes[endpoint], replyBytes: replyBytes, connectBy: end, deadline: end)
        } catch { throw error.isBusy ? .busy : .device }
        guard let (_, answer) = wait(for: [sent], nanoseconds: nanoseconds, unless: hasBetterRoute) else {
            transport.abandon(sent)
            throw .device
        }
        if case .refused(isBusy: true) = answer { throw .busy }
        guard case .reply(let bytes) = answer, let reply = try? OperationReply(decoding: bytes) else {
            throw .device
        }
        guard !reply.isCrashNotice else { throw .crash }
        return reply
    }

    /// Waits for the first reply. While it is late, further nodes are connected, so that a failover finds them ready.
    func wait(
        for pending: [any PendingReply], nanoseconds: Int64, unless hasBetterRoute: () -> Bool = { false }
    )
        -> (position: Int, answer: HostAnswer)?
    {
        let end = clock.now().nanoseconds + nanoseconds
        var slice = min(nanoseconds, ProviderLimits.lateAfter.wholeNanoseconds)
        while true {
            if let result = transport.wait(for: pending, nanoseconds: slice) { return result }
            guard clock.now().nanoseconds < end else { return nil }
            transport.connectToAllNodes()
            if hasBetterRoute() { return nil }
            slice = max(
                1, min(end - clock.now().nanoseconds, ProviderLimits.reviewInterval.wholeNanoseconds))
        }
    }

    /// Shows the password to a token host that does not know this client yet.
    func logInAgain(on endpoint: Int, of view: DirectoryView, until end: Int64) -> Bool {
        let number = requestNumbers.add(1, ordering: .relaxed).oldValue
        let left = end - clock.now().nanoseconds
        guard left > 0,
            var request = login.request(
                number: number, session: 0, deadlineMilliseconds: milliseconds(left))
        else { return false }
        defer { request.wipe() }
        view.endpoints[endpoint].needsLogout.store(true, ordering: .relaxed)
        let reply = try? exchange(
            request, with: endpoint, of: view, replyBytes: 1_024, nanoseconds: left)
        return reply.map { CK_RV(clamping: $0.returnValue) == CKR_OK } ?? false
    }

    /// Remembers that an endpoint holds something of a session.
    func noteTouch(_ endpoint: Int, of view: DirectoryView, by session: UInt64) {
        view.endpoints[endpoint].needsLogout.store(true, ordering: .relaxed)
        _ = sessions[session]?.touched.withLock { $0.insert(view.endpoints[endpoint].name) }
    }

    func encode(
        _ operation: Operation, number: UInt64, session: UInt64, nanoseconds: Int64,
        check: OperationRequest.CheckRole? = nil
    ) throws(Refusal) -> [UInt8] {
        do throws(WireError) {
            return try OperationRequest(
                number: number, session: session, deadlineMilliseconds: milliseconds(nanoseconds),
                operation: operation, check: check
            ).encode()
        } catch { throw .dataLength }
    }

    private func milliseconds(_ nanoseconds: Int64) -> UInt32 {
        UInt32(clamping: max(nanoseconds / 1_000_000, 1))
    }
}

extension DirectoryView {
    /// The endpoints on which all session objects among the keys stand already; none when there are no
    /// session objects.
    func placed(_ sources: [KeySource]) -> EndpointSet {
        var placed: EndpointSet?
        for source in sources {
            guard case .session(let object) = source else { continue }
            let names = object.placements.withLock { $0 }
            var here = EndpointSet()
            for position in usable where names[endpoints[position].name] != nil { here.insert(position) }
            placed = placed?.intersection(here) ?? here
        }
        return placed ?? EndpointSet()
    }

    /// The endpoints on which a key exists or can be created.
    /// - Parameter candidates: Where a session key may be created; nil for the routes in service.
    func able(_ source: KeySource, among candidates: EndpointSet? = nil) -> EndpointSet {
        switch source {
        case .token(let number): return holders(of: number)
        case .session(let object):
            let recipe = object.recipe.withLock { $0 }
            var able = EndpointSet()
            if case .generated = recipe {
            } else {
                able = (candidates ?? usable).subtracting(routes(lackingKeyTypeOf: recipe.template))
                if let mechanism = recipe.mechanism {
                    able = able.intersection(endpoints(for: mechanism))
                }
                for source in recipe.sources {
                    able = able.intersection(self.able(source, among: candidates))
                }
            }
            let placed = object.placements.withLock { $0 }
            for position in usable where placed[endpoints[position].name] != nil { able.insert(position) }
            return able
        }
    }
}

extension WireMechanism {
    /// CKM_DSA_PARAMETER_GEN and the like: what they generate is no key.
    var givesParameters: Bool { (CKM.DSA_PARAMETER_GEN...CKM.DSA_FIPS_G_GEN).contains(type) }
}

extension Operation {
    /// It looks for prime numbers, which takes as long as chance wants: of pairs for RSA, DSA and DH, and of their
    /// parameters.
    var takesLong: Bool {
        switch self {
        case .generateKeyPair(let mechanism, _, _):
            [CKM.RSA_PKCS_KEY_PAIR_GEN, CKM.DSA_KEY_PAIR_GEN, CKM.DH_PKCS_KEY_PAIR_GEN].contains(
                mechanism.type)
        case .generateKey(let mechanism, _): mechanism.givesParameters
        case .generatePackaged(let generation, _): generation.operation.takesLong
        default: false
        }
    }

    /// The most bytes of the reply that is expected; one that is longer is rare and may be refused on the
    /// way.
    var replyEstimate: Int {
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
