import ApplicationGateway
import ClusterModel
import Failover
import Logging
import ManagementModel
import OperationWire
import RingLink
import Synchronization

// How a node's own tasks ask its endpoints, without the node's queue and without a thread that waits. The router
// decides which endpoint is asked, as it does for applications: one that fails or dawdles is passed over, after the
// hedge time a copy goes to the next.

/// Carries operations out on this node's token hosts, or through the gateway on those of other nodes.
/// Safe to use from any thread.
final class EndpointCalls: Sendable {
    private static let proofDeadline = Duration.seconds(2)
    /// How long a reply in a batch may stay unread because others are missing.
    private static let batchInterval = Duration.milliseconds(20)

    private let loop: NodeLoop
    private let rings: OwnRings
    private let gateway: ApplicationGateway
    private let activity: ActivityRecorder
    private let logger: Logger
    private let pump = RingPump()
    /// Counts the calls from which `resultChecks.sample` is drawn.
    private let sampledCalls = Atomic<UInt64>(0)
    private let numbers = Atomic<UInt64>(0)
    /// The latest check of a replica on each token host. It covers only results that had arrived before it was sent.
    private let admitted = Mutex<[RouteName: (key: KeyIdentity, sentAt: Instant)]>([:])

    init(
        loop: NodeLoop, rings: OwnRings, gateway: ApplicationGateway, activity: ActivityRecorder,
        logger: Logger
    ) {
        self.loop = loop
        self.activity = activity
        self.gateway = gateway
        self.rings = rings
        self.logger = logger
    }

    /// How many token hosts the current request has crashed.
    private var crashes: Int { CrashedHosts.current?.count ?? 0 }

    /// If all crashes were in the token hosts of one HSM, its module is the likely cause, and the others go on.
    private func isBarred(_ route: RouteName) -> Bool {
        crashes >= RoutedCall.crashLimit && CrashedHosts.current?.hsms.contains(route.endpoint) == true
    }

    private func noteCrash(on route: RouteName) {
        CrashedHosts.current?.insert(route: "\(route)", to: route.endpoint)
        // The token host knows only that a node sent the request.
        guard let origin = CallContext.origin else { return }
        activity.record(
            .crash("endpoint \(route.endpoint), API request", by: origin.actor, from: origin.source))
    }

    /// What an operation came to.
    enum Outcome<Answer: Sendable> {
        /// What the endpoint at this position answered.
        case answer(Answer, from: Int)
        /// Nobody gave an answer; a sentence for each endpoint that was asked.
        case failed(CallFailure, [String])
    }

    /// How a call's result is checked, and what a report about it names.
    struct Check {
        var rule = ResultVote.Rule.first
        var key: KeyIdentity?
        var card: CredentialName?
    }

    /// One call, with what it has learned so far.
    private struct Call<Line: EndpointLine> {
        var line: Line
        var way: RoutedOperation<Line.Flight>
        let check: Check
        /// What is behind each of `way.vote.answers`.
        var answers: [Line.Answer] = []
        var lastAnswerAt = Instant(nanoseconds: 0)
        var reasons: [String] = []
        /// The position of the accepted answer, or the failure. Nil while the call goes on.
        var end: Result<Int, CallFailure>?

        init(_ line: Line, _ routed: RoutedCall, in view: KeyView, _ check: Check) {
            self.line = line
            self.check = check
            var routed = routed
            routed.type = line.callType.with(
                key: check.rule.compares ? check.key.map { UInt64(truncatingIfNeeded: $0.hashValue) } : nil)
            way = RoutedOperation(routed, by: view.router, rule: check.rule)
        }

        mutating func note(_ reason: String, from route: RouteName) {
            let sentence = "\(route): \(reason)"
            if !reasons.contains(sentence) { reasons.append(sentence) }
        }
    }

    /// The check for a call with a key.
    func check(of key: Directory.Key, in view: KeyView, isComparable: Bool = true) -> Check {
        var check = Check(key: key.replicas.first.flatMap { KeyIdentity(bytes: $0.identifier) })
        guard let settings = view.directory.resultChecks, isComparable else { return check }
        check.rule = rule(settings, isMasterKey: key.isMasterKey)
        return check
    }

    /// The rule for the next call. Unless it checks a master key, the call counts toward the sample.
    func rule(_ settings: ResultChecks, isMasterKey: Bool) -> ResultVote.Rule {
        if isMasterKey, settings.masterKeys != .off {
            return ResultVote.Rule(forMasterKeys: settings.masterKeys)
        }
        let isSampled = settings.samples(call: sampledCalls.add(1, ordering: .relaxed).newValue)
        return isSampled ? ResultVote.Rule(forSample: settings) : .first
    }

    /// Asks endpoints until there is an answer that the check accepts. Only for what has no lasting effect.
    /// - Parameters:
    ///   - eligible: Who can do it.
    ///   - rounds: How often it may begin again when all have failed; nil for what the router is set to.
    func perform<Line: EndpointLine>(
        over line: Line, in view: KeyView, eligible: EndpointSet, within patience: Duration,
        rounds: Int? = nil,
        check: Check
    ) async -> Outcome<Line.Answer> {
        attend(view)
        let begin = Clock.moment.now
        var call = Call(
            line,
            view.router.begin(eligible: eligible, deadline: begin + patience, rounds: rounds, at: begin),
            in: view, check)
        return await complete(&call, in: view)
    }

    /// The same over the rings.
    /// - Parameters:
    ///   - answers: Return values that are an answer beside CKR_OK.
    ///   - operation: The operation for the endpoint at a position.
    func perform(
        in view: KeyView, eligible: EndpointSet, within patience: Duration, answers: Set<UInt64> = [],
        check: Check = Check(), _ operation: @escaping (Int) -> OperationWire.Operation?
    ) async -> Outcome<OperationReply> {
        await perform(
            over: RingLine(calls: self, view: view, answers: answers, operation: operation), in: view,
            eligible: eligible, within: patience, check: check)
    }

    /// Sends what is due, and returns until when the call waits. Nil once it has its `end`.
    private func advance<Line>(_ call: inout Call<Line>, in view: KeyView) -> Instant? {
        while call.end == nil {
            switch call.way.next(at: Clock.moment.now) {
            case .send where CrashedHosts.current?.isStopped == true:
                call.end = .failure(.crashedHosts)
            case .send(let endpoint, _) where isBarred(view.names[endpoint]):
                call.way.withhold(from: endpoint)
            case .send(let endpoint, _): send(&call, to: endpoint, in: view)
            case .wait(let until): return until
            case .letGo: break
            case .accept(let position): call.end = .success(position)
            case .fail(.unsuitable) where crashes >= RoutedCall.crashLimit: call.end = .failure(.crashedHosts)
            case .fail(let failure):
                if failure == .crashedHosts { CrashedHosts.current?.stop() }
                call.end = .failure(failure)
            }
            if call.end != nil { finish(&call, in: view) }
        }
        return nil
    }

    private func complete<Line>(_ call: inout Call<Line>, in view: KeyView) async -> Outcome<Line.Answer> {
        while true {
            switch call.end {
            case .success(let position)?: return await accept(position, of: call, in: view)
            case .failure(let failure)?: return .failed(failure, call.reasons)
            case nil:
                guard let until = advance(&call, in: view) else { continue }
                let flights = call.way.flights.map(\.flight)
                if let position = await call.line.landing(of: flights, until: until) {
                    read(position, of: &call, in: view)
                }
                // Whether a late HSM is saturated or absent depends on what its token host says now.
                if Clock.moment.now >= until { attend(view) }
            }
        }
    }

    private func accept<Line>(_ position: Int, of call: Call<Line>, in view: KeyView) async -> Outcome<
        Line.Answer
    > {
        let route = call.way.vote.answers[position].route
        if call.way.vote.needsProof {
            if let reason = await objection(
                toUnchecked: call.check.key, usedBefore: call.lastAnswerAt, on: view.names[route])
            {
                return .failed(.deviceError, call.reasons + ["\(view.names[route]): \(reason)"])
            }
            if case .result = call.way.vote.answers[position].ballot {
                activity.results.record([report(.unchecked(count: 1), on: view.names[route], call.check)])
            }
        }
        log(view.names[route], call.reasons)
        return .answer(call.answers[position], from: route)
    }

    /// Has the token host check its replica, and returns why an unchecked result must not be used.
    private func objection(toUnchecked key: KeyIdentity?, usedBefore time: Instant, on route: RouteName) async
        -> String?
    {
        let now = Clock.moment.now
        guard let key, admitted.withLock({ $0[route].map { $0.key == key && time < $0.sentAt } }) != true
        else { return nil }
        guard let reply = await requestProof(of: key, on: route) else {
            return "its token host was lost before it had checked the master key"
        }
        switch reply.returnValue {
        case CKR.OK: break
        // An older token host takes the key for an invalid receipt, and an older node does not relay the request.
        case CKR.ARGUMENTS_BAD, CKR.FUNCTION_NOT_SUPPORTED:
            let isUsable = await loop.isIntact(
                key.operation, on: EndpointName(route.endpoint), via: route.node.map { NodeID($0) },
                isOlderHost: true, within: Self.proofDeadline)
            if isUsable == false { activity.results.record([report(.suspect, on: route, Check(key: key))]) }
            guard isUsable == true else { return "its replica has not passed its check" }
        default: return reply.reason ?? "its token host could not check the master key"
        }
        admitted.withLock { $0[route] = (key, now) }
        return nil
    }

    /// Nil if the token host does not reply.
    private func requestProof(of key: KeyIdentity, on route: RouteName) async -> OperationReply? {
        var reply: OperationReply?
        for _ in 0..<OperationReply.proofDeadlines {
            let end = Clock.moment.now + Self.proofDeadline
            guard
                let call = try? send(
                    .reportResult(receipt: key.bytes, isDisputed: false), to: route, until: end),
                await landing(of: [call], until: end) != nil
            else { return nil }
            reply = try? OperationReply(decoding: call.take())
            guard reply?.isPendingProof == true else { break }
        }
        return reply
    }

    private func send<Line>(_ call: inout Call<Line>, to endpoint: Int, in view: KeyView) {
        do throws(RingError) {
            let role = call.way.checkRole(on: endpoint)
            call.way.sent(try call.line.send(to: endpoint, as: role, until: call.way.deadline), to: endpoint)
        } catch {
            call.note(error.sentence, from: view.names[endpoint])
            call.way.ended(on: endpoint, error.outcomeOfSending, at: Clock.moment.now)
        }
    }

    private func read<Line>(_ position: Int, of call: inout Call<Line>, in view: KeyView) {
        let (endpoint, flight) = call.way.land(position)
        switch call.line.read(flight, from: endpoint) {
        case .answer(let answer):
            call.answers.append(answer)
            call.lastAnswerAt = Clock.moment.now
            call.way.answered(on: endpoint, call.line.ballot(of: answer), at: Clock.moment.now)
        case .failure(let reason, var outcome):
            call.note(reason, from: view.names[endpoint])
            if outcome == .crashed { noteCrash(on: view.names[endpoint]) }
            // The policy of the other HSM that has the request may permit it.
            if call.way.vote.rule != .first, case .failure(let failure) = outcome,
                failure.failureClass == .badRequest
            {
                outcome = .refused
            }
            call.way.ended(on: endpoint, outcome, at: Clock.moment.now)
        }
    }

    private func finish<Line>(_ call: inout Call<Line>, in view: KeyView) {
        _ = call.way.finish(at: Clock.moment.now)
        guard call.way.vote.isDisputed else { return }
        let name = Identifier128.fresh().bytes
        activity.results.record(
            call.way.vote.answers.map { answer in
                let finding: ResultReport.Finding =
                    if case .result(let digest) = answer.ballot { .disputed(call: name, digest) } else {
                        .suspect
                    }
                return report(finding, on: view.names[answer.route], call.check)
            })
    }

    private func report(_ finding: ResultReport.Finding, on route: RouteName, _ check: Check) -> ResultReport
    {
        ResultReport(
            finding, on: EndpointName(route.endpoint), key: check.key?.operation,
            card: check.card?.description)
    }

    /// One of many operations that are asked for together.
    struct Part {
        var eligible: EndpointSet
        var check: Check
        /// It fails if it has no answer after half of the time, so that its items can be tried separately.
        var isDivisible: Bool
        /// The operation for the endpoint at a position.
        var operation: (Int) -> OperationWire.Operation?
    }

    /// Sends all operations and waits for their answers together, which costs far less than waiting for each.
    func performTogether(_ parts: [Part], in view: KeyView, within patience: Duration) async -> [Outcome<
        OperationReply
    >] {
        attend(view)
        let begin = Clock.moment.now
        var calls: [Call<RingLine>] = parts.map { part in
            Call(
                RingLine(calls: self, view: view, answers: [], operation: part.operation),
                view.router.begin(eligible: part.eligible, deadline: begin + patience, at: begin), in: view,
                part.check)
        }
        // After one crash they go on one at a time, so that the second is known before a third can happen.
        while crashes != 1,
            let until = calls.indices.compactMap({ advance(&calls[$0], in: view) }).min()
        {
            await readAnswers(to: &calls, in: view, until: until)
            guard Clock.moment.now >= begin + patience / 2 else { continue }
            for index in calls.indices
            where parts[index].isDivisible && calls[index].end == nil && calls[index].answers.isEmpty {
                calls[index].end = .failure(.deadlineExceeded(last: nil))
                finish(&calls[index], in: view)
            }
        }
        // All results have arrived by now, so the unchecked ones can share one check of their replica.
        var outcomes: [Outcome<OperationReply>] = []
        for var call in calls { outcomes.append(await complete(&call, in: view)) }
        return outcomes
    }

    private func readAnswers(to calls: inout [Call<RingLine>], in view: KeyView, until: Instant) async {
        let flights = calls.flatMap { $0.way.flights.map(\.flight) }
        let pause = max(.zero, min(until - Clock.moment.now, Self.batchInterval))
        if flights.isEmpty {
            _ = await landing(of: [], until: until)
        } else {
            await withCheckedContinuation { continuation in
                pump.wait(forAllOf: flights, until: RingClock.now() + pause.wholeNanoseconds) {
                    continuation.resume()
                }
            }
        }
        for index in calls.indices {
            while let position = calls[index].way.flights.firstIndex(where: { $0.flight.isOver }) {
                read(position, of: &calls[index], in: view)
            }
        }
        if Clock.moment.now >= until { attend(view) }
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

    /// A request whose answer nobody waits for.
    func tell(_ operation: OperationWire.Operation, _ name: RouteName) {
        _ = try? send(operation, to: name, until: Clock.moment.now + .seconds(2))
    }

    func nextNumber() -> UInt64 { numbers.add(1, ordering: .relaxed).newValue }

    /// - Parameter number: From `nextNumber`, for a request that may have to be cancelled.
    func send(
        _ operation: OperationWire.Operation?, to name: RouteName, as role: OperationRequest.CheckRole? = nil,
        number: UInt64? = nil, until deadline: Instant
    ) throws(RingError) -> any PolledCall {
        guard let operation else { throw .unreachable }
        let left = deadline - Clock.moment.now
        var request: [UInt8]
        do throws(WireError) {
            request = try OperationRequest(
                number: number ?? nextNumber(), session: 1,
                deadlineMilliseconds: UInt32(clamping: max(1, left.wholeMilliseconds)), operation: operation,
                check: role
            ).encode()
        } catch { throw .tooLarge }
        defer { request.zero() }
        let now = RingClock.now()
        guard name.node == rings.node.rawValue else {
            return gateway.call(name, request, deadline: now + left.wholeNanoseconds)
        }
        guard let client = rings.client(EndpointName(name.endpoint)) else { throw .unreachable }
        // Nobody may wait for a free lane here.
        return try client.begin(request, deadline: now + left.wholeNanoseconds, sendBy: now)
    }

    func landing(of calls: [any PolledCall], until: Instant) async -> Int? {
        let end = RingClock.now() + max(0, (until - Clock.moment.now).wholeNanoseconds)
        return await withCheckedContinuation { continuation in
            pump.wait(forAnyOf: calls, until: end) { continuation.resume(returning: $0) }
        }
    }

    private func condition(of route: RouteTable.Route, from site: String) -> RouteCondition {
        guard route.name.node == rings.node.rawValue else {
            let status = gateway.status(of: route.name)
            return RouteCondition(
                isReady: status?.isReady ?? false, outstanding: Int(status?.outstanding ?? 0),
                distance: .init(isRelayed: false, from: site, to: route.site),
                isSaturated: gateway.isSaturated(route.name))
        }
        let health = rings.client(EndpointName(route.name.endpoint))?.health
        return RouteCondition(
            isReady: health?.state == .serving, outstanding: Int(health?.outstanding ?? 0),
            isComputing: health?.isComputing ?? false, isSaturated: health?.isSaturated ?? false)
    }

    /// Tells the router how the hosts are, and sees to those that it has ejected.
    private func attend(_ view: KeyView) {
        let site = view.directory.topology?.site ?? ""
        view.table.update { condition(of: view.table.routes[$0], from: site) }
        guard view.router.hasEjected else { return }
        while let position = view.router.takeProbe(at: Clock.moment.now) {
            let begin = Clock.moment.now
            guard
                let call = try? send(
                    .randomBytes(count: 1), to: view.names[position], until: begin + .seconds(2))
            else {
                view.router.probed(position, succeededIn: nil, at: begin)
                continue
            }
            pump.wait(forAnyOf: [call], until: RingClock.now() + 2_000_000_000) { _ in
                let reply = (try? call.take()).flatMap { try? OperationReply(decoding: $0) }
                let now = Clock.moment.now
                view.router.probed(
                    position,
                    succeededIn: reply?.returnValue == CKR.OK ? (now - begin).wholeNanoseconds : nil,
                    at: now)
            }
        }
    }
}

extension RingError {
    var outcomeOfSending: AttemptOutcome {
        self == .busy ? .failure(Classification(returnValue: nil, failureClass: .capacity)) : .notDelivered
    }

    var sentence: String {
        switch self {
        case .busy: "its token host is busy"
        case .deadlineExceeded, .expired: "the call timed out"
        case .tooLarge: "the request is too large"
        default: "its token host cannot be reached"
        }
    }
}

/// Operations over shared memory, as applications send them.
struct RingLine: EndpointLine {
    let calls: EndpointCalls
    let view: KeyView
    let answers: Set<UInt64>
    let operation: (Int) -> OperationWire.Operation?

    var callType: CallType {
        for route in view.usable { if let operation = operation(route) { return CallType(operation) } }
        return CallType()
    }

    func send(to endpoint: Int, as role: OperationRequest.CheckRole?, until deadline: Instant)
        throws(RingError) -> any PolledCall
    {
        try calls.send(operation(endpoint), to: view.names[endpoint], as: role, until: deadline)
    }

    func landing(of flights: [any PolledCall], until: Instant) async -> Int? {
        await calls.landing(of: flights, until: until)
    }

    func read(_ call: any PolledCall, from endpoint: Int) -> Landing<OperationReply> {
        .read(call, classifiedBy: view.failureTables[endpoint], answers: answers)
    }
}

extension ManagementError {
    /// Nil unless the failure is that of a result check.
    init?(_ code: ManagementError.Code, ofCheck failure: CallFailure) {
        switch failure {
        case .disagreement:
            self.init(
                code, detail: "The HSMs returned different results, and no two of them agree.",
                whatToDo: "Try again. 'hsmcluster status' shows an HSM that was found faulty.")
        case .unconfirmed:
            self.init(
                code,
                detail: "No second HSM confirmed the result, as resultChecks in node.yaml requires.",
                whatToDo: "Bring back a second HSM that has the key; see 'hsmcluster status'.")
        case .confirmationOverdue:
            self.init(
                code, detail: "The HSM that must confirm the result is busy or slow.",
                whatToDo: "Try again, with fewer requests at a time.")
        case .untestedRejection:
            self.init(
                code,
                detail:
                    "An HSM has rejected the input, but is too busy or too full to show that it accepts valid input.",
                whatToDo: "Try again. If this recurs, check that the HSM has room for session keys.")
        default: return nil
        }
    }

    /// Not retryable, because every repetition would crash further token hosts.
    static var crashedHosts: ManagementError {
        ManagementError(
            .invalidRequest,
            detail: "The request crashed the HSM's module in two token hosts and was stopped.",
            whatToDo:
                "Do not repeat it unchanged. See token-host.crash in the audit log, and tell the HSM's vendor."
        )
    }
}
