import ClusterModel
import KeyCatalog
import Raft

// The log that ships: the node's own consensus, which speaks `LogRequest` and `LogEvent` to all that is above it.

extension Node {
    /// True when this node leads. One that was told that it is out does not, whatever it was before.
    package var isLeader: Bool { raft.role.kind == .leader && removalNotice == nil }

    /// How many voters, this node included, can be reached now.
    package var reachableVoters: Int {
        voters.filter { $0 == settings.id || linkedPeers.contains($0) }.count
    }

    /// True when a majority of the voters can be reached.
    package var reachesMajority: Bool { reachableVoters * 2 > voters.count }

    mutating func linkChanged(_ peer: NodeID, _ isUp: Bool) {
        if isUp { linkedPeers.insert(peer) } else { linkedPeers.remove(peer) }
        stepRaft(.linkChanged(peer, isUp: isUp))
        relayLinkChanged(peer, isUp: isUp)
        if isUp, raft.founding?.unheard.contains(peer) == true { askWhetherLogIsEmpty(peer) }
        if !isUp { rerouteRequests(sentTo: peer) }
        // It may have been away when it was removed.
        if isUp, isFormer(peer), isCommitted { tellRemoved(peer) }
        if isUp { introduceMembers(to: peer) }
    }

    mutating func stepRaft(_ event: Consensus.Event) {
        raft.step(event, into: &raftEffects)
        // What follows from a step may step again (a new leader proposes what waited). The outer call takes
        // those effects in turn, so that entries are applied in the order of the log.
        guard !isTakingRaftEffects else { return }
        isTakingRaftEffects = true
        while !raftEffects.isEmpty {
            let done = raftEffects
            raftEffects = Consensus.Effects()
            takeRaftEffects(done)
        }
        isTakingRaftEffects = false
    }

    private mutating func takeRaftEffects(_ done: Consensus.Effects) {
        effects.persist += done.persist
        for envelope in done.send {
            effects.send.append(PeerEnvelope(to: envelope.to, message: .raft(envelope.message)))
        }
        for (token, outcome) in done.proposals { take(.proposed(outcome, token: token)) }
        for entry in done.committed { take(.committed(entry)) }
        for (token, outcome) in done.reads { take(.confirmed(outcome, token: token)) }
        if let change = done.roleChange { roleChanged(change) }
        for transfer in done.snapshotNeeded { sendSnapshot(transfer) }
        if let metadata = done.installSnapshot { installSnapshot(metadata) }
    }

    private mutating func roleChanged(_ change: RoleChange) {
        effects.roleChanged = true
        notice(
            .info, "role is now \(change.role.rawValue)",
            ["term": "\(change.term)", "leader": change.leader.map { "\($0)" } ?? "none"])
        take(.leads(since: isLeader ? raft.term : nil))
        rerouteRequests()
    }

    mutating func ask(_ request: LogRequest) {
        switch request {
        case .propose(let command, let token): stepRaft(.proposed(command, token: token))
        case .proposeMembers(let configuration, let token):
            stepRaft(.configurationProposed(configuration, token: token))
        case .confirmRead(let token): stepRaft(.readRequested(token: token))
        }
    }
}
