import ClusterModel
import Failover
import OperationWire
import RingLink
import TokenHostLink

// The ways on which a node's tasks reach its token hosts. `EndpointCalls` drives each of them alike.

/// A way to endpoints, for one operation.
protocol EndpointLine {
    associatedtype Flight
    associatedtype Answer: Sendable
    var callType: CallType { get }
    /// Sends the request to the endpoint at this position.
    mutating func send(to endpoint: Int, as role: OperationRequest.CheckRole?, until deadline: Instant)
        throws(RingError) -> Flight
    /// Waits until one of the requests is answered.
    /// - Returns: Its position among `flights`; nil when the time comes first.
    mutating func landing(of flights: [Flight], until: Instant) async -> Int?
    func read(_ flight: Flight, from endpoint: Int) -> Landing<Answer>
    /// The answer's part in a vote among HSMs.
    func ballot(of answer: Answer) -> ResultVote.Ballot
}

/// What came back from an endpoint.
enum Landing<Answer: Sendable> {
    case answer(Answer)
    /// Why it is none, and what that says of the endpoint.
    case failure(String, AttemptOutcome)
}

extension AttemptOutcome {
    /// Another endpoint has its own credential and policy, so a rejection by either is no reason not to ask it.
    init(ofOwnCall failure: Classification?) {
        guard let failure, failure.failureClass != .credential else {
            self = .refused
            return
        }
        self =
            Classification.policyValues.contains(UInt64(failure.returnValue ?? 0))
            ? .refused : .failure(failure)
    }
}

/// Requests over the Unix sockets of the token hosts, for what applications cannot ask.
struct SocketLine: EndpointLine {
    /// Carries a request out on an endpoint.
    typealias Carrier =
        @Sendable (RouteName, EndpointRequest, Duration) async -> Result<EndpointReply, EndpointFailure>

    private enum Event {
        case ended(Int, Result<EndpointReply, EndpointFailure>)
        case time
    }

    let callType = CallType()
    private let view: KeyView
    private let request: EndpointRequest
    private let accepts: (EndpointReply) -> Bool
    private let carry: Carrier
    private let source: AsyncStream<Event>.Continuation
    private var events: AsyncStream<Event>.Iterator
    private var results: [Int: Result<EndpointReply, EndpointFailure>] = [:]

    /// - Parameter accepts: Whether a reply is an answer to the request.
    init(
        _ request: EndpointRequest, in view: KeyView, accepts: @escaping (EndpointReply) -> Bool,
        through carry: @escaping Carrier
    ) {
        self.request = request
        self.view = view
        self.accepts = accepts
        self.carry = carry
        let (stream, source) = AsyncStream<Event>.makeStream(bufferingPolicy: .unbounded)
        self.source = source
        events = stream.makeAsyncIterator()
    }

    func send(to endpoint: Int, as role: OperationRequest.CheckRole?, until deadline: Instant) -> Int {
        let (source, carry, request, name) = (source, carry, request, view.names[endpoint])
        let left = deadline - Clock.moment.now
        Task { source.yield(.ended(endpoint, await carry(name, request, left))) }
        return endpoint
    }

    mutating func landing(of flights: [Int], until: Instant) async -> Int? {
        let (source, pause) = (source, max(.zero, until - Clock.moment.now))
        let alarm = Task {
            try? await Task.sleep(for: pause)
            source.yield(.time)
        }
        defer { alarm.cancel() }
        guard case .ended(let endpoint, let result) = await events.next() else { return nil }
        results[endpoint] = result
        return flights.firstIndex(of: endpoint)
    }

    func ballot(of reply: EndpointReply) -> ResultVote.Ballot {
        switch reply {
        case .derived(let key): .result([key].digest)
        case .computed(let bytes): .result(ResultDigest(of: bytes))
        default: .abstention
        }
    }

    func read(_ flight: Int, from endpoint: Int) -> Landing<EndpointReply> {
        switch results[endpoint] {
        case .success(let reply) where accepts(reply): .answer(reply)
        case .success, nil: .failure("the token host returned an unexpected response", .unsuitable)
        case .failure(let failure) where failure.isCrash: .failure(failure.detail, .crashed)
        case .failure(let failure):
            .failure(
                failure.detail, AttemptOutcome(ofOwnCall: view.failureTables[endpoint].classify(failure)))
        }
    }
}

extension EndpointLine where Answer == OperationReply {
    func ballot(of reply: OperationReply) -> ResultVote.Ballot {
        guard reply.returnValue == CKR.OK else { return ResultVote.Ballot(rejection: reply) }
        return reply.body.digest(ofDESKey: false).map { .result($0) } ?? .abstention
    }
}

extension Landing where Answer == OperationReply {
    /// - Parameter answers: Return values that are an answer beside CKR_OK.
    static func read(_ call: any PolledCall, classifiedBy table: FailureTable, answers: Set<UInt64>)
        -> Landing
    {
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
        guard !reply.isOverloadNotice else { return .failure("the HSM is overloaded", .overloaded) }
        guard reply.returnValue != CKR.OK, !answers.contains(reply.returnValue) else { return .answer(reply) }
        let name = FailureTable.name(of: UInt(reply.returnValue)) ?? "error \(reply.returnValue)"
        let failure = table.classify(UInt(reply.returnValue))
        // What the token host refuses says nothing about the HSM.
        let isOwnWord = reply.origin == .tokenHost && failure?.failureClass == .badRequest
        if isOwnWord { return .failure(name, .refused) }
        if reply.isInferred { return .failure(name, .unsuitable) }
        if answers.contains(where: { CKR.mayBlameInput(reply.returnValue, like: $0) }) {
            return .failure(name, .refused)
        }
        guard reply.origin.isUnsuitable(reply.returnValue) else {
            return .failure(name, AttemptOutcome(ofOwnCall: failure))
        }
        return .failure(reply.reason ?? name, AttemptOutcome(unsuitable: reply.returnValue))
    }
}
