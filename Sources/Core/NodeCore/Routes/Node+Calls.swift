import ClusterModel

// Calls an endpoint over the best route. A request without effect moves to the next route when one fails or is silent.
// A request that may change the token moves only if it certainly was not started; otherwise the caller learns that the
// outcome is unknown, reconciles, and finds the failed route last in line for its next call.

extension Node {
    /// Starts a call. The result always arrives in a later step, so callers are never re-entered.
    @discardableResult
    mutating func route(
        _ request: EndpointRequest, to endpoint: EndpointName, scope: RoutedCalls.Scope,
        within deadline: Duration,
        for caller: RoutedCalls.Caller
    ) -> CallID {
        let id = CallID(ids.next())
        routed.calls[id] = RoutedCalls.Call(
            caller: caller, endpoint: endpoint,
            serialNumber: known.reachableToken(at: endpoint)?.serialNumber,
            request: known.guarded(request, at: endpoint), scope: scope, deadline: moment.now + deadline,
            reportedAt: moment.now)
        startAttempt(of: id)
        return id
    }

    private mutating func startAttempt(of id: CallID) {
        guard var call = routed.calls[id], moment.now < call.deadline, !isWitness else { return }
        // A deposed leader starts nothing new.
        if case .leader = call.caller, !call.tried.isEmpty, leading?.errands[id] == nil { return }
        let routes = known.routes(to: call.endpoint, serialNumber: call.serialNumber, from: settings)
            .filter {
                $0.node == settings.id || call.request.isRelayable && routeReports.received[$0.node] != nil
            }
        guard let route = routed.choose(from: routes, for: call, at: moment.now) else { return }
        let (attempt, left) = (CallID(ids.next()), call.deadline - moment.now)
        call.tried.append(route.node)
        call.attemptsInFlight += 1
        routed.calls[id] = call
        routed.attempts[attempt] = RoutedCalls.Attempt(
            call: id, node: route.node, heardAt: moment.now,
            hedgeAt: call.request.mayHaveEffect ? nil : moment.now + left / 2)
        guard let report = routeReports.received[route.node] else {
            var local = EndpointCall(
                id: attempt, endpoint: call.endpoint, request: call.request, deadline: left)
            if case .peer(let peer, _, _) = call.caller { local.peer = peer }
            return effects.calls.append(local)
        }
        let request = RelayRequest(
            incarnation: life, sequence: attempt.rawValue, receiver: report.incarnation,
            endpoint: call.endpoint,
            serialNumber: call.serialNumber, request: call.request,
            deadlineMilliseconds: UInt32(clamping: left.wholeMilliseconds), mayForward: route.isIndirect)
        effects.send.append(PeerEnvelope(to: route.node, message: .relayRequest(request)))
    }

    /// Takes the result of one attempt. `wasStarted` is false when the request certainly did not reach the token.
    mutating func attemptEnded(
        _ id: CallID, _ result: Result<EndpointReply, EndpointFailure>, wasStarted: Bool = true
    ) {
        guard let attempt = routed.attempts.removeValue(forKey: id), let call = routed.calls[attempt.call]
        else { return }
        var result = result
        let isLocal = attempt.node == settings.id
        let token = isLocal ? known.token(at: call.endpoint) : known.reachableToken(at: call.endpoint)
        // A scan of a replaced token would make every replica look lost.
        if case .success = result, token?.serialNumber != call.serialNumber {
            result = .failure(
                EndpointFailure(.tokenNotFound, detail: "the token was lost or replaced during the call"))
        }
        guard case .failure(let failure) = result, failure.concernsRoute else {
            routed.health[call.endpoint]?.note(attempt.node, works: true, at: moment.now)
            return finishCall(attempt.call, result)
        }
        routed.health[call.endpoint]?.note(attempt.node, works: false, at: moment.now)
        routed.calls[attempt.call]?.attemptsInFlight -= 1
        if wasStarted || call.failure == nil { routed.calls[attempt.call]?.failure = failure }
        if !wasStarted || !call.request.mayHaveEffect { startAttempt(of: attempt.call) }
        if let call = routed.calls[attempt.call], call.attemptsInFlight == 0 {
            finishCall(attempt.call, .failure(call.failure ?? failure))
        }
    }

    private mutating func finishCall(_ id: CallID, _ result: Result<EndpointReply, EndpointFailure>) {
        guard let call = routed.calls.removeValue(forKey: id) else { return }
        switch (call.caller, result) {
        case (.leader, _):
            if let errand = leading?.errands.removeValue(forKey: id) {
                stepCustody(.answered(errand, result))
            }
        case (.probe, _): break
        case (.service(let request), _): effects.callResults.append((request, result))
        case (.peer, .success(let reply)): respond(.succeeded(reply), to: call.caller)
        case (.peer, .failure(let failure)):
            respond(call.tried.isEmpty ? .declined : .failed(failure), to: call.caller)
        }
    }

    /// Runs at every tick: ends calls without a route, reports progress, acts on silence, and probes ejected routes.
    mutating func checkCalls() {
        for id in routed.calls.keys.sorted() {
            guard let call = routed.calls[id] else { continue }
            if call.attemptsInFlight == 0 {
                finishCall(id, .failure(noRoute(to: call.endpoint)))
            } else if moment.now - call.reportedAt >= settings.relayHedge / 4 {
                routed.calls[id]?.reportedAt = moment.now
                respond(.inProgress, to: call.caller)
            }
        }
        for id in routed.attempts.keys.sorted() { checkAttempt(id) }
        for name in routed.health.keys.sorted() where name != .vault {
            guard let node = routed.health[name]?.takeProbe(at: moment.now) else { continue }
            route(.inspect, to: name, scope: .firstHop(node), within: settings.callDeadline, for: .probe)
        }
    }

    private mutating func checkAttempt(_ id: CallID) {
        guard let attempt = routed.attempts[id], let call = routed.calls[attempt.call] else {
            routed.attempts[id] = nil
            return
        }
        // The shell enforces the deadline of local calls.
        let isRelayed = attempt.node != settings.id
        let silence = isRelayed ? moment.now - attempt.heardAt : .zero
        if isRelayed, silence >= settings.relayTimeout || moment.now >= call.deadline {
            if silence >= settings.relayTimeout { dropRoutes(through: attempt.node) }
            let detail = "no response through node \(attempt.node) in time; the outcome is unknown"
            attemptEnded(id, .failure(EndpointFailure(.deadlineExceeded, detail: detail)))
        } else if let hedgeAt = attempt.hedgeAt, moment.now >= hedgeAt || silence >= settings.relayHedge {
            routed.attempts[id]?.hedgeAt = nil
            routed.health[call.endpoint]?.note(attempt.node, works: false, at: moment.now)
            startAttempt(of: attempt.call)
        }
    }

    private func noRoute(to name: EndpointName) -> EndpointFailure {
        if isWitness {
            return EndpointFailure(
                .tokenHostLost, detail: "node \(settings.id) is a witness; use another node")
        }
        if name == .vault {
            return EndpointFailure(
                .pinUnavailable,
                detail:
                    "no reachable node has the passphrase of the software key store: configure softwareStore")
        }
        if case .failed(let failure) = localEndpoints[name]?.state { return failure }
        return EndpointFailure(.tokenHostLost, detail: "node \(settings.id) has no working route to \(name)")
    }
}
