import ClusterModel
import LogModel
import NodeCore
import WireFormat

// Election and appends. One append is in flight at a time, and the proposals that arrive meanwhile form the
// next. An append whose outcome is unknown is repeated unchanged; the head then shows whether it was committed.

/// The state of one term on its leader.
struct Leadership: Sendable {
    struct Append: Sendable {
        var batch: Batch
        var head: Head
        var headValue: [UInt8]
        var transaction: EtcdTransaction
    }

    let term: Term
    /// The value of the leader key.
    let record: [UInt8]
    var head: Head
    var headValue: [UInt8]
    var manifest: Manifest
    var manifestValue: [UInt8]?
    var lastIndex: LogIndex
    /// Batches up to this index have been deleted.
    var trimmedIndex: LogIndex
    var isElected = false
    var queue: [LogEntry] = []
    var queuedBytes = 0
    var append: Append?
    var retryAt = Duration.zero
    var snapshotNotBefore = Duration.zero
    var configurationIndex = LogIndex.zero
    var successor: NodeID?

    mutating func prepare(_ payloads: [Payload]) {
        let batch = Batch(previous: head.end, term: term, payloads: payloads)
        guard let value = try? CBOREncoder.encode(batch) else {
            // Payloads contain only numbers and bytes.
            preconditionFailure("a batch cannot be encoded")
        }
        var next = head
        next.end = batch.end
        next.logBytes += UInt64(value.count)
        let nextValue = encoded(next)
        let transaction = EtcdTransaction(
            conditions: [(Key.leader, record), (Key.head, headValue)],
            success: [.put(Key.batch(batch.end.index), value), .put(Key.head, nextValue)],
            failure: [.read(.key(Key.head)), .read(.key(Key.leader))])
        append = Append(batch: batch, head: next, headValue: nextValue, transaction: transaction)
    }

    mutating func prepareQueued() {
        var (count, bytes) = (0, 0)
        while count < queue.count, count == 0 || bytes + queue[count].byteCount <= EtcdLimits.valueBytes {
            bytes += queue[count].byteCount
            count += 1
        }
        prepare(queue.prefix(count).map(\.payload))
        queue.removeFirst(count)
        queuedBytes -= bytes
    }
}

extension EtcdLog {
    /// One transaction takes the leader key and commits the first entry of the term.
    mutating func campaign(_ state: PrefixState) {
        guard let head = state.head, let manifest = state.manifest, let headValue = state.values[Key.head],
            let lease = requireLease()
        else { return }
        let term = nextTerm(after: head.end.term)
        let record = encoded(LeaderRecord(kind: .leader, node: settings.id, term: term, lease: lease))
        var next = Leadership(
            term: term, record: record, head: head, headValue: headValue, manifest: manifest,
            manifestValue: state.values[Key.manifest],
            lastIndex: head.end.index.next, trimmedIndex: manifest.end.index)
        next.prepare([.noop])
        next.append?.transaction.conditions = state.unchanged(Key.leader, Key.head, Key.hold, Key.manifest)
        next.append?.transaction.success += [
            .put(Key.leader, record, lease: lease), .put(Key.end(of: head.end.term), encoded(head.end.index)),
        ]
        leadership = next
        stopWatch()
    }

    mutating func resign() {
        rejectReads()
        if leadership != nil { prefix?.leader = nil }
        (leadership, upload) = (nil, nil)
        forget(.append, .upload, .trim)
        releaseLease()
    }

    // MARK: Appends

    mutating func propose(_ payload: Payload, _ token: UInt64) {
        if let rejection = rejection(of: payload) {
            return events.append(.proposed(.rejected(rejection), token: token))
        }
        let entry = LogEntry(term: term, index: lastIndex.next, payload: payload)
        leadership?.lastIndex = entry.index
        leadership?.queue.append(entry)
        leadership?.queuedBytes += entry.byteCount
        if case .configuration = payload { leadership?.configurationIndex = entry.index }
        events.append(.proposed(.appended(index: entry.index, term: entry.term), token: token))
    }

    /// The limits are those of the built-in engine, so that a migration does not change what is accepted.
    private func rejection(of payload: Payload) -> ProposalRejection? {
        guard let leadership, leadership.isElected else { return .notLeader(leader: leader) }
        if isImpeded { return .storageFull }
        guard leadership.successor == nil, configuration.isVoter(settings.id) else {
            return .transferInProgress
        }
        switch payload {
        case .command(let bytes) where bytes.count > settings.raft.maxCommandBytes:
            return .commandTooLarge(limit: settings.raft.maxCommandBytes)
        case .configuration(let members):
            guard leadership.configurationIndex <= local.applied.lastIndex else {
                return .configurationChangeInProgress
            }
            let changed = Set(members.voters).symmetricDifference(configuration.voters)
            return members.voters.isEmpty || changed.count > 1 ? .configurationInvalid : nil
        default:
            return leadership.queuedBytes < settings.raft.maxUncommittedBytes && !isDiskBehind
                ? nil : .tooManyUncommitted
        }
    }

    mutating func advanceLeadership() {
        guard let retryAt = leadership?.retryAt, clock >= retryAt, !isPending(.append) else { return }
        if leadership?.append == nil, leadership?.queue.isEmpty == false { leadership?.prepareQueued() }
        if let append = leadership?.append { return run(append.transaction, for: .append) }
        guard local.unapplied.isEmpty || isImpeded else { return }
        if let successor = leadership?.successor {
            reserveLeaderKey(for: successor)
        } else if !configuration.isVoter(settings.id) {
            resign()
        }
    }

    mutating func appended(_ succeeded: Bool, _ values: [String: [UInt8]]) {
        guard let append = leadership?.append else { return }
        // Two candidates can compute the same head, so the leader key must match too.
        guard succeeded || values[Key.head] == append.headValue && values[Key.leader] == leadership?.record,
            let entries = append.batch.entries(after: local.end)
        else {
            resign()
            return pollAgain()
        }
        forget(.append)
        writeProblem = nil
        leadership?.append = nil
        leadership?.head = append.head
        leadership?.headValue = append.headValue
        leadership?.isElected = true
        store(entries)
    }

    /// The reservation expires with this node's lease, in case the successor does not take over.
    private mutating func reserveLeaderKey(for successor: NodeID) {
        guard let lease, let record = leadership?.record else { return }
        let reservation = LeaderRecord(kind: .successor, node: successor, term: term, lease: lease)
        run(
            EtcdTransaction(
                conditions: [(Key.leader, record)],
                success: [.put(Key.leader, encoded(reservation), lease: lease)]), for: .announcement)
        self.lease = nil
        resign()
    }

    mutating func confirmLeadership(_ state: PrefixState) {
        guard state.values[Key.leader] == leadership?.record, let head = state.head, head.end >= endAtPoll
        else {
            resign()
            return follow(state)
        }
        if state.values[Key.head] == leadership?.append?.headValue { appended(false, state.values) }
        completeReads(at: head)
    }
}
