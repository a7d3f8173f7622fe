import ClusterModel
import KeyCatalog
import LogModel

// Passes requests to the `ReplicatedLog` and its events back to the node.

extension Node {
    /// True when this node leads. One that was told that it is out does not, whatever it was before.
    package var isLeader: Bool { log.role == .leader && removalNotice == nil }

    /// How many voters, this node included, can be reached now.
    package var reachableVoters: Int { voters.count - unreachableVoters.count }

    package var unreachableVoters: [NodeID] { voters.filter { $0 != settings.id && !isReachable(peer: $0) } }

    /// True when enough voters for changes can be reached.
    package var reachesMajority: Bool { reachableVoters >= log.quorum(of: voters.count) }

    /// Whether this node was a voter and has lost what it promised as one; false for one that is new.
    package var isForgetful: Bool {
        switch log.condition.rejoin {
        case nil: false
        case .demotion: !settings.voters.isEmpty
        case .promotion: catalog.membership?.demoted?.contains(settings.id) == true
        }
    }

    mutating func linkChanged(_ peer: NodeID, _ isUp: Bool) {
        if isUp { linkedPeers.insert(peer) } else { linkedPeers.remove(peer) }
        if isUp { monitor.heard(peer) }
        ask(.linkChanged(peer, isUp: isUp))
        relayLinkChanged(peer, isUp: isUp)
        if !isUp { rerouteRequests(sentTo: peer) }
        // It may have been away when it was removed.
        if isUp, isFormer(peer), isCommitted { tellRemoved(peer) }
        if isUp { introduceMembers(to: peer) }
    }

    mutating func roleChanged(_ change: RoleChange) {
        effects.roleChanged = true
        notice(
            .info, "role is now \(change.role.rawValue)",
            ["term": "\(change.term)", "leader": change.leader.map { "\($0)" } ?? "none"])
        if isLeader { beginLeading() } else { stepDown() }
        rerouteRequests()
    }

    mutating func ask(_ request: LogRequest) {
        let firstWrite = effects.persist.count
        log.take(request, at: moment, into: &effects)
        // Handling an event may cause further requests. The outermost call handles their events, so that entries are
        // applied in order.
        guard !isTakingLogEvents else { return }
        isTakingLogEvents = true
        defer {
            isTakingLogEvents = false
            markWrites(from: firstWrite)
        }
        while effects.fatal == nil {
            let events = log.nextEvents(
                catalog: known.catalog, appliedIndex: appliedIndex, at: moment, into: &effects)
            guard !events.isEmpty else { return }
            for event in events { take(event) }
        }
    }
}
