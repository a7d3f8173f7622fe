import ClusterModel
import LogModel

// A node whose disk is full. What it has promised stands on the disk already, so nothing is lost; it merely cannot
// promise more. It takes no entries, lets another node lead, goes on reading, and is well again as soon as there is
// room. (TigerBeetle and etcd stop in such a case; etcd's NOSPACE alarm, which keeps reads alive, is the model here.)
// The shell tells by itself when a write found no room, and when there is room again.

/// What a leader with a full disk has tried.
struct Handover: Sendable {
    /// Who was asked to lead in this round.
    var tried: Set<NodeID> = []
    /// When the round began.
    var since: Instant
}

extension Node {
    /// True while this node's disk has no room.
    package var isStorageFull: Bool { log.isImpeded }

    /// Voters without room, as far as this leader knows, itself included.
    package var fullVoters: [NodeID] {
        let others = log.peers.filter { $0.isVoter && $0.isFull }.map(\.id)
        return (others + (isStorageFull && log.configuration.isVoter(settings.id) ? [settings.id] : []))
            .sorted()
    }

    mutating func storageImpeded(_ isFull: Bool) {
        guard isFull != isStorageFull else { return }
        ask(.storageImpeded(isFull))
        handover = nil
        effects.roleChanged = true
        if isFull {
            notice(
                .alarm,
                "the disk is full: this node is read-only and cannot lead; free space on the file "
                    + "system of its state directory")
        } else {
            notice(.info, "disk space is available again: this node accepts writes")
        }
        handOverIfFull()
    }

    /// Lets one after the other of the voters try, and begins again after a while.
    mutating func handOverIfFull() {
        guard isStorageFull, isLeader, leading != nil, leading?.transfer == nil else { return }
        if let since = handover?.since, moment.now - since > settings.handoverPeriod { handover = nil }
        let tried = handover?.tried ?? []
        guard let target = successors.first(where: { !tried.contains($0) }) else { return }
        if handover == nil { handover = Handover(since: moment.now) }
        handover?.tried.insert(target)
        leading?.transfer = LeadershipTransfer(target: target)
        ask(.transferLeadership(to: target))
    }

    /// Why this leader cannot take writes now; nil when it can, or when another one may lead in a moment.
    var storageRefusal: ClientRefusal? {
        let full = fullVoters
        if isStorageFull { return isHandingOver ? nil : .diskFull(full) }
        return voters.count - full.count < log.quorum(of: voters.count) && !full.isEmpty
            ? .diskFull(full) : nil
    }

    /// True while a leader with a full disk may still find a successor.
    var isHandingOver: Bool {
        guard isStorageFull else { return false }
        return leading?.transfer != nil || successors.contains { handover?.tried.contains($0) != true }
    }
}
