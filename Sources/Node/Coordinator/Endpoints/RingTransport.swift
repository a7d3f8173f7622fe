import ClusterModel
import Failover
import OperationWire
import RingLink

// Sends a node's operations as applications do: through shared memory, or through the gateway to another node.

struct RingTransport: CallTransport {
    enum Key {
        case none
        case listed(Directory.Key, usedBy: KeyCaller)
    }

    private struct Request {
        var route: Int
        var kind: RequestKind
        var number: UInt64
        var reply: any PolledCall
        var createsKey: Bool
    }

    let subject: OperationWire.Operation?
    private let links: TokenHostLinks
    private let table: RouteTable
    private let key: Key
    private let operation: (ObjectReference?) -> OperationWire.Operation
    private var requests: [Request] = []
    private var sessionKeys: [Int: ObjectReference] = [:]

    /// - Parameter operation: The request, given the name of the key on a route.
    init(
        _ links: TokenHostLinks, _ table: RouteTable, key: Key,
        _ operation: @escaping (ObjectReference?) -> OperationWire.Operation
    ) {
        (self.links, self.table, self.key) = (links, table, key)
        self.operation = operation
        subject = operation(.hostObject(handle: 0, incarnation: 0))
    }

    var pending: [any PolledCall] { requests.map(\.reply) }

    mutating func send(to route: Int, _ state: inout CallState<OperationReply>) {
        let request: OperationWire.Operation
        switch key {
        case .none: request = operation(nil)
        // The public half of a pair is on no token, so each attempt creates it first.
        case .listed(let listed, _) where listed.objectClass == CKO.PUBLIC_KEY:
            request = sessionKeys[route].map(operation) ?? .createObject(template: listed.publicTemplate)
        case .listed(let listed, _): request = operation(table.reference(to: listed, on: route))
        }
        let kind: RequestKind =
            request.allocates ? .sessionKey(hasSources: false, becomesTokenKey: false) : RequestKind(request)
        let terms: CallEngine.RequestTerms = state.engine.terms(
            for: request, as: kind, on: route, at: Clock.moment.now)
        do throws(RingError) {
            let (number, reply): (UInt64, any PolledCall) = try links.send(
                request, to: table.routes[route].name, as: terms.role, until: terms.deadline)
            requests.append(
                Request(route: route, kind: kind, number: number, reply: reply, createsKey: request.allocates)
            )
        } catch {
            state.recordFailure(
                .notDelivered(isBusy: error == .busy), to: kind, on: route, reason: error.sentence)
        }
    }

    mutating func receive(until: Instant, _ state: inout CallState<OperationReply>) async {
        if let position = await links.wait(forAnyOf: pending, until: until) { read(position, &state) }
    }

    /// Reads the replies that have arrived.
    mutating func poll(_ state: inout CallState<OperationReply>) {
        while let position = requests.firstIndex(where: { $0.reply.isOver }) { read(position, &state) }
    }

    private mutating func read(_ position: Int, _ state: inout CallState<OperationReply>) {
        let request: Request = requests.remove(at: position)
        let (delivery, error): (Delivery, RingError?) = request.reply.delivery(of: request.number)
        if case .lost = delivery { release(request) }
        guard
            !state.recordFailure(
                delivery, to: request.kind, on: request.route,
                reason: error?.sentence ?? delivery.reply?.sentence
                    ?? "the token host returned an invalid response"),
            let reply = delivery.reply
        else { return }
        guard request.createsKey else {
            return state.add(reply, from: request.route) { reply.body.digest(ofDESKey: false) }
        }
        guard let created = reply.body.objects.first else {
            return state.addUnexpectedResponse(from: request.route)
        }
        sessionKeys[request.route] = created
        state.engine.succeeded(.prepared, on: request.route, at: Clock.moment.now)
    }

    mutating func cancel(on route: Int) {
        if let position = requests.firstIndex(where: { $0.route == route }) {
            release(requests.remove(at: position))
        }
    }

    /// A request without a reply may still leave a key behind.
    private func release(_ request: Request) {
        if request.createsKey {
            links.tell(.cancel(request: request.number), table.routes[request.route].name)
        }
    }

    mutating func forgetKeys(on route: Int) {
        guard let key = sessionKeys.removeValue(forKey: route) else { return }
        links.tell(.destroyObject(key), table.routes[route].name)
    }
}

extension Directory.Key {
    /// A session object of a public key: CKA_CLASS, CKA_KEY_TYPE, CKA_VERIFY, and what makes up the key (modulus,
    /// exponent, curve and point).
    fileprivate var publicTemplate: [WireAttribute] {
        func number(_ value: UInt64) -> [UInt8] {
            (0..<8).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
        }
        let parts =
            (ApplicationKey.Kind(keyType: keyType)?.pair?.publicAttributes ?? []) + [CKA.ALLOWED_MECHANISMS]
        return [
            WireAttribute(CKA.CLASS, bytes: number(objectClass)),
            WireAttribute(CKA.KEY_TYPE, bytes: number(keyType)),
            WireAttribute(CKA.VERIFY, bytes: [1]),
        ] + attributes.filter { parts.contains($0.type) }.map { WireAttribute($0.type, bytes: $0.value) }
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

extension OperationReply {
    fileprivate var sentence: String {
        if isCrashNotice { return "its token host crashed" }
        if isOverloadNotice { return "the HSM is overloaded" }
        let name: String = FailureTable.name(of: UInt(returnValue)) ?? "error \(returnValue)"
        return returnValue == CKR.DEVICE_ERROR ? reason ?? name : name
    }
}
