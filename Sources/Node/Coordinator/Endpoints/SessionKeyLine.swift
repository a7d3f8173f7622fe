import ClusterModel
import Failover
import OperationWire
import RingLink

// The public half of a pair is on no token. Creating it is part of an attempt, so that failover and voting treat the
// two requests as one.

/// An operation with a session key. Its copies are destroyed together with the line.
final class SessionKeyLine: EndpointLine {
    /// One attempt.
    final class Flight {
        let route: Int
        let role: OperationRequest.CheckRole?
        let deadline: Instant
        /// The latest request.
        var call: any PolledCall
        /// Set while that request creates the key.
        var creationNumber: UInt64?
        /// Set if the operation itself could not be sent.
        var failure: Landing<OperationReply>?

        init(
            _ call: any PolledCall, to route: Int, as role: OperationRequest.CheckRole?,
            until deadline: Instant
        ) {
            self.call = call
            self.route = route
            self.role = role
            self.deadline = deadline
        }
    }

    let callType: CallType
    private let template: [WireAttribute]
    private let operation: (ObjectReference) -> OperationWire.Operation
    private let calls: EndpointCalls
    private let view: KeyView
    private let answers: Set<UInt64>
    /// By route. A key is used again only while its HSM is busy, because any other failure may have invalidated it.
    private var keys: [Int: ObjectReference] = [:]
    /// The routes of the creations that may still leave a key behind, by request number.
    private var creations: [UInt64: Int] = [:]

    /// - Parameter answers: Return values of the operation that are an answer beside CKR_OK.
    init(
        _ template: [WireAttribute], through calls: EndpointCalls, in view: KeyView, answers: Set<UInt64>,
        _ operation: @escaping (ObjectReference) -> OperationWire.Operation
    ) {
        callType = CallType(operation(.hostObject(handle: 0, incarnation: 0)))
        (self.calls, self.view, self.answers) = (calls, view, answers)
        self.template = template
        self.operation = operation
    }

    deinit {
        for route in keys.keys { destroyKey(on: route) }
        for (number, route) in creations { calls.tell(.cancel(request: number), view.names[route]) }
    }

    func send(to endpoint: Int, as role: OperationRequest.CheckRole?, until deadline: Instant)
        throws(RingError) -> Flight
    {
        let name: RouteName = view.names[endpoint]
        if let key = keys[endpoint] {
            let call: any PolledCall = try calls.send(
                operation(key), to: name, as: role, until: deadline)
            return Flight(call, to: endpoint, as: role, until: deadline)
        }
        let number: UInt64 = calls.nextNumber()
        let call: any PolledCall = try calls.send(
            .createObject(template: template), to: name, number: number, until: deadline)
        let flight = Flight(call, to: endpoint, as: role, until: deadline)
        (flight.creationNumber, creations[number]) = (number, endpoint)
        return flight
    }

    func landing(of flights: [Flight], until: Instant) async -> Int? {
        while let position = await calls.landing(of: flights.map(\.call), until: until) {
            let flight: Flight = flights[position]
            guard let number = flight.creationNumber.take() else { return position }
            flight.failure = sendOperation(of: flight, after: number)
            guard flight.failure == nil else { return position }
        }
        return nil
    }

    /// Reads the reply with the new key. Returns nil if the attempt goes on.
    private func sendOperation(of flight: Flight, after creation: UInt64) -> Landing<OperationReply>? {
        let created: Landing<OperationReply> = reply(to: flight)
        guard case .answer(let reply) = created else {
            if created.isBusy { creations[creation] = nil }
            return created
        }
        guard let key = reply.body.objects.first else {
            return .failure("the token host returned an unexpected response", .unsuitable)
        }
        (keys[flight.route], creations[creation]) = (key, nil)
        do throws(RingError) {
            flight.call = try send(to: flight.route, as: flight.role, until: flight.deadline).call
            return nil
        } catch { return .failure(error.sentence, error.outcomeOfSending) }
    }

    func read(_ flight: Flight, from endpoint: Int) -> Landing<OperationReply> {
        let landing: Landing<OperationReply> = flight.failure ?? reply(to: flight)
        if !landing.isBusy { destroyKey(on: endpoint) }
        return landing
    }

    private func reply(to flight: Flight) -> Landing<OperationReply> {
        .read(flight.call, classifiedBy: view.failureTables[flight.route], answers: answers)
    }

    private func destroyKey(on route: Int) {
        guard let key = keys.removeValue(forKey: route) else { return }
        calls.tell(.destroyObject(key), view.names[route])
    }
}

extension Landing {
    fileprivate var isBusy: Bool {
        switch self {
        case .failure(_, .overloaded): true
        case .failure(_, .failure(let failure)): failure.failureClass == .capacity
        default: false
        }
    }
}
