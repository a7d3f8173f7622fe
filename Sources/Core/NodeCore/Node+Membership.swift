import ClusterModel
import Gossip
import KeyCatalog
import LogModel

// Who belongs to the cluster (Ongaro's dissertation §4). The leader changes the voters one at a time, each change an
// entry of consensus; `MemberCustody` is the leader's part of it. A node that is removed gets no entries any more, not
// even the one that removes it, so the others tell it: at once, and whenever it campaigns.

extension Node {
    // MARK: Who is who

    /// The voters of the configuration in force, ascending; empty on a node that has not joined yet.
    package var voters: [NodeID] { log.configuration.voters }

    /// The line of the cluster's history that this node's state belongs to; nil while it has none and goes with any.
    package var lineage: UInt64? {
        let configuration = log.configuration
        let hasState =
            log.condition.bootstrapAwaits == nil
            && !(configuration.voters.isEmpty && configuration.learners.isEmpty)
        return hasState ? configuration.lineage ?? 0 : nil
    }

    /// Where the other nodes are reached. What was agreed on goes before what the configuration file says.
    package var peerRecords: [NodeRecord] {
        var records: [NodeID: NodeRecord] = [:]
        for record in settings.nodes + introduced { records[record.id] = record }
        for record in catalog.nodes.values where !settings.hasNewAddresses || records[record.id] == nil {
            records[record.id] = record
        }
        // Former members are linked, too, so that they can be told; not where somebody else is now.
        for former in catalog.membership?.formerRecords ?? []
        where records[former.id] == nil
            && !records.values.contains(where: { $0.peerAddress == former.peerAddress })
        {
            records[former.id] = former
        }
        return records.values.filter { $0.id != settings.id }.sorted { $0.id < $1.id }
    }

    /// True when this node was a member and is none any more. It does not campaign.
    package var isRemoved: Bool {
        if let removalNotice, !isAddedAgain(after: removalNotice) { return true }
        guard let membership = catalog.membership, !membership.contains(settings.id) else { return false }
        // One that is new applies what was before it. It is needed meanwhile: whoever leads may have promoted it and
        // died.
        guard membership.former?.contains(settings.id) == true else { return false }
        return !isAddedAgain(after: RemovalNotice(index: membership.index))
    }

    /// Whether the log has this node in a configuration after the one that removed it, committed or not. The others
    /// may need it to elect whoever commits it.
    private func isAddedAgain(after removal: RemovalNotice) -> Bool {
        log.configurationIndex > removal.index && log.configuration.isMember(settings.id)
            && goesOn(from: removal)
    }

    /// False when this node's log has another entry there: what comes after that, nobody has agreed to.
    private func goesOn(from removal: RemovalNotice) -> Bool {
        guard let term = removal.term, let own = log.term(at: removal.index) else { return true }
        return own == term
    }

    /// True for a node that was removed.
    func isFormer(_ peer: NodeID) -> Bool {
        catalog.membership?.former?.contains(peer) == true && !log.configuration.isMember(peer)
    }

    func isKnown(_ peer: NodeID) -> Bool {
        settings.voters.contains(peer) || catalog.nodes[peer] != nil || log.configuration.isMember(peer)
            || settings.nodes.contains { $0.id == peer } || introduced.contains { $0.id == peer }
            || isFormer(peer)
    }

    /// What a leader says, or one who knows of a removal, counts whoever it is: this node's list of members may be
    /// older than the sender (Ongaro's dissertation §4.1). The link has proved that it belongs to the cluster.
    func isHonoured(_ message: PeerMessage, from peer: NodeID) -> Bool {
        switch message {
        case .raft, .snapshotChunk, .removed, .rejoin(.demoted): true
        default: isKnown(peer)
        }
    }

    // MARK: Following changes

    /// A configuration entry has been applied.
    mutating func membershipApplied(_ configuration: VoterConfiguration, _ index: LogIndex) -> [RowChange] {
        var changes: [RowChange] = []
        let before = catalog.membership.map { $0.voters + $0.learners } ?? settings.voters
        let membership = Membership(
            voters: configuration.voters, learners: configuration.learners, index: index,
            lineage: configuration.lineage)
        known.catalog.apply(membership, changes: &changes)
        // A new member has never served, so it has no earlier withdrawal to confirm.
        for node in configuration.members where !before.isEmpty && !before.contains(node) {
            withdrawals.confirm(index.rawValue, by: node)
        }
        notice(
            .info, "the members are now \(membership.summary)", ["index": "\(index)"])
        membersChanged()
        if isLeader {
            for node in before where !membership.contains(node) && node != settings.id { tellRemoved(node) }
        }
        return changes
    }

    /// The catalog's idea of the members, or of where they are, is another one than before.
    mutating func membersChanged() {
        routeReports.isStale = true
        routeReports.due = nil
        effects.peersChanged = true
        if let notice = removalNotice, let membership = catalog.membership, membership.index > notice.index,
            membership.contains(settings.id)
        {
            removalNotice = nil
            // It may have been elected while it believed to be out.
            if isLeader { beginLeading() }
        }
        let members = catalog.membership.map { $0.voters + $0.learners } ?? settings.voters
        stepGossip(.membersChanged(members.isEmpty ? settings.nodes.map(\.id) : members))
        if isRemoved {
            effects.roleChanged = true
            notice(.warning, "this node was removed from the cluster and is no longer a member")
        }
    }

    mutating func tellRemoved(_ node: NodeID) {
        guard let membership = catalog.membership else { return }
        // As of the last applied entry: the node may have configurations of its own up to there that were never
        // committed.
        let index = max(membership.index, appliedIndex)
        let removal = RemovalNotice(index: index, term: log.term(at: index))
        effects.send.append(PeerEnvelope(to: node, message: .removed(removal)))
    }

    /// A node that campaigns although it was removed does not know it.
    mutating func correctRemovedCampaigner(_ peer: NodeID) {
        guard let membership = catalog.membership, !membership.contains(peer),
            !log.configuration.isMember(peer)
        else { return }
        tellRemoved(peer)
    }

    /// Learners and nodes that lack what they promised do not campaign; that they are out they hear when they say
    /// anything else.
    mutating func correctFormerMember(_ peer: NodeID) {
        if isFormer(peer), isCommitted { tellRemoved(peer) }
    }

    /// Believes it unless this node knows of a later configuration that contains it.
    mutating func takeRemoval(_ removal: RemovalNotice) {
        guard removal.index > catalog.membership?.index ?? .zero, !isRemoved else { return }
        let last = goesOn(from: removal) ? log.lastIndex : .zero
        var index = max(min(removal.index, log.lastIndex), appliedIndex).next
        while index <= last {
            if case .configuration(let later)? = log.entry(at: index)?.payload, later.isMember(settings.id) {
                return
            }
            index = index.next
        }
        removalNotice = removal
        membersChanged()
        rerouteRequests()
    }

    // MARK: On the leader

    /// Carries out what the custody of the members wants. Does nothing on a node that does not lead.
    mutating func careForMembers(
        _ body: (inout MemberCustody, Node, inout [MemberCustody.Effect]) -> Void
    ) {
        guard var members = leading?.members else { return }
        var wanted: [MemberCustody.Effect] = []
        body(&members, self, &wanted)
        leading?.members = members
        for effect in wanted {
            switch effect {
            case .propose(let command): propose(command, for: .membership)
            case .change(let configuration): propose(configuration, for: .membership)
            case .upkeep(let name, let command): proposeUpkeep(name, command)
            case .upkeepChange(let name, let configuration):
                guard leading?.upkeep.insert(name).inserted == true else { continue }
                propose(configuration, for: .upkeep(name))
            case .confirm(let question):
                let token = ids.next()
                leading?.members.questions[token] = question
                ask(.confirmRead(token: token))
            case .poll: ask(.poll)
            case .readmit(let question): ask(.readmit(question.peer, incarnation: question.life))
            case .answer(let ticket, let reply): answer(ticket, reply)
            }
        }
    }

    /// A change must not leave the cluster without a majority that can be reached.
    func quorumRefusal(of proposed: VoterConfiguration) -> ClientRefusal? {
        let reachable = proposed.voters.filter { $0 == settings.id || isHeard($0) }.count
        guard reachable < log.quorum(of: proposed.voters.count) else { return nil }
        return .quorumAtRisk(reachable: reachable, voters: proposed.voters.count)
    }

    /// Whether a member has answered this leader lately. A link is not enough: a node that has lost its votes keeps its
    /// links and says nothing. Nor is that the leader has not led for long enough to miss it, nor what it said before
    /// the link broke: it may have come back without its votes.
    func isHeard(_ peer: NodeID) -> Bool {
        guard linkedPeers.contains(peer), let progress = log.peers.first(where: { $0.id == peer }) else {
            return false
        }
        return log.isResponsive(progress)
    }

    /// Whether the configuration in force is the one that the catalog has seen committed.
    var isCommitted: Bool {
        guard let membership = catalog.membership else { return true }
        return membership.voters == log.configuration.voters
            && membership.learners == log.configuration.learners
    }
}

extension Membership {
    /// `1, 2, 3 and learner 4`, for people.
    var summary: String {
        let names = voters.map(\.description).joined(separator: ", ")
        guard !learners.isEmpty else { return names }
        return names + " and learners " + learners.map(\.description).joined(separator: ", ")
    }
}

/// "You are no member any more", from one who knows.
package struct RemovalNotice: Hashable, Sendable, Codable {
    /// A committed entry as of which the receiver is no member.
    package var index: LogIndex
    /// The entry's term; nodes of before do not say.
    package var term: Term?
    /// Names the entry.
    package init(index: LogIndex, term: Term? = nil) {
        self.index = index
        self.term = term
    }
}
