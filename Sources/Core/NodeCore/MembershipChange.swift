import ClusterModel
import KeyCatalog
import LogModel

// What a client asks of the members may take several entries of the log: where the node is, that it takes part, that it
// votes. Each step is worked out from what stands already, so that the next leader can go on with a request that is
// asked of it again.

/// A change that a client asks for.
enum MembershipTask: Hashable, Sendable {
    case add(NodeRecord)
    case promote(NodeID)
    case remove(NodeID)

    var node: NodeID {
        switch self {
        case .add(let record): record.id
        case .promote(let node), .remove(let node): node
        }
    }
}

/// A change that this leader works on.
struct MembershipChange: Sendable {
    /// What has to be done next.
    enum Step: Sendable {
        /// Something else has to happen first.
        case wait
        /// Put into the log what was true before the change.
        case note(CatalogCommand)
        /// Put a step of the change into the log.
        case propose(CatalogCommand)
        case change(VoterConfiguration)
        /// There is nothing left to do, or it cannot be done.
        case end(ClientReply)
    }

    var task: MembershipTask
    var ticket: Ticket
    var since: Instant
    /// What was committed when it began.
    var committed: LogIndex
    /// True while a step of it is on its way through the log.
    var isProposing = false
    /// True when this leader has taken a step of it.
    var hasBegun = false

    func next(for node: Node) -> Step {
        guard !isProposing else { return .wait }
        guard node.moment.now - since <= node.settings.membershipDeadline else {
            return .end(.refused(.timedOut))
        }
        // The members of old come from configuration files; later ones must be able to look them up.
        for record in node.settings.nodes
        where node.log.configuration.isMember(record.id) && node.catalog.nodes[record.id] == nil {
            return .note(.registerNode(record))
        }
        return switch task {
        case .add(let record): next(adding: record, node)
        case .promote(let learner): next(promoting: learner, node)
        case .remove(let member): next(removing: member, node)
        }
    }

    private func next(adding record: NodeRecord, _ node: Node) -> Step {
        let members = node.log.configuration
        if node.catalog.nodes[record.id] != record { return .propose(.registerNode(record)) }
        if !members.isMember(record.id) { return .change(members.addingLearner(record.id)) }
        return node.isCommitted ? .end(.done) : .wait
    }

    private func next(promoting learner: NodeID, _ node: Node) -> Step {
        let members = node.log.configuration
        guard members.isMember(learner) else { return .end(.refused(.nodeUnknown(learner))) }
        guard !members.isVoter(learner) else { return node.isCommitted ? .end(.done) : .wait }
        let progress = node.log.peers.first { $0.id == learner }
        let last = node.log.lastIndex.rawValue
        let behind = last - min(last, progress?.matchIndex.rawValue ?? 0)
        // One that has answered nothing yet may lack few entries only because there are few.
        guard node.isHeard(learner), let progress, progress.flow == .replicate,
            behind <= node.settings.promotionLag
        else { return .end(.refused(.nodeLagging(learner, behind: behind))) }
        // One that has lost its votes gives none before it holds what it was told of then. If its vote were needed
        // earlier than that, because this leader loses its majority, nobody could send it the rest.
        guard progress.matchIndex >= committed, node.log.hasAnsweredPoll(learner) else { return .wait }
        return change(to: members.addingVoter(learner), node)
    }

    private func next(removing member: NodeID, _ node: Node) -> Step {
        if node.log.configuration.isMember(member) {
            let others = node.voters.filter { $0 != member }
            if !others.isEmpty, others.allSatisfy(node.isWitness) {
                return .end(.refused(.catalog(.outOfBounds("only witnesses would remain as voters"))))
            }
            return change(to: node.log.configuration.removing(member), node)
        }
        guard node.isCommitted else { return .wait }
        if node.catalog.nodes[member] != nil { return .propose(.forgetNode(member)) }
        let was = node.catalog.membership?.former?.contains(member) == true
        return .end(was || hasBegun ? .done : .refused(.nodeUnknown(member)))
    }

    private func change(to proposed: VoterConfiguration, _ node: Node) -> Step {
        if let refusal = node.quorumRefusal(of: proposed) { return .end(.refused(refusal)) }
        guard proposed.voters != node.voters else { return .change(proposed) }
        // A node may have lost its state just before the request, while its link still seems to be up. It does not
        // answer the poll, and the change is refused once it has been silent for an election timeout.
        let confirmed = proposed.voters.count {
            $0 == node.settings.id || node.isHeard($0) && node.log.hasAnsweredPoll($0)
        }
        return confirmed >= node.log.quorum(of: proposed.voters.count) ? .change(proposed) : .wait
    }
}
