import ClusterModel
import OperationWire

// A client has one login on a token host, whether its calls arrive directly or through peers. Every node learns the
// client's name and secret, so stating them proves nothing. A peer may use the login only after it has relayed the
// password itself. Until then it receives CKR_USER_NOT_LOGGED_IN, on which providers log in and repeat the call.

/// Which peers may use one client's login on one token host.
struct RelayedLogin {
    /// A login or logout whose reply is awaited.
    enum Change {
        /// With a hash of the user and password, under this process's random key.
        case login(credential: Int)
        case logout
    }

    enum Verdict {
        case send(Change?)
        case reject(OperationReply)
    }

    /// That of the latest login request.
    private var credential: Int?
    private var isLoggedIn = false
    private var peers: Set<NodeID> = []

    /// Whether the peer has relayed the password of the current login. Nil stands for the client's own connection.
    func trusts(_ peer: NodeID?) -> Bool { peer.map(peers.contains) ?? true }

    mutating func judge(_ request: OperationRequest, from peer: NodeID?) -> Verdict {
        switch request.operation {
        case .logIn(let user, let password):
            var hasher = Hasher()
            hasher.combine(user)
            hasher.combine(password)
            let presented = hasher.finalize()
            if presented != credential { peers = [] }
            credential = presented
            return .send(.login(credential: presented))
        case .logOut:
            // Providers do not wait for the reply.
            if trusts(peer) { self = RelayedLogin() }
            return .send(.logout)
        case let operation:
            guard !trusts(peer), operation.usesLogin(isLoggedIn: isLoggedIn) else { return .send(nil) }
            return .reject(
                OperationReply(
                    number: request.number, returnValue: CKR.USER_NOT_LOGGED_IN, origin: .tokenHost))
        }
    }

    /// The token host has accepted a change.
    mutating func confirm(_ change: Change, from peer: NodeID?) {
        guard case .login(let accepted) = change else { return isLoggedIn = false }
        isLoggedIn = true
        guard accepted == credential else { return peers = [] }
        if let peer { peers.insert(peer) }
    }
}

extension OperationWire.Operation {
    /// Whether the result may depend on the login. For cluster keys that is assumed even before a login is confirmed,
    /// because the token host may accept one while the request is queued.
    fileprivate func usesLogin(isLoggedIn: Bool) -> Bool {
        if objects.contains(where: { if case .clusterKey = $0 { true } else { false } }) { return true }
        switch self {
        case .objects, .keep, .sealData, .openData, .listObjects: return true
        case .listPublicObjects: return false
        // Providers cannot repeat these after a login, so an open operation would fail when its path changes.
        case .streamUpdate, .streamEnd, .streamRest, .streamAbandon, .closeSession, .cancel, .destroyObject,
            .fingerprint, .reportResult, .report, .randomBytes:
            return false
        default: return isLoggedIn
        }
    }

    /// Whether the management API needs it. A node's own calls have no login, so it may make no others.
    var isUsedByNodes: Bool {
        switch self {
        case .data(let function, _, _, _, _): function == .sign || function == .verify
        case .diversify, .randomBytes, .createObject, .destroyObject, .listObjects, .reportResult: true
        default: false
        }
    }
}
