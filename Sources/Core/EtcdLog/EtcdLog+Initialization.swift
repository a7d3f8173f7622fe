import ClusterModel
import LogModel
import NodeCore

// One procedure fills the prefix for a new cluster, after a migration or a restore, and when etcd has lost entries.
// Every voter publishes how far its local log reaches, and the most advanced node writes its catalog as the first
// snapshot. All voters are required, because an acknowledged entry may be on the former leader's disk only.

extension EtcdLog {
    enum Cause {
        case empty, earlierGeneration, rolledBack, diverged
    }

    /// A leader key that lasts this long is being renewed. Each new leader of etcd restarts a lease, and adds its
    /// election timeout.
    private var occupationLimit: Duration { leaseTime * 3 + .seconds(4) }

    mutating func initialize(_ state: PrefixState, because cause: Cause) {
        stopWatch()
        if cause == .earlierGeneration, state.leader?.kind == .leader || isOccupied {
            // The decision is final: a failover in the other cluster must not let a restore drill replace its log.
            let since = occupiedSince ?? clock
            occupiedSince = since
            if clock - since > occupationLimit { isOccupied = true }
            return suspend(isOccupied ? Problem.occupied : Problem.possiblyOccupied)
        }
        occupiedSince = nil
        let voters = local.isEmpty ? settings.voters : configuration.voters
        let claims = state.claims.filter { $0.generation == generation || $0.committed == .start }
        let awaited = voters.filter { voter in voter != settings.id && !claims.contains { $0.node == voter } }
        let hasDiverged = cause == .diverged || claims.contains(where: \.hasDiverged)
        let hasLostEntries = local.end.index > controlPlane.index
        if hasLostEntries || clock > longestSilence {
            contentProblem =
                hasDiverged ? Problem.diverged : Problem.waiting(for: awaited, hasLostEntries: hasLostEntries)
        } else {
            pollDue = clock + EtcdLimits.pollPeriod / 5
        }
        guard local.isSettled, local.isEmpty || local.hasWritten else { return }
        if cause == .rolledBack || cause == .diverged, !state.isHeld {
            guard voters.contains(settings.id) else { return suspend(Problem.superseded) }
            // Comparing the head guards against a stale read. A log that has diverged may still be growing.
            let conditions = state.unchanged(Key.hold, cause == .diverged ? Key.manifest : Key.head)
            return run(
                EtcdTransaction(
                    conditions: conditions,
                    success: [.put(Key.hold, encoded(settings.id)), .delete(.key(Key.leader))]),
                for: .announcement)
        }
        guard voters.contains(settings.id) || configuration.isMember(settings.id), let lease = requireLease()
        else { return }
        let own = Claim(
            node: settings.id, generation: generation, committed: local.end, highest: local.highest,
            hasDiverged: cause == .diverged, lease: lease)
        guard claims.contains(own) else {
            return run(
                EtcdTransaction(
                    conditions: state.unchanged(Key.head),
                    success: [.put(Key.claim(own.node), encoded(own), lease: lease)]), for: .announcement)
        }
        let best = claims.max { ($0.committed, $1.node) < ($1.committed, $0.node) }
        guard awaited.isEmpty, !hasDiverged, best == own, state.leader == nil,
            local.end.index >= controlPlane.index
        else { return }
        let ends = claims.map(\.highest) + [state.head?.end ?? .start]
        let end = LogPosition(
            index: ends.reduce(LogIndex.zero) { max($0, $1.index) }.next,
            term: nextTerm(after: ends.reduce(.zero) { max($0, $1.term) }))
        writeFirstSnapshot(
            at: end, members: local.isEmpty ? VoterConfiguration(voters: voters) : configuration, state, lease
        )
        if hasLostEntries {
            effects.notice(.alarm, "etcd has lost log entries; rewriting the prefix from this node's catalog")
        }
    }

    private mutating func writeFirstSnapshot(
        at end: LogPosition, members: VoterConfiguration, _ state: PrefixState, _ lease: Int64
    ) {
        let record = encoded(
            LeaderRecord(kind: .initializer, node: settings.id, term: end.term, lease: lease))
        let head = Head(cluster: cluster, generation: generation, origin: local.end, end: end)
        upload = Upload(
            manifest: Manifest(
                metadata: SnapshotMetadata(lastIndex: end.index, lastTerm: end.term, configuration: members)),
            record: record, stage: .locking,
            completion: [
                .put(Key.head, encoded(head)), .delete(.folder("log")), .delete(.folder("terms")),
                .delete(.folder("claims")), .delete(.key(Key.hold)), .delete(.key(Key.leader)),
            ])
        run(
            EtcdTransaction(
                conditions: state.unchanged(Key.leader, Key.head, Key.hold),
                success: [.put(Key.leader, record, lease: lease)]), for: .upload)
    }
}
