import ClusterModel
import KeyCatalog
import LogModel

// What a leader owes the members: to carry out what an operator asks for, to write down where they are, and to lead
// nodes back that have lost their votes. Nothing is done that would leave no majority to be reached. What has to
// outlive the leader is in the catalog, so that the next one can go on.

/// The question of a node that has lost its votes, until a majority has confirmed whom it is put to.
struct VotesLostQuestion: Hashable, Sendable {
    var peer: NodeID
    var life: UInt64
}

/// The custody of the members during one term of one leader. It is shown the node, and appends what it wants done to
/// `effects`, in order.
struct MemberCustody: Sendable {
    enum Effect: Sendable {
        /// Put a step of the change into the log; then comes `stepEnded`.
        case propose(CatalogCommand)
        case change(VoterConfiguration)
        /// Upkeep, named so that it is not proposed twice.
        case upkeep(String, CatalogCommand)
        case upkeepChange(String, VoterConfiguration)
        /// Make sure with a majority that this node still leads; then comes `confirmed`.
        case confirm(VotesLostQuestion)
        case readmit(VotesLostQuestion)
        /// Ask every follower for a new response.
        case poll
        case answer(Ticket, ClientReply)
    }

    /// What an operator has asked for.
    private(set) var change: MembershipChange?
    /// True when something happened that may let the change go on.
    var isDirty = true
    /// Who waits for a majority, by the number of the read.
    var questions: [UInt64: VotesLostQuestion] = [:]

    // MARK: What operators want

    mutating func begin(_ task: MembershipTask, for ticket: Ticket, _ node: Node, _ effects: inout [Effect]) {
        if let change {
            // Passed on once more, because a link broke: it is being done, and will be answered.
            if change.ticket == ticket { return }
            return effects.append(.answer(ticket, .refused(.membershipBusy(change.task.node))))
        }
        change = MembershipChange(
            task: task, ticket: ticket, since: node.moment.now, committed: node.log.commitIndex)
        isDirty = true
        if case .add = task { return }
        effects.append(.poll)
    }

    mutating func advance(_ node: Node, _ effects: inout [Effect]) {
        isDirty = false
        guard let step = change?.next(for: node) else {
            registerMoved(node, &effects)
            return forgetStrangers(node, &effects)
        }
        switch step {
        case .wait: return
        case .end(let reply): return end(reply, &effects)
        case .note(let command): effects.append(.propose(command))
        case .propose(let command):
            change?.hasBegun = true
            effects.append(.propose(command))
        case .change(let configuration):
            change?.hasBegun = true
            effects.append(.change(configuration))
        }
        change?.isProposing = true
    }

    /// A step has been applied, or lost; what stands now decides what is next.
    mutating func stepEnded(_ outcome: CatalogOutcome, _ effects: inout [Effect]) {
        change?.isProposing = false
        isDirty = true
        if case .refused(let refusal) = outcome { end(.refused(.catalog(refusal)), &effects) }
    }

    private mutating func end(_ reply: ClientReply, _ effects: inout [Effect]) {
        guard let ended = change else { return }
        change = nil
        effects.append(.answer(ended.ticket, reply))
    }

    // MARK: Where the members are

    /// Tells the cluster where its nodes are now, so that their files need not say for ever that they are right.
    private func registerMoved(_ node: Node, _ effects: inout [Effect]) {
        guard node.settings.hasNewAddresses, node.leading?.isReady == true else { return }
        for record in node.settings.nodes where node.log.configuration.isMember(record.id) {
            guard let known = node.catalog.nodes[record.id], known != record else { continue }
            // The catalog refuses an address that another node still has.
            let isFree = node.catalog.nodes.values.allSatisfy {
                $0.id == record.id
                    || $0.peerAddress != record.peerAddress && $0.apiAddress != record.apiAddress
            }
            if isFree { effects.append(.upkeep("register node \(record.id)", .registerNode(record))) }
        }
    }

    /// A change that another leader began may have left a record of a node that is no member.
    private func forgetStrangers(_ node: Node, _ effects: inout [Effect]) {
        guard node.catalog.membership != nil, node.isCommitted else { return }
        for stranger in node.catalog.nodes.keys.sorted() where !node.log.configuration.isMember(stranger) {
            effects.append(.upkeep("forget node \(stranger)", .forgetNode(stranger)))
        }
    }

    // MARK: Nodes that have lost their votes

    /// `BuiltinLog+Rejoin` says how they come back.
    func answerVotesLost(_ life: UInt64, of peer: NodeID, _ node: Node, _ effects: inout [Effect]) {
        guard node.leading?.isReady == true, change == nil else { return }
        let members = node.log.configuration
        if members.isVoter(peer) {
            // A learner must be able to look the members up.
            for record in node.settings.nodes
            where members.isMember(record.id) && node.catalog.nodes[record.id] == nil {
                return effects.append(.upkeep("register node \(record.id)", .registerNode(record)))
            }
            // What a voter was demoted from has to be on record.
            let isNamed = node.catalog.membership != nil
            return propose(
                isNamed ? "demote node \(peer)" : "record the membership",
                isNamed ? members.addingLearner(peer) : members, node, &effects)
        }
        let question = VotesLostQuestion(peer: peer, life: life)
        guard node.isCommitted, !questions.values.contains(question) else { return }
        effects.append(.confirm(question))
    }

    /// A majority was behind this leader after the node had asked, or not.
    func confirmed(
        _ question: VotesLostQuestion, _ outcome: ReadOutcome, _ node: Node, _ effects: inout [Effect]
    ) {
        // A change that is under way counts on what the node had been told before.
        guard case .ready = outcome, node.isCommitted, change == nil,
            !node.log.configuration.isVoter(question.peer)
        else { return }
        effects.append(.readmit(question))
    }

    func promoteAgain(_ peer: NodeID, _ node: Node, _ effects: inout [Effect]) {
        let (members, last) = (node.log.configuration, node.log.lastIndex.rawValue)
        guard node.leading?.isReady == true, change == nil, node.isCommitted,
            members.isMember(peer), !members.isVoter(peer),
            // One that was a learner all along votes when an operator says so.
            node.catalog.membership?.demoted?.contains(peer) == true,
            let progress = node.log.peers.first(where: { $0.id == peer }),
            last - min(last, progress.matchIndex.rawValue) <= node.settings.promotionLag
        else { return }
        propose("promote node \(peer)", members.addingVoter(peer), node, &effects)
    }

    private func propose(
        _ name: String, _ members: VoterConfiguration, _ node: Node, _ effects: inout [Effect]
    ) {
        guard node.quorumRefusal(of: members) == nil else { return }
        effects.append(.upkeepChange(name, members))
    }
}
