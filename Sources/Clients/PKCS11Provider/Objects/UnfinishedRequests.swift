internal import ClusterModel
internal import OperationWire
internal import Synchronization

// What the cluster was asked for until the time ran out may still be done. Whoever then repeats the call means the same
// object, and must not be told that its own key is in the way: the request goes on under its old identifier.

/// Requests to the cluster whose end this application does not know.
final class UnfinishedRequests: Sendable {
    /// What was asked for, and with which value.
    struct Wish: Hashable {
        private var request: ObjectRequest
        private var value: Int?

        init(_ request: ObjectRequest, value: Int?) {
            (self.request, self.value) = (request, value)
            // Each encryption of a private value gives other bytes.
            if case .create(let attributes) = request {
                self.request = .create(attributes.filter { $0.type != CKA.sealedValue })
            }
        }
    }

    typealias Request = (id: RequestID, request: ObjectRequest)

    /// The most that are remembered, and for how long.
    private static let limit = 64
    private static let patience = Duration.seconds(600)

    private let open = Mutex<[Wish: (sent: Request, since: Instant)]>([:])

    /// The request to go on with; from then on it belongs to the caller.
    func take(_ wish: Wish, at now: Instant) -> Request? {
        open.withLock { open in
            guard !open.isEmpty, let known = open.removeValue(forKey: wish) else { return nil }
            return now < known.since + Self.patience ? known.sent : nil
        }
    }

    func note(_ wish: Wish, _ sent: Request, at now: Instant) {
        open.withLock { open in
            open = open.filter { now < $0.value.since + Self.patience }
            if open.count < Self.limit { open[wish] = (sent, now) }
        }
    }
}

extension Recipe {
    /// The same for recipes that give the same value, as far as this process can tell. It says nothing of the value:
    /// the hash has a secret of this process in it.
    var fingerprint: Int {
        var hasher = Hasher()
        switch self {
        case .create(let template): hasher.combine(template)
        case .unwrap(_, let mechanism, let wrapped, _):
            hasher.combine(mechanism.mechanism)
            hasher.combine(wrapped)
        case .derive(_, let mechanism, _): hasher.combine(mechanism.mechanism)
        case .copy, .restore, .generated: break
        }
        for source in sources {
            switch source {
            case .token(let number): hasher.combine(number)
            case .session(let object): hasher.combine(object.handle)
            }
        }
        return hasher.finalize()
    }
}
