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
    private let rings: OwnRings
    private let gateway: ApplicationGateway
    private let activity: ActivityRecorder
    private let logger: Logger
    private let pump = RingPump()
    private let numbers = Atomic<UInt64>(0)

    init(rings: OwnRings, gateway: ApplicationGateway, activity: ActivityRecorder, logger: Logger) {
        self.activity = activity
        self.gateway = gateway
        self.rings = rings
        self.logger = logger
    }

    /// How many token hosts the current request has crashed.
    var crashes: Int { CrashedHosts.current?.count ?? 0 }

    private func noteCrash(on route: RouteName) {
        CrashedHosts.current?.insert(route: "\(route)")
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

    /// Asks one endpoint after the other until one has an answer. Only for what has no lasting effect.
    /// - Parameters:
    ///   - eligible: Who can do it.
    ///   - rounds: How often it may begin again when all have failed; nil for what the router is set to.
    func perform<Line: EndpointLine>(
        over line: inout Line, in view: KeyView, eligible: EndpointSet, within patience: Duration,
        rounds: Int? = nil
    ) async -> Outcome<Line.Answer> {
        attend(view)
        let begin = Clock.moment.now
        var way = RoutedOperation<Line.Flight>(
            view.router.begin(eligible: eligible, deadline: begin + patience, rounds: rounds, at: begin),
            by: view.router)
        defer { _ = way.finish(at: Clock.moment.now) }
        var reasons: [String] = []
        while true {
            switch way.next(at: Clock.moment.now) {
            case .send(let endpoint, _):
                guard crashes < RoutedCall.crashLimit else { return .failed(.crashedHosts, reasons) }
                do throws(RingError) {
                    way.sent(try line.send(to: endpoint, until: way.deadline), to: endpoint)
                } catch {
                    reasons.append("\(view.names[endpoint]): \(error.sentence)")
                    let outcome: AttemptOutcome =
                        error == .busy
                        ? .failure(Classification(returnValue: nil, failureClass: .capacity)) : .notDelivered
                    way.ended(on: endpoint, outcome, at: Clock.moment.now)
                }
            case .wait(let until):
                guard let position = await line.landing(of: way.flights.map(\.flight), until: until) else {
                    continue
                }
                let (endpoint, flight) = way.land(position)
                switch line.read(flight, from: endpoint) {
                case .answer(let answer):
                    way.ended(on: endpoint, .success, at: Clock.moment.now)
                    log(view.names[endpoint], reasons)
                    return .answer(answer, from: endpoint)
                case .failure(let reason, let outcome):
                    reasons.append("\(view.names[endpoint]): \(reason)")
                    if outcome == .crashed { noteCrash(on: view.names[endpoint]) }
                    way.ended(on: endpoint, outcome, at: Clock.moment.now)
                }
            case .letGo: break
            case .fail(let failure): return .failed(failure, reasons)
            }
        }
    }

    /// The same over the rings.
    /// - Parameters:
    ///   - answers: Return values that are an answer beside CKR_OK.
    ///   - operation: The operation for the endpoint at a position.
    func perform(
        in view: KeyView, eligible: EndpointSet, within patience: Duration, answers: Set<UInt64> = [],
        _ operation: @escaping (Int) -> OperationWire.Operation?
    ) async -> Outcome<OperationReply> {
        var line = RingLine(calls: self, view: view, answers: answers, operation: operation)
        return await perform(over: &line, in: view, eligible: eligible, within: patience)
    }

    /// One of many operations that are asked for together.
    struct Part {
        var eligible: EndpointSet
        /// The operation for the endpoint at a position.
        var operation: (Int) -> OperationWire.Operation?
    }

    /// Asks one endpoint for each operation and waits for all answers together, which costs far less than waiting for
    /// each.
    /// - Returns: Nil in place of what has no good answer: `perform` finds somebody else for it, or says why not.
    func performTogether(
        _ parts: [Part], in view: KeyView, within patience: Duration
    ) async -> [OperationReply?] {
        attend(view)
        let begin = Clock.moment.now
        let deadline = begin + patience
        var ways: [RoutedOperation<any PolledCall>] = []
        var patienceEnds = begin
        for part in parts {
            let now = Clock.moment.now
            var way = RoutedOperation<any PolledCall>(
                view.router.begin(eligible: part.eligible, deadline: deadline, at: now), by: view.router)
            if crashes < RoutedCall.crashLimit, case .send(let endpoint, _) = way.next(at: now),
                let call = try? send(part.operation(endpoint), to: view.names[endpoint], until: deadline)
            {
                way.sent(call, to: endpoint)
                if case .wait(let until) = way.next(at: now) { patienceEnds = max(patienceEnds, until) }
            }
            ways.append(way)
        }
        let calls = ways.flatMap { $0.flights.map(\.flight) }
        let end = RingClock.now() + max(0, (patienceEnds - Clock.moment.now).wholeNanoseconds)
        if !calls.isEmpty {
            await withCheckedContinuation { continuation in
                pump.wait(forAllOf: calls, until: end) { continuation.resume() }
            }
        }
        let now = Clock.moment.now
        return ways.indices.map { place in
            defer { _ = ways[place].finish(at: now) }
            guard ways[place].flights.first?.flight.isOver == true else { return nil }
            let (endpoint, call) = ways[place].land(0)
            guard var answer = try? call.take() else { return nil }
            defer { answer.zero() }
            guard let reply = try? OperationReply(decoding: answer) else { return nil }
            if reply.isCrashNotice {
                noteCrash(on: view.names[endpoint])
                ways[place].ended(on: endpoint, .crashed, at: now)
            }
            guard reply.returnValue == CKR.OK else { return nil }
            ways[place].ended(on: endpoint, .success, at: now)
            return reply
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

    /// A request whose answer nobody waits for.
    func tell(_ operation: OperationWire.Operation, _ name: RouteName) {
        _ = try? send(operation, to: name, until: Clock.moment.now + .seconds(2))
    }

    fileprivate func send(
        _ operation: OperationWire.Operation?, to name: RouteName, until deadline: Instant
    ) throws(RingError) -> any PolledCall {
        guard let operation else { throw .unreachable }
        let left = deadline - Clock.moment.now
        var request: [UInt8]
        do throws(WireError) {
            request = try OperationRequest(
                number: numbers.add(1, ordering: .relaxed).newValue, session: 1,
                deadlineMilliseconds: UInt32(clamping: max(1, left.wholeMilliseconds)), operation: operation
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

    fileprivate func landing(of calls: [any PolledCall], until: Instant) async -> Int? {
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
                distance: .init(isRelayed: false, from: site, to: route.site))
        }
        let health = rings.client(EndpointName(route.name.endpoint))?.health
        return RouteCondition(
            isReady: health?.state == .serving, outstanding: Int(health?.outstanding ?? 0),
            isComputing: health?.isComputing ?? false)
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
    fileprivate var sentence: String {
        switch self {
        case .busy: "its token host is busy"
        case .deadlineExceeded, .expired: "the call timed out"
        case .tooLarge: "the request is too large"
        default: "its token host cannot be reached"
        }
    }
}

/// Operations over shared memory, as applications send them.
private struct RingLine: EndpointLine {
    let calls: EndpointCalls
    let view: KeyView
    let answers: Set<UInt64>
    let operation: (Int) -> OperationWire.Operation?

    func send(to endpoint: Int, until deadline: Instant) throws(RingError) -> any PolledCall {
        try calls.send(operation(endpoint), to: view.names[endpoint], until: deadline)
    }

    func landing(of flights: [any PolledCall], until: Instant) async -> Int? {
        await calls.landing(of: flights, until: until)
    }

    func read(_ call: any PolledCall, from endpoint: Int) -> Landing<OperationReply> {
        var answer: [UInt8]
        do throws(RingError) {
            answer = try call.take()
        } catch {
            return .failure(
                error.sentence,
                .failure(Classification(returnValue: nil, failureClass: error == .busy ? .capacity : .gone)))
        }
        defer { answer.zero() }
        guard let reply = try? OperationReply(decoding: answer) else {
            return .failure("the token host returned an invalid response", .unsuitable)
        }
        guard !reply.isCrashNotice else { return .failure("its token host crashed", .crashed) }
        guard reply.returnValue != CKR.OK, !answers.contains(reply.returnValue) else { return .answer(reply) }
        let name = FailureTable.name(of: UInt(reply.returnValue)) ?? "error \(reply.returnValue)"
        let failure = view.failureTables[endpoint].classify(UInt(reply.returnValue))
        // What the token host refuses says nothing about the HSM.
        let isOwnWord = reply.origin == .tokenHost && failure?.failureClass == .badRequest
        let isWell = isOwnWord || reply.origin.isUnsuitable(reply.returnValue)
        return .failure(name, isWell ? .unsuitable : AttemptOutcome(ofOwnCall: failure))
    }
}

extension ManagementError {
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
