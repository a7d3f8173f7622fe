import ClusterModel
import KeyCatalog
import LogModel
import WireFormat

// Between the log and the catalog: what is proposed, what becomes of it, and what committed entries do.

/// Why something was proposed; decides who hears of the outcome.
enum Purpose: Sendable {
    /// A client waits.
    case client(Ticket)
    /// A client waits for leadership to be handed over.
    case transfer(RequestID, Ticket)
    /// A step of a change of the members.
    case membership
    /// A step of the custody of the keys.
    case custody(KeyCustody.Step)
    /// Upkeep of the leader itself, named so that it is not proposed twice.
    case upkeep(String)
}

/// What this leader has given to the log.
struct Proposal: Sendable {
    var purpose: Purpose
    /// Nil for a change of the members. Kept, so that its leader need not read it from the log again.
    var command: CatalogCommand?
    /// The term in which it got its place; nil until then.
    var term: Term?
}

extension Node {
    mutating func take(_ event: LogEvent) {
        switch event {
        case .proposed(let outcome, let token): proposalOutcome(token, outcome)
        case .committed(let entry): apply(entry)
        case .confirmed(let outcome, let token): readOutcome(token, outcome)
        case .roleChanged(let change): roleChanged(change)
        case .restored(let catalog, let metadata): restore(catalog, metadata)
        case .memberLostState(let peer, let incarnation):
            careForMembers { $0.answerVotesLost(incarnation, of: peer, $1, &$2) }
        case .memberCaughtUp(let peer): careForMembers { $0.promoteAgain(peer, $1, &$2) }
        }
    }

    mutating func beginLeading() {
        let term = log.term
        guard leading?.custody.term != term else { return }
        stepDown()
        handover = nil
        leading = LeaderWork(custody: KeyCustody(term: term, settings: settings, at: moment))
    }

    /// Forgets what only a leader does. Clients of this node ask the next leader; other nodes' are told to.
    mutating func stepDown() {
        guard let former = leading else { return }
        leading = nil
        for ticket in former.tickets { bounce(ticket) }
        for (_, proposal) in former.uncommitted.sorted(by: { $0.key < $1.key }) { lost(proposal.purpose) }
        for (_, proposal) in former.proposals.sorted(by: { $0.key < $1.key }) { lost(proposal.purpose) }
        for (_, read) in former.reads.sorted(by: { $0.key < $1.key }) { bounce(read.ticket) }
    }

    // MARK: Proposing

    mutating func propose(_ command: CatalogCommand, for purpose: Purpose) {
        guard mayPropose else { return lost(purpose) }
        let command = withNote(command, purpose)
        let outdated = members(olderThan: command.entryVersion)
        guard outdated.isEmpty else { return heldBack(purpose, by: outdated) }
        if case .migrate(let wanted) = command.plain, case .client(let ticket) = purpose {
            if let reply = obstacle(to: wanted) { return answer(ticket, reply) }
            leading?.isMigrating = true
        }
        // Commands are values of strings, numbers and bytes: encoding them cannot fail.
        guard leading != nil, let bytes = try? CBOREncoder.encode(command) else { return lost(purpose) }
        let token = ids.next()
        leading?.proposals[token] = Proposal(purpose: purpose, command: command)
        ask(.propose(bytes, token: token))
    }

    mutating func propose(_ members: VoterConfiguration, for purpose: Purpose) {
        guard mayPropose else { return lost(purpose) }
        let token = ids.next()
        leading?.proposals[token] = Proposal(purpose: purpose)
        ask(.proposeMembers(members, token: token))
    }

    private mutating func proposalOutcome(_ token: UInt64, _ outcome: ProposalOutcome) {
        guard var proposal = leading?.proposals.removeValue(forKey: token) else { return }
        switch outcome {
        case .appended(let index, let term):
            proposal.term = term
            leading?.uncommitted[index] = proposal
        case .rejected:
            if case .migrate = proposal.command?.plain { leading?.isMigrating = false }
            lost(proposal.purpose)
        }
    }

    /// The proposal may or may not be committed later; whoever waits asks again, which is safe.
    mutating func lost(_ purpose: Purpose) {
        switch purpose {
        case .client(let ticket), .transfer(_, let ticket): bounce(ticket)
        case .custody(let step): stepCustody(.ended(step))
        case .upkeep(let name): leading?.upkeep.remove(name)
        case .membership: careForMembers { $0.stepEnded(.done, &$2) }
        }
    }

    // MARK: Applying

    private mutating func apply(_ entry: LogEntry) {
        guard entry.index > appliedIndex, effects.fatal == nil, !isFenced else { return }
        var changes: [RowChange] = []
        var outcome = CatalogOutcome.done
        let baseline = AccessBaseline(catalog)
        if case .command(let bytes) = entry.payload {
            do {
                let own = leading?.uncommitted[entry.index]
                let command =
                    try (own?.term == entry.term ? own?.command : nil)
                    ?? CBORDecoder.decode(CatalogCommand.self, from: bytes)
                let endpoints = catalog.endpoints
                outcome = known.catalog.apply(
                    command, term: entry.term, index: entry.index, changes: &changes)
                applied(command.plain, outcome)
                if endpoints != catalog.endpoints { endpointsChanged(since: endpoints) }
            } catch {
                // A newer version proposed what this one cannot read. Skipping it would let catalogs differ.
                effects.fatal = "log entry \(entry.index) cannot be read by this version: upgrade this node"
                return
            }
        }
        if case .configuration(let configuration) = entry.payload {
            changes += membershipApplied(configuration, entry.index)
        }
        appliedIndex = entry.index
        if baseline.isReduced(in: catalog, changes: changes) { noteWithdrawal() }
        effects.applied.append(AppliedEntry(index: entry.index, term: entry.term, changes: changes))
        if let proposal = leading?.uncommitted.removeValue(forKey: entry.index) {
            if case .migrate = proposal.command?.plain { leading?.isMigrating = false }
            guard proposal.term == entry.term else { return lost(proposal.purpose) }
            settled(proposal.purpose, outcome)
        }
        if leading?.isReady == false, entry.term == leading?.custody.term { leading?.isReady = true }
    }

    private mutating func settled(_ purpose: Purpose, _ outcome: CatalogOutcome) {
        switch purpose {
        case .client(let ticket): commandSettled(ticket, outcome)
        case .transfer(let requestID, let ticket): transferLeadership(once: requestID, for: ticket)
        case .custody(let step):
            stepCustody(.ended(step))
            if case .refused(let refusal) = outcome, case .key(let operation) = step {
                notice(
                    .warning, "the catalog rejected a key operation step: \(refusal)",
                    ["operation": "\(operation)"]
                )
            }
        case .membership: careForMembers { $0.stepEnded(outcome, &$2) }
        case .upkeep(let name): leading?.upkeep.remove(name)
        }
    }

    /// Every node hears of every applied command.
    private mutating func applied(_ command: CatalogCommand, _ outcome: CatalogOutcome) {
        defer { stepCustody(.applied(command, outcome)) }
        switch command {
        case .clearRejection(let name):
            let isRejected = localEndpoints[name]?.pin == .rejected
            known.localEndpoints[name]?.mustForgetRejection = isRejected
        case .reportLogin(let name, let node, let result) where result == .rejected || result == .revoked:
            notice(
                .alarm,
                "endpoint \(name): the token rejected the PIN of node \(node); logins are suspended "
                    + "until you correct the PIN and run 'hsmcluster endpoints retry-login \(name)'",
                ["endpoint": "\(name)"])
        case .setService(let name, let isInService, let reason):
            let word = isInService ? "in service" : "out of service"
            notice(
                isInService ? .info : .warning,
                "endpoint \(name) is \(word)\(reason.map { ": \($0)" } ?? "")",
                ["endpoint": "\(name)"])
        case .topology(.placeNode): followEndpoints()
        case .topology(.declareSite(let site, let isDown)) where outcome == .done:
            notice(
                isDown ? .warning : .info, "site \(site) was declared \(isDown ? "down" : "up")",
                ["site": site])
        case .registerNode, .forgetNode:
            membersChanged()
        case .activateKey, .failKey:
            if case .key(let key) = outcome { noticeEnd(of: key) }
        case .switchKeyStore:
            guard case .keyStore(let keyStore) = outcome else { return }
            let former = keyStore.replaced.map { "; key store \($0) has been deactivated" } ?? ""
            notice(
                .info, "key store \(keyStore.name) has been activated\(former)", ["keyStore": keyStore.name])
        case .reportDuplicate(let endpoint, let identity) where outcome == .done:
            notice(
                .warning,
                "\(catalog.keys[identity.operation]?.label ?? "a key") has duplicates on "
                    + "\(endpoint); removing all but one object",
                ["endpoint": "\(endpoint)", "identity": Hex.encode(identity.bytes)])
        case .reportOrphan(let endpoint, let identity, let label):
            guard catalog.keys[identity.operation]?.isDestroyed != true else { return }
            notice(
                .warning, "orphan on \(endpoint): \(label), left by an abandoned attempt",
                ["endpoint": "\(endpoint)", "identity": Hex.encode(identity.bytes)])
        default:
            break
        }
    }

    /// Operators add endpoints, take them out and let them in again.
    private mutating func endpointsChanged(since before: [EndpointName: EndpointRecord]) {
        for record in catalog.endpoints.values.sorted(by: { $0.name < $1.name }) {
            let former = before[record.name]
            let isAdded = record.addedBy != former?.addedBy
            guard isAdded || record.withdrawal != former?.withdrawal else { continue }
            if record.fault != nil {
                notice(
                    .warning, "endpoint \(record.name) is out of service for wrong results",
                    ["endpoint": "\(record.name)"])
            } else if ![.trial, .tried].contains(record.withdrawal) {
                let what = isAdded ? "added" : record.withdrawal?.rawValue ?? "enabled"
                notice(
                    .info, "endpoint \(record.name): \(what) by an operator", ["endpoint": "\(record.name)"])
            }
            stepCustody(.endpointChanged(record.name))
        }
        followEndpoints()
    }

    private mutating func noticeEnd(of key: ManagedKey) {
        let name = catalog.qualifiedName(of: key)
        switch key.state {
        case .usable:
            let names = key.verifiedEndpoints.map(\.rawValue).joined(separator: ", ")
            notice(.info, "\(name) is usable, with verified replicas on \(names)", ["label": key.label])
        case .failed(let reason):
            notice(.warning, "\(name) was abandoned: \(reason)", ["label": key.label])
        case .pending: break
        }
    }
}
