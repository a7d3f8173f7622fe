import ClusterModel
import KeyCatalog
import LogModel

// A node's clients ask at its `RequestDesk`; here the leader carries out what they and other nodes' clients want.

/// Who waits for an answer of the leader.
enum Ticket: Hashable, Sendable {
    /// A client of this node.
    case local(ClientRequestID)
    /// Another node, with its own number in one of its lives, and the term that it has named.
    case remote(NodeID, life: UInt64, sequence: UInt64, term: Term?)
}

/// Who waits for the confirmation of a read, and what for: one of the requests that read.
struct PendingRead: Sendable {
    var ticket: Ticket
    var request: ClientRequest
}

/// A read of which the leader has made sure, and which may be answered once its own catalog has come so far.
struct HeldRead: Sendable {
    var read: PendingRead
    var index: LogIndex
}

extension Node {
    // MARK: Clients of this node

    mutating func accept(
        _ request: ClientRequest, _ id: ClientRequestID, _ fresh: Identifier128,
        _ origin: RequestOrigin? = nil
    ) {
        guard !isWitness || request.accepted(fromWitness: settings.id) != nil else {
            if id.rawValue & ownRequestBit == 0 {
                effects.replies.append((id, rejection(ofWitness: settings.id)))
            }
            return
        }
        // An older leader would not decode the request, or would apply it without its new fields.
        if let version = request.commandVersion, case let outdated = members(olderThan: version),
            !outdated.isEmpty
        {
            return effects.replies.append((id, .refused(.upgradePending(outdated))))
        }
        let request = LocalRequest(
            request: request, origin: origin, freshIdentifier: fresh, askedAt: moment.wallClock,
            arrivedAt: moment.now, leaderlessSince: moment.now)
        atDesk { $0.accept(request, id, $1, &$2) }
    }

    mutating func checkRequests() { atDesk { $0.check($1, &$2) } }

    mutating func rerouteRequests(sentTo lost: NodeID? = nil) {
        atDesk { $0.reroute(sentTo: lost, $1, &$2) }
    }

    mutating func takeAnswer(_ answer: ForwardedAnswer, from peer: NodeID) {
        atDesk { $0.take(answer, from: peer, $1, &$2) }
    }

    /// The catalog has come further.
    mutating func answerDueReads() {
        let held = heldReads.isEmpty ? [] : heldReads.filter { $0.index <= appliedIndex }
        if !held.isEmpty { heldReads.removeAll { $0.index <= appliedIndex } }
        for held in held { answer(held.read.ticket, reply(to: held.read.request)) }
        if !desk.dueReads.isEmpty { atDesk { $0.answerDueReads($1, &$2) } }
    }

    var standing: RequestDesk.Standing {
        RequestDesk.Standing(
            isLeader: isLeader, leader: log.leader, term: log.term,
            isLedByWitness: log.leader.map { isWitness($0) } == true,
            confirmsReads: log.confirmsReadsAsFollower && !isFenced, isMigrating: isFenced,
            links: linkedPeers, isRemoved: isRemoved,
            isStorageImpeded: log.isImpeded, reachableVoters: reachableVoters, voters: voters.count,
            quorum: log.quorum(of: voters.count), outage: log.condition.outage,
            electionDelay: log.electionDelay,
            appliedIndex: appliedIndex, now: moment.now)
    }

    private mutating func atDesk(
        _ body: (inout RequestDesk, RequestDesk.Standing, inout [RequestDesk.Effect]) -> Void
    ) {
        var wanted: [RequestDesk.Effect] = []
        let standing = standing
        body(&desk, standing, &wanted)
        for effect in wanted {
            switch effect {
            case .execute(let id, let request):
                origins[.local(id)] = request.origin
                execute(request.request, request.freshIdentifier, request.askedAt, for: .local(id))
            case .send(let forwarded, let leader):
                effects.send.append(PeerEnvelope(to: leader, message: .request(forwarded)))
            case .confirmRead(let question): ask(.confirmRead(token: question))
            case .read(let id, let request): finish(id, reply(to: request))
            case .answer(let id, let reply): finish(id, reply)
            }
        }
    }

    private mutating func finish(_ id: ClientRequestID, _ reply: ClientReply) {
        guard let finished = desk.finish(id) else { return }
        let reply = finished.outcome(reply)
        switch finished.request {
        case .claimLogin(let name, _): ownEndpoints.claimEnded(name, reply, &known, at: moment.now)
        case .reportLogin(let name, _, _): ownEndpoints.reportEnded(name, reply, &known)
        default: effects.replies.append((id, reply))
        }
    }

    /// Whether the request is waiting for a leader, and none can have acted on it.
    package func isUnsent(_ id: ClientRequestID) -> Bool {
        desk.requests[id].map { $0.sentTo == nil && !$0.hasUnansweredAttempt } ?? false
    }

    // MARK: On the leader

    mutating func serve(_ forwarded: ForwardedRequest, for peer: NodeID) {
        let ticket = Ticket.remote(
            peer, life: forwarded.life, sequence: forwarded.sequence, term: forwarded.term)
        guard isLeader, log.configuration.isMember(peer) else { return bounce(ticket, isDeclined: true) }
        guard forwarded.request.isRead || !isWitness else { return bounce(ticket, isDeclined: true) }
        guard forwarded.term ?? log.term == log.term else {
            return send(nil, for: ticket, isDeclined: true, leaderTerm: log.term)
        }
        var forwarded = forwarded
        if isWitness(peer) {
            guard let request = forwarded.request.accepted(fromWitness: peer) else {
                return answer(ticket, rejection(ofWitness: peer))
            }
            (forwarded.request, forwarded.origin) = (request, nil)
        }
        guard !forwarded.request.isReservedForLeader else {
            notice(
                .warning, "node \(peer) forwarded a command that only the leader may issue",
                ["peer": "\(peer)"])
            return answer(ticket, .refused(.catalog(.outOfBounds("only the leader issues this command"))))
        }
        origins[ticket] = forwarded.origin(vouchedForBy: peer)
        execute(forwarded.request, forwarded.freshIdentifier, forwarded.askedAt, for: ticket)
    }

    mutating func answer(_ ticket: Ticket, _ reply: ClientReply) {
        // A new leader's catalog may still lack an earlier attempt at this request.
        if case .refused(.catalog) = reply, leading?.isReady == false {
            return bounce(ticket, isDeclined: true)
        }
        origins[ticket] = nil
        switch ticket {
        case .local(let id): finish(id, reply)
        case .remote: send(reply, for: ticket)
        }
    }

    /// This node cannot say what became of it: whoever asked asks the next leader.
    /// - Parameter isDeclined: This attempt is known to have no effect.
    mutating func bounce(_ ticket: Ticket, isDeclined: Bool = false) {
        origins[ticket] = nil
        switch ticket {
        case .local(let id): desk.takeBack(id, at: moment.now, isDeclined: isDeclined)
        case .remote: send(nil, for: ticket, isDeclined: isDeclined)
        }
    }

    private mutating func send(
        _ reply: ClientReply?, for ticket: Ticket, isDeclined: Bool = false, leaderTerm: Term? = nil
    ) {
        guard case .remote(let peer, let life, let sequence, let term) = ticket else { return }
        let answer = ForwardedAnswer(
            life: life, sequence: sequence, reply: reply, isDeclined: isDeclined ? true : nil, term: term,
            leaderTerm: leaderTerm)
        effects.send.append(PeerEnvelope(to: peer, message: .answer(answer)))
    }

    private mutating func execute(
        _ request: ClientRequest, _ fresh: Identifier128, _ askedAt: Int64, for ticket: Ticket
    ) {
        guard leading != nil else { return bounce(ticket, isDeclined: true) }
        if request.isWrite {
            if let refusal = storageRefusal { return answer(ticket, .refused(refusal)) }
            if log.isImpeded { return bounce(ticket, isDeclined: true) }
        }
        switch request {
        // These are proposed at once, and the catalog may not show a recovery from quorum loss yet.
        case .sealKey where leading?.isReady != true, .sealFactoryKey where leading?.isReady != true,
            .adoptKey where leading?.isReady != true:
            bounce(ticket, isDeclined: true)
        case .generateKey, .importKey, .importFactoryKey, .importObject, .objects, .sealKey, .sealFactoryKey,
            .adoptKey, .reportResults:
            stepCustody(
                .asked(
                    request,
                    KeyCustody.Asking(
                        ticket: ticket, freshIdentifier: fresh, askedAt: askedAt,
                        owner: owner(for: request, of: origins[ticket]))))
        case .readCatalog, .readCredentials, .readAccess, .readAudit, .confirmRead:
            let token = ids.next()
            leading?.reads[token] = PendingRead(ticket: ticket, request: request)
            ask(.confirmRead(token: token))
        case .access(let command, _):
            var origin = origins[ticket]
            // The note in the audit has it.
            origin?.asked = nil
            origin?.digest = nil
            var order = AccessOrder(command, origin: origin, at: askedAt)
            order.keepsExpiredTokens = true
            propose(.access(order), for: .client(ticket))
        case .credentials(let order, _): propose(.credentials(order), for: .client(ticket))
        case .retryLogin(let name):
            propose(.clearRejection(name), for: .client(ticket))
        case .claimLogin(let name, let node):
            propose(.claimLogin(name, node: node), for: .client(ticket))
        case .reportLogin(let name, let node, let outcome):
            propose(.reportLogin(name, node: node, outcome: outcome), for: .client(ticket))
        case .transferLeadership(nil, let requestID?): transferLeadership(once: requestID, for: ticket)
        case .transferLeadership(let target, _):
            noteRequest("leadership.transfer", target.map { "node \($0)" } ?? "", askedAt, for: ticket)
            transferLeadership(to: target, for: ticket)
        case .addNode(let record):
            noteRequest("node.add", "\(record.id)", askedAt, for: ticket)
            careForMembers { $0.begin(.add(record), for: ticket, $1, &$2) }
        case .promoteNode(let node):
            noteRequest("node.promote", "\(node)", askedAt, for: ticket)
            careForMembers { $0.begin(.promote(node), for: ticket, $1, &$2) }
        case .removeNode(let node):
            noteRequest("node.remove", "\(node)", askedAt, for: ticket)
            careForMembers { $0.begin(.remove(node), for: ticket, $1, &$2) }
        case .drainEndpoint(let name): propose(.drainEndpoint(name), for: .client(ticket))
        case .enableEndpoint(let name): propose(.enableEndpoint(name), for: .client(ticket))
        case .removeEndpoint(let name, let isForced):
            if !isForced, let refusal = known.objection(toRemoving: name) {
                return answer(ticket, .refused(.catalog(refusal)))
            }
            propose(.removeEndpoint(name, isForced: isForced), for: .client(ticket))
        case .addEndpoint(let name, let definition, let requestID):
            propose(.addEndpoint(name, definition, requestID: requestID), for: .client(ticket))
        case .addKeyStore(let name, let minimum, let software, let requestID, let usage):
            var order = KeyStoreOrder(
                name: name, minimumReplicas: minimum ?? settings.minimumReplicas,
                repairSources: settings.repairSources, createdAt: askedAt, requestID: requestID,
                software: software)
            order.usage = usage
            propose(.addKeyStore(order), for: .client(ticket))
        case .activateKeyStore(let name, _): propose(.wantKeyStore(name), for: .client(ticket))
        case .removeKeyStore(let name): propose(.removeKeyStore(name), for: .client(ticket))
        case .reseal(let order, _): propose(.reseal(order), for: .client(ticket))
        case .decideNumbering(let numbering): propose(.decideNumbering(numbering), for: .client(ticket))
        case .change(let command):
            if case .partitions(.move(let numbers, let target), _) = command,
                let refusal = catalog.labelRefusal(toMove: numbers, to: target)
            {
                return answer(ticket, .refused(.catalog(refusal)))
            }
            if case .hsm(.adoptObject(let key, let order, _, _)) = command, key.kind?.isPair == false,
                catalog.key(ofRequest: order.requestID) == nil,
                let refusal = catalog.labelRefusal(
                    for: key.template, in: order.owner?.partition ?? Partition.defaultSlot)
            {
                return answer(ticket, .refused(.catalog(refusal)))
            }
            propose(command, for: .client(ticket))
        }
    }

    /// A disk that stands still does not gather reads without end: whoever asks is told to ask again.
    private mutating func hold(_ read: PendingRead, until index: LogIndex) {
        guard heldReads.count < settings.pendingRequests else { return bounce(read.ticket) }
        heldReads.append(HeldRead(read: read, index: index))
    }

    mutating func readOutcome(_ token: UInt64, _ outcome: ReadOutcome) {
        if RequestDesk.isQuestion(token) {
            var index: LogIndex?
            if case .ready(let confirmed) = outcome { index = confirmed }
            return atDesk { [own = settings.id] in $0.confirmed(token, at: index, by: own, $1, &$2) }
        }
        if let question = leading?.members.questions.removeValue(forKey: token) {
            return careForMembers { $0.confirmed(question, outcome, $1, &$2) }
        }
        guard let read = leading?.reads.removeValue(forKey: token) else { return }
        switch outcome {
        case .ready(let index):
            if case .confirmRead = read.request, case .remote = read.ticket {
                return answer(read.ticket, .committed(index))
            }
            // An entry that the others have written is committed, and seen at them, before a slow disk here lets it be
            // applied.
            guard appliedIndex >= index else { return hold(read, until: index) }
            answer(read.ticket, reply(to: read.request))
        case .notLeader, .tooManyPending:
            bounce(read.ticket)
        }
    }

    func reply(to question: ClientRequest) -> ClientReply {
        switch question {
        case .readCredentials(let query): .credentialAnswer(catalog.answer(query))
        case .readAccess(let query): .access(AccessView(catalog.access, query))
        case .readAudit(let query): .audit(AuditPage(catalog, query))
        case .confirmRead: .committed(appliedIndex)
        default: .catalog(CatalogView(catalog, appliedIndex: appliedIndex))
        }
    }

    /// A client's command has been applied.
    mutating func commandSettled(_ ticket: Ticket, _ outcome: CatalogOutcome) {
        switch outcome {
        case .done, .attempt: answer(ticket, .done)
        case .keyStore(let keyStore): stepCustody(.keyStoreAwaited(keyStore, by: ticket))
        case .key(let key): stepCustody(.keyAwaited(key, by: ticket))
        case .object(let object): answer(ticket, .object(object))
        case .credentials(let outcome): answer(ticket, .credentials(outcome))
        // A repeated request no longer matches its own key once that has moved to another partition. A definite error
        // would say that it was never applied.
        case .refused(.requestConflict(let id)) where catalog.key(ofRequest: id)?.owner?.firstPartition != nil:
            answer(ticket, .refused(.timedOut))
        case .refused(let refusal): answer(ticket, .refused(.catalog(refusal)))
        }
    }
}
