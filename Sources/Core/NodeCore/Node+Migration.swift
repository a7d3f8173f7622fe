import ClusterModel
import KeyCatalog
import LogModel

// Switching engines while the node runs. A node switches when it applies the migration entry, or when a peer reports
// that it has. It applies nothing that the old engine delivers after that entry, which fences the old engine.

/// What nodes tell each other once etcd is configured or has been used.
package struct ControlPlaneReport: Hashable, Sendable, Codable {
    /// Nil on a node with an empty disk.
    package var controlPlane: ControlPlane?
    package var lineage: UInt64?
    package var appliedIndex: LogIndex
    /// Whether the node knows a leader.
    package var isFollowing: Bool
    /// Whether its disk is full or stalled.
    package var isFull: Bool
    package var target: MigrationTarget?
}

/// The result of a node's last check of the etcd that it could migrate to.
package enum MigrationTarget: Hashable, Sendable, Codable {
    /// Identifies the etcd cluster and the prefix.
    case ready(String)
    case unusable(reason: String)
}

struct MigrationState: Sendable {
    var target: MigrationTarget?
    var reports: [NodeID: (report: ControlPlaneReport, at: Instant)] = [:]
    var sent: (report: ControlPlaneReport, at: Instant)?
    /// The engine that a peer has already switched to.
    var announced: ControlPlane?
    /// Added to the tokens of writes, so that an engine does not see the completions of its predecessor.
    var tokenBase: UInt64 = 0
}

extension Node {
    private static let reportPeriod = Duration.milliseconds(250)
    private static let reportLife = Duration.seconds(2)

    package var migrationTarget: MigrationTarget? { migration.target }

    /// Whether the catalog contains the last entry of the current engine.
    var isFenced: Bool { catalog.counters.controlPlane?.epoch ?? 0 > controlPlane.epoch }

    /// A leader proposes nothing after a migration, unless the catalog rejects it. A witness never proposes.
    var mayPropose: Bool { !isFenced && leading?.isMigrating != true && !isWitness }

    /// The reply to a migration that is not to be proposed.
    func obstacle(to wanted: Migration) -> ClientReply? {
        guard wanted.engine != controlPlane.engine else { return .done }
        guard wanted.epoch == controlPlane.epoch + 1 else {
            return .refused(.migrationBlocked("another migration has taken place"))
        }
        for member in log.configuration.members {
            if let reason = obstacle(to: wanted, on: member) {
                return .refused(.migrationBlocked("node \(member) \(reason)"))
            }
        }
        return nil
    }

    private func obstacle(to wanted: Migration, on member: NodeID) -> String? {
        let unconfigured = "was started without controlPlane.etcd in node.yaml"
        let received = member == settings.id ? (report: ownReport, at: moment.now) : migration.reports[member]
        guard let (report, time) = received, moment.now - time < Self.reportLife,
            member == settings.id || linkedPeers.contains(member)
        else {
            return wanted.engine == .etcd && isHeard(member)
                ? unconfigured : "is not reachable; start it or remove it"
        }
        guard report.controlPlane == controlPlane, report.appliedIndex > controlPlane.index,
            report.isFollowing, !report.isFull
        else {
            return "has not caught up with the leader"
        }
        guard wanted.engine == .etcd else { return nil }
        switch report.target {
        case nil: return unconfigured
        case .unusable(let reason): return "cannot use etcd: \(reason)"
        case .ready(let target):
            return wanted.target == target ? nil : "is configured for \(target), not for \(wanted.summary)"
        }
    }

    // MARK: Reports

    private var ownReport: ControlPlaneReport {
        ControlPlaneReport(
            controlPlane: log.lastIndex == .zero ? nil : controlPlane, lineage: lineage,
            appliedIndex: appliedIndex,
            isFollowing: log.leader != nil, isFull: log.isImpeded, target: migration.target)
    }

    mutating func reportControlPlane() {
        guard controlPlane != .standard || migration.target != nil else { return }
        let report = ownReport
        // Raft tracks the progress of followers itself.
        if let sent = migration.sent, moment.now - sent.at < Self.reportPeriod,
            sent.report == report || controlPlane.engine == .builtin
        {
            return
        }
        migration.sent = (report, moment.now)
        for peer in linkedPeers.sorted() {
            effects.send.append(PeerEnvelope(to: peer, message: .controlPlane(report)))
        }
    }

    mutating func take(_ report: ControlPlaneReport, from peer: NodeID) {
        guard !isFormer(peer) else { return }
        migration.reports[peer] = (report, moment.now)
        let isEmpty = log.lastIndex == .zero
        guard let theirs = report.controlPlane else {
            if !isEmpty, migration.sent == nil {
                effects.send.append(PeerEnvelope(to: peer, message: .controlPlane(ownReport)))
            }
            return
        }
        guard isEmpty || report.lineage == lineage else { return }
        if theirs == controlPlane {
            ask(.received(.controlPlane(report), from: peer))
            if log.leader == peer { leaderSeenAt = moment.now }
        } else if theirs.epoch > controlPlane.epoch || isEmpty && controlPlane.epoch == 0 {
            migration.announced = theirs
        }
    }

    // MARK: Switching

    mutating func switchEngineIfDue() {
        guard let next = isFenced ? catalog.counters.controlPlane : migration.announced,
            var state = log.storedState(appliedIndex: appliedIndex)
        else { return }
        if next.engine == .builtin, state.end.index == .zero {
            // The disk may have held votes before it was lost.
            state.hardState.rejoin = .demotion
            state.initialConfiguration = VoterConfiguration(voters: [])
        } else if next.engine == .builtin, appliedIndex < next.index, state.hardState.rejoin == nil {
            // A node that lacks the migration entry must not lead, or vote for another that lacks it.
            let end = LogPosition(index: next.index, term: next.term)
            state.hardState.lostEnd = max(end, state.hardState.lostEnd ?? end)
        }
        let start = LogStart(
            settings: settings, controlPlane: next, state: state, appliedIndex: appliedIndex,
            incarnation: life, seed: life &* 31 &+ settings.id.rawValue << 32 &+ ids.next())
        guard let engine = start.engine() else {
            return effects.fatal = "the \(next.engine) control plane is not available in this program"
        }
        let isImpeded = log.isImpeded
        ask(.stop)
        stepDown()
        (log, controlPlane) = (engine, next)
        (migration.announced, migration.sent) = (nil, nil)
        migration.tokenBase += 1 << 48
        notice(.info, "the control plane is now \(next.engine)", ["epoch": "\(next.epoch)"])
        effects.roleChanged = true
        for peer in linkedPeers.sorted() { ask(.linkChanged(peer, isUp: true)) }
        ask(.storageImpeded(isImpeded))
        reportControlPlane()
        rerouteRequests()
    }

    /// Marks the writes from `first` on as those of the current engine.
    mutating func markWrites(from first: Int) {
        guard controlPlane != .standard || migration.tokenBase > 0 else { return }
        for position in first..<effects.persist.count {
            effects.persist[position].token.rawValue += migration.tokenBase
            effects.persist[position].hardState?.controlPlane = controlPlane
        }
    }

    mutating func persisted(_ token: PersistToken) {
        guard token.rawValue >= migration.tokenBase else { return }
        ask(.persisted(PersistToken(rawValue: token.rawValue - migration.tokenBase)))
    }
}
