import ClusterModel
import Failover
import OperationWire
import RingLink

// The public half of a pair is on no token. Creating it is part of each attempt, so that failover and voting treat the
// two requests as one.

/// An operation with a session key that is created for it and destroyed afterwards.
struct SessionKeyLine: EndpointLine {
    /// One attempt, which owns its key.
    final class Flight {
        let route: Int
        let role: OperationRequest.CheckRole?
        let deadline: Instant
        /// The latest request.
        var call: any PolledCall
        /// Set if the operation itself could not be sent.
        var failure: Landing<OperationReply>?
        /// Set once the key exists.
        var destroyKey: (() -> Void)?

        init(
            _ call: any PolledCall, to route: Int, as role: OperationRequest.CheckRole?,
            until deadline: Instant
        ) {
            self.call = call
            self.route = route
            self.role = role
            self.deadline = deadline
        }

        deinit { destroyKey?() }
    }

    let callType: CallType = CallType()
    private let creation: RingLine
    private let use: RingLine
    private let operation: (ObjectReference) -> OperationWire.Operation

    /// - Parameter answers: Return values of the operation that are an answer beside CKR_OK.
    init(
        _ template: [WireAttribute], through calls: EndpointCalls, in view: KeyView, answers: Set<UInt64>,
        _ operation: @escaping (ObjectReference) -> OperationWire.Operation
    ) {
        creation = RingLine(calls: calls, view: view, answers: []) { _ in .createObject(template: template) }
        use = RingLine(calls: calls, view: view, answers: answers) { _ in nil }
        self.operation = operation
    }

    func send(to endpoint: Int, as role: OperationRequest.CheckRole?, until deadline: Instant)
        throws(RingError) -> Flight
    {
        Flight(
            try creation.send(to: endpoint, as: nil, until: deadline), to: endpoint, as: role, until: deadline
        )
    }

    func landing(of flights: [Flight], until: Instant) async -> Int? {
        while let position = await creation.landing(of: flights.map(\.call), until: until) {
            let flight: Flight = flights[position]
            guard flight.destroyKey == nil else { return position }
            flight.failure = sendOperation(of: flight)
            guard flight.failure == nil else { return position }
        }
        return nil
    }

    /// Reads the reply with the new key. Returns nil if the attempt goes on.
    private func sendOperation(of flight: Flight) -> Landing<OperationReply>? {
        let created: Landing<OperationReply> = creation.read(flight.call, from: flight.route)
        guard case .answer(let reply) = created else { return created }
        guard let key = reply.body.objects.first else {
            return .failure("the token host returned an unexpected response", .unsuitable)
        }
        let (calls, route): (EndpointCalls, RouteName) = (use.calls, use.view.names[flight.route])
        flight.destroyKey = { calls.tell(.destroyObject(key), route) }
        do throws(RingError) {
            flight.call = try calls.send(operation(key), to: route, as: flight.role, until: flight.deadline)
            return nil
        } catch { return .failure(error.sentence, error.outcomeOfSending) }
    }

    func read(_ flight: Flight, from endpoint: Int) -> Landing<OperationReply> {
        flight.failure ?? use.read(flight.call, from: endpoint)
    }

    func ballot(of reply: OperationReply) -> ResultVote.Ballot { use.ballot(of: reply) }
}
