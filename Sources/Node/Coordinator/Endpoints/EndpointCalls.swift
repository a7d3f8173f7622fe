import ApplicationGateway
import ClusterModel
import Failover
import Logging
import ManagementModel
import OperationWire
import RingLink
import Synchronization

// The asynchronous driver of `CallEngine`, for the API and for the node's own calls.

/// Safe to use from any thread.
final class EndpointCalls: Sendable {
    typealias Outcome<Response> = Result<Response, NodeCallError>

    /// One of many operations that are sent together.
    struct Part {
        var call: NodeCall
        var key: RingTransport.Key
        /// It fails if it has no response after half of the time, so that its items can be tried separately.
        var isDivisible: Bool
        var operation: (ObjectReference?) -> OperationWire.Operation
    }

    private struct Running<Transport: CallTransport> {
        let call: NodeCall
        var transport: Transport
        var state: CallState<Transport.Response>
        var usedRoutes: EndpointSet = EndpointSet()
        var isFinished: Bool = false
    }

    private static let proofDeadline: Duration = .seconds(2)
    /// How long a reply in a batch may stay unread because others are missing.
    private static let batchInterval: Duration = .milliseconds(20)

    private let loop: NodeLoop
    private let keys: KeyBoard
    private let links: TokenHostLinks
    private let activity: ActivityRecorder
    private let logger: Logger
    private let checkSelector: CheckSelector = CheckSelector()
    /// The latest check of a replica on each token host. It covers only results that had arrived before it was sent.
    private let admitted: Mutex<[RouteName: (key: KeyIdentity, sentAt: Instant)]> = Mutex([:])

    init(
        loop: NodeLoop, keys: KeyBoard, rings: OwnRings, gateway: ApplicationGateway,
        activity: ActivityRecorder,
        logger: Logger
    ) {
        self.loop = loop
        self.keys = keys
        self.activity = activity
        self.logger = logger
        links = TokenHostLinks(rings: rings, gateway: gateway)
    }

    func perform(_ call: NodeCall, over transport: SocketTransport) async -> Outcome<EndpointReply> {
        maintain(call)
        return await complete(start(call, over: transport))
    }

    /// - Parameter operation: The request, given the name of the key on a route.
    func perform(
        _ call: NodeCall, with key: RingTransport.Key = .none,
        _ operation: @escaping (ObjectReference?) -> OperationWire.Operation
    ) async -> Outcome<OperationReply> {
        maintain(call)
        return await complete(start(call, with: key, operation))
    }

    /// Sends all operations and waits for their replies together, which costs far less than waiting for each.
    func performTogether(_ parts: [Part]) async -> [Outcome<OperationReply>] {
        guard let first = parts.first?.call else { return [] }
        maintain(first)
        let halfTime: Instant = Clock.moment.now + first.timeLimit / 2
        var (calls, errors): ([Running<RingTransport>], [Int: NodeCallError]) = ([], [:])
        var divisible: [Int] = []
        for (index, part) in parts.enumerated() {
            switch start(part.call, with: part.key, part.operation) {
            case .success(let call):
                if part.isDivisible { divisible.append(calls.count) }
                calls.append(call)
            case .failure(let error): errors[index] = error
            }
        }
        // After one crash they go on one at a time, so that the second is known before a third can happen.
        while CrashedHosts.current?.count != 1,
            let until = calls.indices.compactMap({ advance(&calls[$0]).wakeTime }).min()
        {
            let pending: [any PolledCall] = calls.flatMap(\.transport.pending)
            if pending.isEmpty {
                _ = await links.wait(forAnyOf: [], until: until)
            } else {
                await links.wait(forAllOf: pending, until: min(until, Clock.moment.now + Self.batchInterval))
            }
            for index in calls.indices { poll(&calls[index]) }
            if Clock.moment.now >= until { maintain(first) }
            guard Clock.moment.now >= halfTime else { continue }
            for index in divisible where !calls[index].isFinished && calls[index].state.responses.isEmpty {
                calls[index].state.engine.fail(CallError(.deadlineExceeded(last: nil)))
            }
        }
        // All results have arrived by now, so the unchecked ones can share one check of their replica.
        var (outcomes, rest): ([Outcome<OperationReply>], ArraySlice<Running<RingTransport>>) = (
            [], calls[...]
        )
        for index in parts.indices {
            outcomes.append(
                await complete(errors[index].map { .failure($0) } ?? .success(rest.removeFirst())))
        }
        return outcomes
    }

    private func poll(_ running: inout Running<RingTransport>) {
        running.transport.poll(&running.state)
        noteCrashes(in: &running.state)
    }

    // MARK: The driver

    private func start(
        _ call: NodeCall, with key: RingTransport.Key,
        _ operation: @escaping (ObjectReference?) -> OperationWire.Operation
    ) -> Outcome<Running<RingTransport>> {
        let transport: RingTransport = RingTransport(links, call.table, key: key, operation)
        if case .listed(let listed, let caller) = key, let subject = transport.subject,
            let denial = keys.denial(of: subject, with: listed, by: caller)
        {
            return .failure(NodeCallError(cause: CallError(.unsuitable), denial: denial))
        }
        return start(call, over: transport)
    }

    private func start<Transport>(_ call: NodeCall, over transport: Transport) -> Outcome<Running<Transport>>
    {
        var subject: CheckSubject = CheckSubject(transport.subject, keys: call.keys)
        subject.provesSeparately = true
        var routed: Call
        do throws(CallError) {
            routed = try Call(call.requirements, in: call.table)
            routed.check = try checkSelector.check(
                for: subject, among: routed.eligible, of: call.table, settings: call.resultChecks)
        } catch { return .failure(NodeCallError(cause: error)) }
        let now: Instant = Clock.moment.now
        if let variant = call.variant, let operation = transport.subject {
            routed.applyCapabilities(
                for: operation, variant, awaitsAll: routed.check.rule == .compared, in: call.table, at: now)
        }
        if routed.check.rule.compares {
            routed.check.type = routed.check.type.with(
                key: call.key.map { UInt64(truncatingIfNeeded: $0.hashValue) })
        }
        routed.check.otherValueForBadInput = call.otherValueForBadInput
        (routed.retry, routed.rounds) = (call.retry, call.rounds)
        (routed.deadline, routed.requestTimeout) = (now + call.timeLimit, call.requestTimeout)
        let engine: CallEngine = CallEngine(routed, in: call.table, at: now)
        return .success(
            Running(call: call, transport: transport, state: CallState(table: call.table, engine: engine)))
    }

    private func complete<Transport>(_ started: consuming Outcome<Running<Transport>>) async
        -> Outcome<Transport.Response>
    {
        var running: Running<Transport>
        do { running = try started.get() } catch { return .failure(error) }
        while true {
            switch advance(&running) {
            case .wait(let until):
                await running.transport.receive(until: until, &running.state)
                noteCrashes(in: &running.state)
                // Whether a late HSM is saturated or absent depends on what its token host says now.
                if Clock.moment.now >= until { maintain(running.call) }
            case .verify(let unconfirmed): await verify(unconfirmed, of: running.call, &running.state)
            case .complete(let result):
                log(running.call.table.routes[result.route].name, running.state.reasons)
                if let response = running.state.responses[result.response] { return .success(response) }
                running.state.engine.fail(CallError(.deviceError))
            case .fail(let error):
                return .failure(
                    NodeCallError(
                        cause: error, reasons: running.state.reasons, socketErrors: running.state.socketErrors
                    ))
            case .logIn, .send, .cancel, .forgetKeys: break
            }
        }
    }

    /// Carries out the actions that need no waiting, and returns the first that does, or that ends the call.
    private func advance<Transport>(_ running: inout Running<Transport>) -> CallEngine.Action {
        // The proof of a result that has arrived is not part of the request that has crashed token hosts.
        let batch: CrashedHosts? = running.call.retry.isSequential ? nil : CrashedHosts.current
        while true {
            let action: CallEngine.Action = running.state.engine.next(at: Clock.moment.now)
            switch action {
            case .send where batch?.isStopped == true: running.state.engine.fail(CallError(.crashedHosts))
            case .send(let route) where batch?.bars(running.call.table.routes[route].name) == true:
                running.state.engine.withhold(from: route, because: .crashedHosts)
            // A node has no password, so the engine never asks for it.
            case .send(let route), .logIn(let route):
                running.usedRoutes.insert(route)
                running.transport.send(to: route, &running.state)
            case .cancel(let route): running.transport.cancel(on: route)
            case .forgetKeys(let route): running.transport.forgetKeys(on: route)
            case .wait: return action
            case .verify, .complete, .fail:
                if case .fail = action, running.state.engine.crashes.isAtLimit { batch?.stop() }
                finish(&running)
                return action
            }
        }
    }

    private func finish<Transport>(_ running: inout Running<Transport>) {
        guard !exchange(&running.isFinished, with: true) else { return }
        running.state.engine.finish(at: Clock.moment.now)
        for route in running.usedRoutes {
            running.transport.cancel(on: route)
            running.transport.forgetKeys(on: route)
        }
        let dispute: [ResultVote.Answer] = running.state.engine.dispute
        guard !dispute.isEmpty else { return }
        let name: [UInt8] = Identifier128.fresh().bytes
        activity.results.record(
            dispute.map { answer in
                guard case .result(let digest) = answer.ballot else {
                    return running.call.report(.suspect, on: answer.route)
                }
                return running.call.report(.disputed(call: name, digest), on: answer.route)
            })
    }

    /// The condition of a route has no effect on a call that is bound to it, or whose order is given.
    private func maintain(_ call: NodeCall) { if !call.retry.isSequential { links.maintain(call.table) } }

    private func noteCrashes<Response>(in state: inout CallState<Response>) {
        while let route = state.crashedRoutes.popFirst() {
            let name: RouteName = state.table.routes[route].name
            CrashedHosts.current?.insert(route: "\(name)", to: name.endpoint)
            // The token host knows only that a node sent the request.
            guard let origin = CallContext.origin else { continue }
            activity.record(
                .crash("endpoint \(name.endpoint), API request", by: origin.actor, from: origin.source))
        }
    }

    /// Who has carried a request out stands in the log when others could not; otherwise it is a detail.
    private func log(_ name: RouteName, _ reasons: [String]) {
        logger.log(
            level: reasons.isEmpty ? .debug : .info,
            reasons.isEmpty ? "completed" : "completed after failover",
            metadata: [
                "endpoint": "\(name.endpoint)", "route": "\(name)",
                "failed": "\(reasons.joined(separator: "; "))",
                "trace-id": "\(CallContext.trace ?? "-")",
            ])
    }

    // MARK: Unconfirmed results

    private func verify<Response>(
        _ unconfirmed: UnconfirmedResponse, of call: NodeCall, _ state: inout CallState<Response>
    ) async {
        guard unconfirmed.needsProof else { return state.engine.admit() }
        if let reason = await objection(to: call, on: unconfirmed.route, computedBefore: state.lastResponseAt)
        {
            state.note(reason, from: unconfirmed.route)
            return state.engine.fail(CallError(.unproved))
        }
        if unconfirmed.isResult {
            activity.results.record(call.uncheckedReports(on: unconfirmed.route))
        }
        state.engine.admit()
    }

    /// Has the token host check its replica, and returns why an unchecked result must not be used.
    private func objection(to call: NodeCall, on route: Int, computedBefore time: Instant) async -> String? {
        let (now, name): (Instant, RouteName) = (Clock.moment.now, call.table.routes[route].name)
        guard let key = call.key,
            admitted.withLock({ $0[name].map { $0.key == key && time < $0.sentAt } }) != true
        else { return nil }
        let proof: Outcome<OperationReply> = await perform(
            .bound(to: route, of: call.table, within: Self.proofDeadline)
        ) {
            _ in .reportResult(receipt: key.bytes, isDisputed: false)
        }
        if case .failure(let error) = proof {
            switch (error.failure, error.cause.reply?.returnValue) {
            // An older token host takes the key for an invalid receipt, and an older node does not relay the request.
            case (.outdatedHost, _), (_, CKR.ARGUMENTS_BAD), (_, CKR.FUNCTION_NOT_SUPPORTED):
                let isUsable: Bool? = await loop.isIntact(
                    key.operation, on: EndpointName(name.endpoint), via: name.node.map { NodeID($0) },
                    isOlderHost: true, within: Self.proofDeadline)
                if isUsable == false { activity.results.record([call.report(.suspect, on: route)]) }
                guard isUsable == true else { return "its replica has not passed its check" }
            case (_, nil): return "its token host was lost before it had checked the master key"
            default: return error.cause.reply?.reason ?? "its token host could not check the master key"
            }
        }
        admitted.withLock { $0[name] = (key, now) }
        return nil
    }
}

extension NodeCall {
    fileprivate func report(_ finding: ResultReport.Finding, on route: Int) -> ResultReport {
        report(finding, on: route, for: cards.count == 1 ? cards[0] : nil)
    }

    fileprivate func uncheckedReports(on route: Int) -> [ResultReport] {
        guard cards.contains(where: { $0 != nil }) else {
            return [report(.unchecked(count: cards.count), on: route)]
        }
        return cards.map { report(.unchecked(count: 1), on: route, for: $0) }
    }

    private func report(_ finding: ResultReport.Finding, on route: Int, for card: CredentialName?)
        -> ResultReport
    {
        ResultReport(
            finding, on: EndpointName(table.routes[route].name.endpoint), key: key?.operation,
            card: card?.description)
    }
}

extension CrashedHosts {
    /// If all crashes were in the token hosts of one HSM, its module is the likely cause, and the others go on.
    fileprivate func bars(_ route: RouteName) -> Bool {
        count >= RoutedCall.crashLimit && hsms.contains(route.endpoint)
    }
}

extension CallEngine.Action {
    fileprivate var wakeTime: Instant? { if case .wait(let until) = self { until } else { nil } }
}
