import ClusterModel
import LogModel
import NodeCore
import WireFormat

// A follower receives entries through a watch, and polls to check the history and the leader. After any interruption it
// reads the missing entries by index and watches from the current revision, so it never needs a compacted revision.

extension EtcdLog {
    var isDiskBehind: Bool { isImpeded || local.unapplied.count >= settings.pendingRequests }

    /// Decides the next step from the result of a poll.
    mutating func follow(_ state: PrefixState) {
        let previousEnd = prefix?.head?.end
        prefix = state
        completeFollowerReads(state)
        guard upload == nil, download == nil, !isPending(.fetch), !isPending(.announcement) else { return }
        guard let head = state.head else { return initialize(state, because: .empty) }
        guard head.cluster == cluster else { return suspend(Problem.otherCluster) }
        if !local.isEmpty {
            guard head.generation.lineage <= generation.lineage else { return suspend(Problem.superseded) }
            guard head.generation >= generation else { return initialize(state, because: .earlierGeneration) }
            guard state.contains(endAtPoll) else {
                return initialize(state, because: endAtPoll > head.end ? .rolledBack : .diverged)
            }
        }
        if state.leader != nil { writeProblem = nil }
        if local.end < head.end {
            // A watch that has not delivered what the previous poll saw is stalled.
            if isPending(.watch), state.leader?.kind == .leader, previousEnd.map({ $0 <= local.end }) == true
            {
                return
            }
            return fetch()
        }
        guard !state.isHeld else { return initialize(state, because: .rolledBack) }
        contentProblem = nil
        if local.isSettled, let write = local.markRepaired() { effects.persist.append(write) }
        let isVacant = state.leader.map { $0.kind == .successor && $0.node == settings.id } ?? true
        // etcd has the whole log, so a witness never needs to lead.
        if isVacant, configuration.isVoter(settings.id), !settings.isWitness, !isImpeded,
            local.unapplied.isEmpty,
            local.end == head.end
        {
            return campaign(state)
        }
        releaseLease()
        watch(after: state.revision)
    }

    private mutating func watch(after revision: Int64) {
        if !isPending(.watch), !isDiskBehind {
            call(.watch(Key.watched, revision: revision + 1), for: .watch)
        }
    }

    mutating func stopWatch() {
        guard isPending(.watch) else { return }
        forget(.watch)
        call(.stopWatch, for: nil)
    }

    mutating func watched(_ changes: [(key: String, value: [UInt8]?)]) {
        let log = Range.folder("log")
        if isDiskBehind || !accept(changes.filter { log.contains($0.key) }.compactMap(\.value)) {
            stopWatch()
        }
        if changes.contains(where: { !log.contains($0.key) }) { pollAgain() }
    }

    private mutating func fetch() {
        stopWatch()
        guard !isDiskBehind else { return }
        let missing = Key.batch(local.end.index.next)..<Range.folder("log").upperBound
        run(
            EtcdTransaction(
                success: [.read(Key.polled), .read(missing, limit: EtcdLimits.batchesPerRead)],
                timeout: EtcdLimits.bulkTimeout), for: .fetch)
    }

    mutating func fetched(_ values: [String: [UInt8]], revision: Int64) {
        // A poll has checked the history of one initialization only.
        guard let state = PrefixState(values, revision: revision), let head = state.head,
            head.end > local.end,
            head.generation == prefix?.head?.generation, head.origin == prefix?.head?.origin
        else { return pollAgain() }
        let before = local.end
        _ = accept(values.keys.filter(Range.folder("log").contains).sorted().compactMap { values[$0] })
        if local.end > before {
            contentProblem = nil
            if local.end == head.end { watch(after: revision) }
            pollAgain()
        } else if let manifest = state.manifest, manifest.end.index > before.index,
            manifest.end.term >= before.term
        {
            beginDownload(manifest)
        } else {
            contentProblem = Problem.invalid
        }
    }

    /// Stores batches for as long as they continue the local log. Returns whether all did.
    private mutating func accept(_ values: [[UInt8]]) -> Bool {
        var (end, entries) = (local.end, [LogEntry]())
        defer { if !entries.isEmpty { store(entries) } }
        for value in values {
            guard let batch = try? CBORDecoder.decode(Batch.self, from: value),
                let new = batch.entries(after: end)
            else { return false }
            entries += new
            if !new.isEmpty { end = batch.end }
        }
        return true
    }
}

extension PrefixState {
    /// Whether a log that ends at `position` is a prefix of etcd's. The poll must have read the end of its term.
    func contains(_ position: LogPosition) -> Bool {
        guard let head else { return false }
        if position.term <= head.origin.term { return position.index <= head.origin.index }
        let end: LogIndex? =
            position.term == head.end.term ? head.end.index : decoded(values[Key.end(of: position.term)])
        return end.map { position.index <= $0 } ?? false
    }
}
