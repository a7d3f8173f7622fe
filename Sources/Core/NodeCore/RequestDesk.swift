import ClusterModel
import KeyCatalog

// Any node takes any request. The leader carries it out; others pass it on, and pass it on again when the
// leader changes underneath: that is safe because every change carries the client's request id.
//
// A rejection leaves no trace of that id, so a delayed attempt could still succeed after it. Each attempt is therefore
// valid in one term only, and a rejection is definite only if no other attempt of its term can be on its way.

/// A request of a client of this node, until it is answered.
struct LocalRequest: Sendable {
    var request: ClientRequest
    var origin: RequestOrigin?
    var freshIdentifier: Identifier128
    var askedAt: Int64
    var arrivedAt: Instant
    /// The node that works on it, or nil while there is no leader.
    var sentTo: NodeID?
    /// The first leader that it was given to.
    var firstLeader: NodeID?
    /// Since when there has been no leader to send it to.
    var leaderlessSince: Instant
    /// A leader may have proposed this change without answering, so a later leader may still commit it.
    var hasUnansweredAttempt = false
    /// The term of the latest attempt.
    var term: Term?
    /// The term that a leader has asked for. With etcd, a node whose disk is behind knows only an earlier one.
    var leaderTerm: Term?
    /// The latest term with an attempt that may not have reached its leader yet.
    var termInTransit: Term?

    /// Whether another attempt can take effect after the latest one was rejected.
    private var mayBeOvertaken: Bool {
        switch request {
        // The node releases a late claim, whereas an unknown outcome would let it send a PIN out of turn.
        case .claimLogin: return false
        default:
            guard let termInTransit, let term else { return false }
            return termInTransit >= term
        }
    }

    /// The reply for the client, given the reply to the latest attempt.
    func outcome(_ reply: ClientReply) -> ClientReply {
        guard hasUnansweredAttempt, case .refused(let error) = reply else { return reply }
        switch error {
        case .catalog where mayBeOvertaken, .generationFailed where mayBeOvertaken:
            return .refused(.outcomeUnknown(cause: error))
        default: return .refused(error.afterUnansweredAttempt)
        }
    }
}

/// The requests of this node's clients, on their way to whoever leads. What it wants done it appends to `effects`, in
/// order.
struct RequestDesk: Sendable {
    enum Effect: Sendable {
        /// This node leads: carry it out, and `finish` it.
        case execute(ClientRequestID, LocalRequest)
        case send(ForwardedRequest, to: NodeID)
        /// Ask this node's own engine for the index of a batch of reads.
        case confirmRead(question: UInt64)
        /// This node's own catalog has come far enough to answer it.
        case read(ClientRequestID, ClientRequest)
        case answer(ClientRequestID, ClientReply)
    }

    /// How this node stands in the cluster.
    struct Standing: Sendable {
        var isLeader: Bool
        /// The leader that it knows; itself when it leads.
        var leader: NodeID?
        var term: Term
        var isLedByWitness = false
        /// Its engine confirms reads without the leader.
        var confirmsReads: Bool = false
        /// It has applied the last entry of its engine.
        var isMigrating: Bool = false
        var links: Set<NodeID>
        var isRemoved: Bool
        var isStorageImpeded: Bool
        var reachableVoters: Int
        var voters: Int
        var quorum: Int
        var outage: String?
        var electionDelay: Duration
        var appliedIndex: LogIndex
        var now: Instant
    }

    let settings: NodeSettings
    /// Tells this life of the node from earlier ones.
    let life: UInt64
    var requests: [ClientRequestID: LocalRequest] = [:]
    /// The reads for which the leader is being asked, those that come next, and those that only wait for the catalog.
    var readBatch: ReadBatch?
    var waitingReads: [ClientRequestID] = []
    var dueReads: [DueRead] = []
    var questions = Counter()

    init(settings: NodeSettings, life: UInt64) {
        self.settings = settings
        self.life = life
    }

    mutating func accept(
        _ request: LocalRequest, _ id: ClientRequestID, _ standing: Standing, _ effects: inout [Effect]
    ) {
        requests[id] = request
        guard requests.count <= settings.pendingRequests else {
            return effects.append(.answer(id, .refused(.overloaded)))
        }
        route(id, standing, &effects)
    }

    /// Refuses at once what cannot work, and gives up what took too long.
    mutating func check(_ standing: Standing, _ effects: inout [Effect]) {
        checkReads(standing, &effects)
        for id in requests.keys.sorted() {
            guard let request = requests[id] else { continue }
            if standing.now - request.arrivedAt > settings.requestDeadline {
                effects.append(.answer(id, .refused(request.request.deadlineRefusal)))
            } else if request.sentTo == nil {
                route(id, standing, &effects)
            }
        }
    }

    /// Sends the requests again that wait for a node that is not the leader any more.
    mutating func reroute(sentTo lost: NodeID?, _ standing: Standing, _ effects: inout [Effect]) {
        let leader = standing.isLeader ? settings.id : standing.leader
        let ownReads: [ClientRequestID] = takeBackOwnReads(at: standing.now)
        forgetReadBatch(unlessOf: leader, lost: lost)
        for id in requests.keys.sorted() {
            guard let sentTo = requests[id]?.sentTo, sentTo != leader || sentTo == lost else { continue }
            if sentTo != settings.id, let request = requests[id], let term = request.term {
                requests[id]?.termInTransit = max(term, request.termInTransit ?? term)
            }
            takeBack(id, at: standing.now)
            route(id, standing, &effects)
        }
        for id in ownReads { route(id, standing, &effects) }
        askForReads(at: standing.now, &effects)
    }

    private mutating func route(_ id: ClientRequestID, _ standing: Standing, _ effects: inout [Effect]) {
        guard let request = requests[id] else { return }
        if case .transferLeadership(nil, _) = request.request, let leader = standing.leader,
            request.firstLeader ?? leader != leader
        {
            // It has done its work: another node leads.
            effects.append(.answer(id, .done))
        } else if standing.isRemoved, !standing.isLeader {
            let isDone = request.request == .removeNode(settings.id)
            effects.append(.answer(id, isDone ? .done : .refused(.nodeRemoved)))
        } else if standing.isLedByWitness, !request.request.isRead {
            // It waits for the witness to transfer leadership, which a node without a working disk cannot take.
            if !standing.isStorageImpeded { requests[id]?.leaderlessSince = standing.now }
            if standing.isStorageImpeded, standing.now - request.leaderlessSince > settings.leaderPatience {
                effects.append(.answer(id, .refused(.noLeader)))
            }
        } else if standing.isLeader {
            give(id, to: settings.id, in: standing.term)
            effects.append(.execute(id, request))
        } else if request.request.isRead, standing.confirmsReads, !standing.isStorageImpeded {
            give(id, to: settings.id, in: standing.term)
            waitingReads.append(id)
            askForReads(at: standing.now, &effects)
        } else if let leader = standing.leader, standing.links.contains(leader) {
            give(id, to: leader, in: max(standing.term, request.leaderTerm ?? standing.term))
            if request.request.isRead, !standing.isStorageImpeded {
                // It waits for the next question.
                waitingReads.append(id)
                askForReads(at: standing.now, &effects)
            } else {
                passOn(id, to: leader, &effects)
            }
        } else if let outage = standing.outage {
            effects.append(.answer(id, .refused(.controlPlaneUnavailable(outage))))
        } else if standing.reachableVoters < standing.quorum {
            effects.append(
                .answer(id, .refused(.noQuorum(reachable: standing.reachableVoters, voters: standing.voters)))
            )
        } else if standing.now - request.leaderlessSince > settings.leaderPatience + standing.electionDelay {
            effects.append(.answer(id, .refused(.noLeader)))
        }
    }

    private mutating func give(_ id: ClientRequestID, to leader: NodeID, in term: Term) {
        if requests[id]?.request.isRead == false { requests[id]?.term = term }
        requests[id]?.sentTo = leader
        if requests[id]?.firstLeader == nil { requests[id]?.firstLeader = leader }
    }

    /// Gives the leader the request itself.
    mutating func passOn(_ id: ClientRequestID, to leader: NodeID, _ effects: inout [Effect]) {
        guard let request = requests[id] else { return }
        let forwarded = ForwardedRequest(
            life: life, sequence: id.rawValue, request: request.request,
            freshIdentifier: request.freshIdentifier, askedAt: request.askedAt, origin: request.origin,
            term: request.term)
        effects.append(.send(forwarded, to: leader))
    }

    mutating func take(
        _ answer: ForwardedAnswer, from peer: NodeID, _ standing: Standing, _ effects: inout [Effect]
    ) {
        guard !takeConfirmation(answer, from: peer, standing, &effects) else { return }
        let id = ClientRequestID(answer.sequence)
        guard answer.life == life, requests[id]?.sentTo == peer else { return }
        // The answer to an attempt of an earlier term says nothing about the latest one.
        guard answer.term == nil || answer.term == requests[id]?.term else { return }
        // An older leader carries out the attempts of any term.
        if answer.term == nil, let request = requests[id], request.termInTransit != nil {
            requests[id]?.termInTransit = request.term
        }
        requests[id]?.leaderTerm = answer.leaderTerm
        if let reply = answer.reply {
            effects.append(.answer(id, reply))
        } else {
            takeBack(id, at: standing.now, isDeclined: answer.isDeclined == true)
        }
    }

    /// The request waits for a leader again.
    mutating func takeBack(_ id: ClientRequestID, at now: Instant, isDeclined: Bool = false) {
        if !isDeclined, requests[id]?.request.isRead == false { requests[id]?.hasUnansweredAttempt = true }
        requests[id]?.sentTo = nil
        requests[id]?.leaderlessSince = now
    }

    /// The request is answered, or nobody waits for it any more. Returns it unless that was so already.
    @discardableResult
    mutating func finish(_ id: ClientRequestID) -> LocalRequest? {
        requests.removeValue(forKey: id)
    }
}

extension ClientRequest {
    /// What is said when there is no answer in time: where asking again finds out, how to.
    fileprivate var deadlineRefusal: ClientRefusal {
        switch self {
        case .generateKey(let generate): .pending(generate.requestID)
        case .importKey(let imported), .importFactoryKey(let imported), .importObject(let imported, _):
            .pending(imported.requestID)
        case .sealKey(let sealed), .sealFactoryKey(let sealed): .pending(sealed.requestID)
        case .adoptKey(let adoption): .pending(adoption.requestID)
        case .objects(_, let requestID), .credentials(_, let requestID),
            .addKeyStore(_, _, _, let requestID, _), .activateKeyStore(_, let requestID),
            .reseal(_, let requestID), .access(_, let requestID):
            .pending(requestID)
        default: .timedOut
        }
    }
}
