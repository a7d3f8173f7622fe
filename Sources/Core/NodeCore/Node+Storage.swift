import ClusterModel
import LogModel

// A node whose disk is full or stalled. What it has acknowledged is durable, so nothing is lost. It accepts no entries,
// lets another node lead and keeps serving reads, until the disk works again. The runtime reports a full disk; a
// stalled one is detected by `HealthMonitor`.

/// The attempts of a leader with such a disk to find a successor.
struct Handover: Sendable {
    /// Who was asked to lead in this round.
    var tried: Set<NodeID> = []
    /// When the round began.
    var since: Instant
}

extension Node {
    /// True while this node's disk has no room.
    package var isStorageFull: Bool { monitor.isDiskFull }

    /// Voters without room, as far as this leader knows, itself included.
    package var fullVoters: [NodeID] {
        let others = log.peers.filter { $0.isVoter && $0.isFull && health(of: $0.id) != .diskStalled }.map(
            \.id)
        return (others + (isStorageFull && log.configuration.isVoter(settings.id) ? [settings.id] : []))
            .sorted()
    }

    mutating func diskSpaceChanged(isFull: Bool) {
        monitor.setDiskFull(isFull)
        followStorage()
    }

    /// Tells the log engine and the operator about a change in the state of the disk.
    mutating func followStorage() {
        let (problem, former) = (storageProblem, reportedStorageProblem)
        guard problem != former else { return }
        reportedStorageProblem = problem
        ask(.storageImpeded(problem != nil))
        handover = nil
        effects.roleChanged = true
        switch (problem, former) {
        case (.diskFull, _):
            notice(
                .alarm,
                "the disk is full: this node is read-only and cannot lead; free space on the file "
                    + "system of its state directory")
        case (.some, _):
            notice(
                .warning,
                "the disk is not completing writes: this node is read-only and cannot lead; check the "
                    + "device of its state directory")
        case (nil, .diskFull): notice(.info, "disk space is available again: this node accepts writes")
        case (nil, _): notice(.info, "the disk responds again: this node accepts writes")
        }
        handOverIfImpeded()
    }

    /// Lets one after the other of the voters try, and begins again after a while. A witness does the same.
    mutating func handOverIfImpeded() {
        guard isLeader, log.isImpeded || isWitness, leading != nil, leading?.transfer == nil else { return }
        if let since = handover?.since, moment.now - since > settings.handoverPeriod { handover = nil }
        let tried = handover?.tried ?? []
        guard let target = successors.first(where: { !tried.contains($0) }) else { return }
        if handover == nil { handover = Handover(since: moment.now) }
        handover?.tried.insert(target)
        leading?.transfer = LeadershipTransfer(target: target)
        ask(.transferLeadership(to: target))
    }

    /// Why this leader cannot take writes now; nil when it can, or when another one may lead in a moment.
    /// A stalled disk is no reason: it may only be slow, so requests wait for it until their deadline.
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
