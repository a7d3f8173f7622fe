import ClusterModel
import Failover
import ManagementModel
import OperationWire

// Describes a call that a node makes for the API or for itself, and what has come of it.

/// `Call` explains the fields that it shares.
struct NodeCall {
    var table: RouteTable
    var requirements: RouteRequirements = RouteRequirements()
    var timeLimit: Duration
    var retry: RetryRule = .freely
    var rounds: Int?
    var requestTimeout: Duration?
    var keys: CheckSubject.Keys = .none
    var resultChecks: ResultChecks?
    var otherValueForBadInput: UInt64?
    /// What a report about the result names.
    var key: KeyIdentity?
    /// One entry for each result, which is nil unless that is for a registered card.
    var cards: [CredentialName?] = [nil]
    /// Set if a capability record may apply.
    var variant: KeyVariant?

    /// A call that only this route can serve.
    static func bound(to route: Int, of table: RouteTable, within time: Duration) -> NodeCall {
        NodeCall(
            table: table, requirements: RouteRequirements(allowed: EndpointSet(route), needsService: false),
            timeLimit: time, retry: .oncePerRoute, requestTimeout: time)
    }
}

extension KeyView {
    /// A call with a key that has replicas.
    func call(with key: Directory.Key, mechanism: UInt64? = nil, within time: Duration) -> NodeCall {
        NodeCall(
            table: table,
            requirements: RouteRequirements(keyHolders: table.routes(to: key), mechanism: mechanism),
            timeLimit: time, keys: key.isMasterKey ? .master : .ordinary,
            resultChecks: directory.resultChecks, key: key.identity,
            variant: table.hasRefusals(of: mechanism) ? key.variant : nil)
    }
}

extension Directory.Key {
    /// Nil if it has no replica.
    var identity: KeyIdentity? { replicas.first.flatMap { KeyIdentity(bytes: $0.identifier) } }
}

struct NodeCallError: Error {
    var cause: CallError
    /// A sentence for each failed attempt.
    var reasons: [String] = []
    /// The errors of the attempts over a token host's socket.
    var socketErrors: [EndpointFailure] = []
    /// Why the caller may not use the key. Nothing has been sent then.
    var denial: KeyDenial?

    var failure: CallFailure { cause.failure }
}

/// The engine of one call, with what its transport has received.
struct CallState<Response: Sendable> {
    let table: RouteTable
    var engine: CallEngine
    /// By their positions in the engine, which also counts errors that it weighs.
    private(set) var responses: [Int: Response] = [:]
    private(set) var lastResponseAt: Instant = .origin
    private(set) var reasons: [String] = []
    private(set) var socketErrors: [EndpointFailure] = []
    /// The routes whose token hosts have crashed since the driver has last looked.
    var crashedRoutes: EndpointSet = EndpointSet()

    mutating func add(_ response: Response, from route: Int, digest: () -> ResultDigest?) {
        (responses[engine.responseCount], lastResponseAt) = (response, Clock.moment.now)
        engine.succeeded(.result(engine.comparesResults ? digest() : nil), on: route, at: lastResponseAt)
    }

    mutating func addUnexpectedResponse(from route: Int) {
        note("the token host returned an unexpected response", from: route)
        engine.succeeded(.inadequate(EndpointSet(route), isOptional: false), on: route, at: Clock.moment.now)
    }

    /// Records a failure. Returns false, and records nothing, if the delivery is a successful reply.
    @discardableResult
    mutating func recordFailure(
        _ delivery: Delivery, to kind: RequestKind, on route: Int, reason: @autoclosure () -> String
    ) -> Bool {
        let meaning: ReplyClass = engine.classify(delivery, to: kind, on: route) { reply in
            // The node has authorized the call, so a token host that rejects it may only be behind or out of date.
            guard let failure = table.failureTables[route].classify(UInt(reply.returnValue)) else {
                return nil
            }
            let isOwnRejection: Bool = reply.origin == .tokenHost && failure.failureClass == .badRequest
            return isOwnRejection || failure.dependsOnEndpoint ? .route : nil
        }
        switch meaning {
        case .success: return false
        case .failed(.crashed, _): crashedRoutes.insert(route)
        case .vote: lastResponseAt = Clock.moment.now
        default: break
        }
        if case .failure(let error) = delivery { socketErrors.append(error) }
        note(reason(), from: route)
        engine.record(meaning, to: kind, on: route, at: Clock.moment.now)
        return true
    }

    mutating func note(_ reason: String, from route: Int) {
        let sentence: String = "\(table.routes[route].name): \(reason)"
        if !reasons.contains(sentence) { reasons.append(sentence) }
    }
}

/// Carries the requests of one call. It never chooses a route or repeats an attempt.
protocol CallTransport {
    associatedtype Response: Sendable
    /// The operation that determines how the call is checked; nil for a request over a token host's socket.
    var subject: OperationWire.Operation? { get }
    mutating func send(to route: Int, _ state: inout CallState<Response>)
    /// Waits for one reply and reads it, or waits until the given time.
    mutating func receive(until: Instant, _ state: inout CallState<Response>) async
    mutating func cancel(on route: Int)
    mutating func forgetKeys(on route: Int)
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
