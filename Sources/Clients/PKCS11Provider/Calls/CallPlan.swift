internal import ClusterModel
internal import Failover
internal import OperationWire

// A plan supplies the requests of a call, and reads their results. It never chooses a route or repeats an attempt.

protocol CallPlan {
    /// The operation and the keys that determine how the call is checked.
    mutating func subject(of call: ProviderCall) -> (operation: Operation, keys: [KeySource])
    /// The keys that the next request on a route needs. Nil if the route cannot take part.
    mutating func keys(on route: Int, of call: ProviderCall) throws(CallError) -> [KeySource]?
    /// That request, given the names of those keys on the route.
    mutating func request(on route: Int, with keys: [ObjectReference], at now: Instant) throws(CallError)
        -> Operation
    /// Reads the reply to a successful request.
    mutating func progress(after reply: OperationReply, on route: Int, isCompared: Bool, at now: Instant)
        throws(CallError) -> AttemptProgress
    /// Whether the plan has other requests that avoid this error, so that the attempt goes on.
    mutating func recovers(from error: OperationReply, on route: Int) -> Bool
    /// Throws if the response must not be used without confirmation.
    func verify(_ unconfirmed: UnconfirmedResponse, crashes: inout CrashCount) throws(CallError)
}

extension CallPlan {
    func keys(on route: Int, of call: ProviderCall) throws(CallError) -> [KeySource]? { call.keys }
    func recovers(from error: OperationReply, on route: Int) -> Bool { false }
    func verify(_ unconfirmed: UnconfirmedResponse, crashes: inout CrashCount) throws(CallError) {}
}

/// The plan of a call that is one request.
struct SingleRequest: CallPlan {
    /// Set if another HSM may have a more useful response.
    var isAdequate: ((OperationReply) -> Bool)?
    private let operation: ([ObjectReference]) -> Operation
    /// The value of a DES key is compared without its parity bits.
    private var readsDESKey: Bool = false

    init(_ operation: @escaping ([ObjectReference]) -> Operation) { self.operation = operation }

    mutating func subject(of call: ProviderCall) -> (operation: Operation, keys: [KeySource]) {
        let operation: Operation = operation(ObjectReference.placeholders(call.keys.count))
        switch operation {
        case .deriveValue(_, _, let template): readsDESKey = template.desKeyType != nil
        case .getAttributes: readsDESKey = call.keys[0].desKeyType != nil
        default: break
        }
        return (operation, call.keys)
    }

    func request(on route: Int, with keys: [ObjectReference], at now: Instant) -> Operation {
        operation(keys)
    }

    func progress(after reply: OperationReply, on route: Int, isCompared: Bool, at now: Instant)
        throws(CallError) -> AttemptProgress
    {
        guard isAdequate?(reply) != false else { return .inadequate(EndpointSet(route), isOptional: false) }
        return .result(isCompared ? reply.body.digest(ofDESKey: readsDESKey) : nil)
    }
}
