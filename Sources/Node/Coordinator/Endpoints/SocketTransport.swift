import ClusterModel
import Failover
import OperationWire

// Sends what applications cannot ask for, such as the steps of a card update, over the token hosts' Unix sockets.

struct SocketTransport: CallTransport {
    typealias Outcome = Result<EndpointReply, EndpointFailure>
    /// Carries out the request on a route within the given time.
    typealias Carrier = @Sendable (RouteName, Duration) async -> Outcome

    private enum Event {
        case ended(route: Int, request: Int, Outcome)
        case timeout
    }

    let subject: OperationWire.Operation? = nil
    private let accepts: (EndpointReply) -> Bool
    private let carry: Carrier
    private let source: AsyncStream<Event>.Continuation
    private var events: AsyncStream<Event>.Iterator
    /// The number of the request that each route has.
    private var awaited: [Int: Int] = [:]
    private var sent: Int = 0

    /// - Parameter accepts: Whether a reply has the expected form.
    init(accepts: @escaping (EndpointReply) -> Bool, through carry: @escaping Carrier) {
        self.accepts = accepts
        self.carry = carry
        let (stream, source) = AsyncStream<Event>.makeStream(bufferingPolicy: .unbounded)
        self.source = source
        events = stream.makeAsyncIterator()
    }

    mutating func send(to route: Int, _ state: inout CallState<EndpointReply>) {
        let (now, name): (Instant, RouteName) = (Clock.moment.now, state.table.routes[route].name)
        let left: Duration = state.engine.terms(for: nil, as: .operation, on: route, at: now).deadline - now
        sent += 1
        awaited[route] = sent
        Task { [source, carry, sent] in
            source.yield(.ended(route: route, request: sent, await carry(name, left)))
        }
    }

    mutating func receive(until: Instant, _ state: inout CallState<EndpointReply>) async {
        let alarm: Task<Void, any Error> = Task { [source] in
            try await Task.sleep(for: max(.zero, until - Clock.moment.now))
            source.yield(.timeout)
        }
        defer { alarm.cancel() }
        // The stream ends only if the caller's task is cancelled.
        guard let event = await events.next() else {
            return state.engine.fail(CallError(.deadlineExceeded(last: nil)))
        }
        guard case .ended(let route, let request, let outcome) = event, awaited[route] == request else {
            return
        }
        switch outcome {
        case .success(let reply) where accepts(reply): state.add(reply, from: route) { reply.digest }
        case .success: state.addUnexpectedResponse(from: route)
        case .failure(let failure):
            state.recordFailure(.failure(failure), to: .operation, on: route, reason: failure.detail)
        }
    }

    mutating func cancel(on route: Int) { awaited[route] = nil }

    func forgetKeys(on route: Int) {}
}

extension EndpointReply {
    fileprivate var digest: ResultDigest? {
        switch self {
        case .derived(let key): [key].digest
        case .computed(let bytes): ResultDigest(of: bytes)
        default: nil
        }
    }
}
