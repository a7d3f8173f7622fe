import ClusterModel
import KeyCatalog

// Reads on a node that does not lead. It asks the leader only how far the log was committed when it asked, which the
// leader confirms with a majority as for its own reads, and answers from its own catalog once that has come so far
// (ReadIndex on followers, dissertation §6.4). One question does for all reads that have come before it; those that
// come meanwhile share the next. With etcd, the node asks its own engine instead of the leader.

/// Reads for which the leader has been asked once.
struct ReadBatch: Sendable {
    /// The number of the question. Each has its own: a late answer to an earlier one says too little about reads that
    /// came later.
    var question: UInt64
    var members: [ClientRequestID]
    /// This node if its own engine was asked.
    var leader: NodeID
    var askedAt: Instant
}

/// A read that may be answered once the catalog has come so far.
struct DueRead: Sendable {
    var id: ClientRequestID
    var index: LogIndex
    var since: Instant
    /// The index is from this node's own engine, which knows nothing of changes after a migration.
    var isOwn: Bool
    /// The leader has the request itself: this node's catalog stands still.
    var isPassedOn = false
}

extension RequestDesk {
    /// A question may get lost without its link: then it is asked again.
    private static let readPatience = Duration.seconds(1)
    /// How long a read waits for this node's own catalog, which stands still while its disk is full.
    private static let catalogPatience = Duration.milliseconds(300)
    /// Marks the numbers of questions, as `ownRequestBit` does those of the node's own requests.
    private static let questionBit: UInt64 = 1 << 62

    mutating func askForReads(at now: Instant, _ effects: inout [Effect]) {
        guard readBatch == nil else { return }
        waitingReads.removeAll { requests[$0]?.sentTo == nil }
        guard let first = waitingReads.first.flatMap({ requests[$0] }), let leader = first.sentTo else {
            return
        }
        let members: [ClientRequestID] = waitingReads.filter { requests[$0]?.sentTo == leader }
        waitingReads.removeAll { requests[$0]?.sentTo == leader }
        let number = questions.next() | Self.questionBit
        readBatch = ReadBatch(question: number, members: members, leader: leader, askedAt: now)
        guard leader != settings.id else { return effects.append(.confirmRead(question: number)) }
        let question = ForwardedRequest(
            life: life, sequence: number, request: .confirmRead, freshIdentifier: first.freshIdentifier,
            askedAt: first.askedAt)
        effects.append(.send(question, to: leader))
    }

    static func isQuestion(_ number: UInt64) -> Bool { number & (ownRequestBit | questionBit) == questionBit }

    /// True when the answer is one to such a question, of whatever time.
    mutating func takeConfirmation(
        _ answer: ForwardedAnswer, from peer: NodeID, _ standing: Standing, _ effects: inout [Effect]
    ) -> Bool {
        guard Self.isQuestion(answer.sequence) else { return false }
        var index: LogIndex?
        if case .committed(let confirmed) = answer.reply { index = confirmed }
        if answer.life == life { confirmed(answer.sequence, at: index, by: peer, standing, &effects) }
        return true
    }

    /// - Parameter index: Nil if the node has not confirmed the reads.
    mutating func confirmed(
        _ question: UInt64, at index: LogIndex?, by node: NodeID, _ standing: Standing,
        _ effects: inout [Effect]
    ) {
        guard let batch = readBatch, batch.question == question, batch.leader == node else { return }
        readBatch = nil
        for id in batch.members where requests[id]?.sentTo == node {
            if let index {
                dueReads.append(
                    DueRead(id: id, index: index, since: standing.now, isOwn: node == settings.id))
            } else {
                takeBack(id, at: standing.now)
            }
        }
        answerDueReads(standing, &effects)
        askForReads(at: standing.now, &effects)
    }

    /// Answers the reads for which the catalog has come far enough.
    mutating func answerDueReads(_ standing: Standing, _ effects: inout [Effect]) {
        guard !dueReads.isEmpty else { return }
        func isDue(_ read: DueRead) -> Bool {
            read.index <= standing.appliedIndex && !(read.isOwn && standing.isMigrating)
        }
        for read in dueReads where isDue(read) {
            guard let request = requests[read.id] else { continue }
            effects.append(.read(read.id, request.request))
        }
        dueReads.removeAll(where: isDue)
    }

    /// Returns the reads that depend on this node's own engine. The caller routes them again.
    mutating func takeBackOwnReads(at now: Instant) -> [ClientRequestID] {
        var ids: [ClientRequestID] = dueReads.filter(\.isOwn).map(\.id) + waitingReads
        dueReads.removeAll(where: \.isOwn)
        if readBatch?.leader == settings.id { ids += readBatch.take()?.members ?? [] }
        ids.removeAll { requests[$0]?.sentTo != settings.id }
        waitingReads.removeAll { requests[$0]?.sentTo == settings.id }
        for id in ids { takeBack(id, at: now) }
        return ids
    }

    /// The leader that was asked leads no more, or cannot be reached. Whoever calls sends the reads on.
    mutating func forgetReadBatch(unlessOf leader: NodeID?, lost: NodeID?) {
        guard let batch = readBatch, batch.leader != leader || batch.leader == lost else { return }
        readBatch = nil
        waitingReads = []
    }

    /// Asks again when there is no answer for long.
    mutating func checkReads(_ standing: Standing, _ effects: inout [Effect]) {
        // Whoever asked may have given up while this node's disk was slow.
        if !dueReads.isEmpty { dueReads.removeAll { requests[$0.id] == nil } }
        for index in dueReads.indices
        where !dueReads[index].isPassedOn && standing.now - dueReads[index].since > Self.catalogPatience {
            guard let leader = standing.leader, standing.links.contains(leader),
                requests[dueReads[index].id]?.sentTo != nil
            else { continue }
            dueReads[index].isPassedOn = true
            requests[dueReads[index].id]?.sentTo = leader
            passOn(dueReads[index].id, to: leader, &effects)
        }
        guard let batch = readBatch, standing.now - batch.askedAt > Self.readPatience else { return }
        for id in batch.members + waitingReads { takeBack(id, at: standing.now) }
        readBatch = nil
        waitingReads = []
    }
}
