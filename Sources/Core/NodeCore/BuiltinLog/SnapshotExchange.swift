import ClusterModel
import KeyCatalog
import Raft

// Snapshots (Raft §7). The catalog is a value, so a snapshot is the catalog itself: taking one means that the
// catalog on disk is synced and the log in front of it forgotten; sending one means to send its rows. Consensus
// says when a follower needs one and when one may be installed; the rows in between are this machine's affair.
// No more than one transfer to a follower runs at a time, and no more than one is taken in.

/// A snapshot on its way to a follower.
struct OutgoingSnapshot: Sendable {
    var transfer: UInt64
    var term: Term
    var metadata: SnapshotMetadata
    var rows: [RowChange]
    /// Where each chunk begins in `rows`; never empty.
    var chunks: [Int]
    /// The chunk that the follower waits for, and the furthest one that it has waited for.
    var next = 0, furthest = 0
    var sentAt: Instant
    /// When it last waited for one further on than before.
    var advancedAt: Instant

    func chunk(_ number: Int) -> ArraySlice<RowChange> {
        rows[chunks[number]..<(number + 1 < chunks.count ? chunks[number + 1] : rows.count)]
    }

    /// Cuts rows into chunks of about `bytes`; a row is never split.
    static func cut(_ rows: [RowChange], bytes limit: Int) -> [Int] {
        var starts = [0]
        var bytes = 0
        for (position, row) in rows.enumerated() {
            if bytes > 0, bytes + row.byteCount > limit {
                starts.append(position)
                bytes = 0
            }
            bytes += row.byteCount
        }
        return starts
    }
}

/// A snapshot that is arriving.
struct IncomingSnapshot: Sendable {
    var sender: NodeID
    var term: Term
    var transfer: UInt64
    var metadata: SnapshotMetadata
    var rows: [RowChange] = []
    var bytes = 0
    /// The number of the chunk to come.
    var next: UInt64 = 0

    func isOf(_ chunk: SnapshotChunk, from peer: NodeID) -> Bool {
        sender == peer && term == chunk.term && transfer == chunk.transfer && metadata == chunk.metadata
    }
}

/// A complete snapshot on its way to the disk.
struct ArrivedSnapshot: Sendable {
    var installation: SnapshotInstallation
    var catalog: Catalog
}

extension RowChange {
    /// What a row is charged against the limits of a snapshot.
    var byteCount: Int { table.utf8.count + key.utf8.count + (value?.count ?? 0) + 16 }
}

/// The snapshots that a node sends and receives. What it wants done it appends to `effects`, in order.
struct SnapshotExchange: Sendable {
    enum Effect: Sendable {
        case send(PeerMessage, to: NodeID)
        /// Consensus has to know.
        case tell(Consensus.Event)
        case notice(Notice)
    }

    let settings: NodeSettings
    private var transfers = Counter()
    /// What is being sent to whom.
    private var outgoing: [NodeID: OutgoingSnapshot] = [:]
    /// What is arriving.
    private var incoming: IncomingSnapshot?
    /// What has arrived and is being put in place.
    private var arrived: ArrivedSnapshot?
    private var isInstalling = false
    var hasArrived: Bool { arrived != nil }

    init(settings: NodeSettings) { self.settings = settings }

    // MARK: Sending

    /// Begins to bring a follower the catalog as it is now.
    mutating func send(
        _ catalog: Catalog, _ metadata: SnapshotMetadata, to peer: NodeID, in term: Term, at now: Instant,
        _ effects: inout [Effect]
    ) {
        let rows = catalog.allRows
        outgoing[peer] = OutgoingSnapshot(
            transfer: transfers.next(), term: term, metadata: metadata, rows: rows,
            chunks: OutgoingSnapshot.cut(rows, bytes: settings.snapshotChunkBytes), sentAt: now,
            advancedAt: now)
        effects.append(
            .notice(
                Notice(
                    level: .info, text: "sending node \(peer) a snapshot up to entry \(metadata.lastIndex)",
                    fields: ["peer": "\(peer)", "rows": "\(rows.count)"])))
        sendChunk(to: peer, at: now, &effects)
    }

    private mutating func sendChunk(to peer: NodeID, at now: Instant, _ effects: inout [Effect]) {
        guard let snapshot = outgoing[peer] else { return }
        outgoing[peer]?.sentAt = now
        let chunk = SnapshotChunk(
            term: snapshot.term, transfer: snapshot.transfer, metadata: snapshot.metadata,
            number: UInt64(snapshot.next), isLast: snapshot.next == snapshot.chunks.count - 1,
            rows: Array(snapshot.chunk(snapshot.next)))
        effects.append(.send(.snapshotChunk(chunk), to: peer))
    }

    mutating func take(
        _ answer: SnapshotAnswer, from peer: NodeID, at now: Instant, _ effects: inout [Effect]
    ) {
        guard let snapshot = outgoing[peer], snapshot.transfer == answer.transfer,
            snapshot.term == answer.term
        else { return }
        switch answer.outcome {
        case .complete:
            outgoing[peer] = nil
            effects.append(.tell(.snapshotSendFinished(to: peer)))
        case .wants(let number):
            // An answer that repeats the present number is a late one: the pace of repeating is the timer's.
            guard let next = Int(exactly: number), next != snapshot.next, next < snapshot.chunks.count
            else { return }
            outgoing[peer]?.next = next
            if next > snapshot.furthest { outgoing[peer]?.advancedAt = now }
            // Zero: the follower has started anew.
            outgoing[peer]?.furthest = next == 0 ? 0 : max(next, snapshot.furthest)
            sendChunk(to: peer, at: now, &effects)
        case .refused(let reason):
            abandon(peer, "node \(peer) rejected a snapshot: \(reason)", &effects)
        }
    }

    /// Whatever the follower was sent, it needs another one.
    mutating func stopSending(to peer: NodeID) { outgoing[peer] = nil }

    private mutating func abandon(_ peer: NodeID, _ reason: String, _ effects: inout [Effect]) {
        effects.append(.notice(Notice(level: .warning, text: reason, fields: ["peer": "\(peer)"])))
        outgoing[peer] = nil
        effects.append(.tell(.snapshotSendFailed(to: peer)))
    }

    /// Repeats what has not been answered, and gives up transfers that do not get on.
    mutating func check(
        _ raft: Consensus, isLeader: Bool, links: Set<NodeID>, at now: Instant, _ effects: inout [Effect]
    ) {
        for peer in outgoing.keys.sorted() {
            guard let snapshot = outgoing[peer] else { continue }
            if !isLeader || snapshot.term != raft.term || !raft.configuration.isMember(peer) {
                outgoing[peer] = nil
            } else if now - snapshot.advancedAt > settings.snapshotPatience {
                abandon(peer, "the snapshot transfer to node \(peer) stalled and will be retried", &effects)
            } else if now - snapshot.sentAt >= settings.snapshotResend, links.contains(peer) {
                sendChunk(to: peer, at: now, &effects)
            }
        }
    }

    // MARK: Receiving

    /// Takes a part in. Once the last one is there, consensus is told and may want the snapshot in place (`install`)
    /// before `settle` forgets it.
    mutating func take(
        _ chunk: SnapshotChunk, from peer: NodeID, _ raft: Consensus, _ effects: inout [Effect]
    ) {
        // Only the leader of this term replaces anybody's state; consensus learns who that is from heartbeats.
        guard chunk.term == raft.term, raft.leader == peer, arrived == nil else { return }
        func answer(_ outcome: SnapshotAnswer.Outcome) {
            let answer = SnapshotAnswer(term: chunk.term, transfer: chunk.transfer, outcome: outcome)
            effects.append(.send(.snapshotAnswer(answer), to: peer))
        }
        let request = Message.snapshotRequest(SnapshotRequest(term: chunk.term, metadata: chunk.metadata))
        guard chunk.metadata.lastIndex > raft.commitIndex else {
            incoming = nil
            answer(.complete)
            return effects.append(.tell(.received(request, from: peer)))
        }
        var snapshot =
            incoming.flatMap { $0.isOf(chunk, from: peer) ? $0 : nil }
            ?? IncomingSnapshot(
                sender: peer, term: chunk.term, transfer: chunk.transfer, metadata: chunk.metadata)
        incoming = nil
        guard chunk.number == snapshot.next || settings.planted("snapshot-gap") else {
            incoming = snapshot
            return answer(.wants(snapshot.next))
        }
        snapshot.bytes += chunk.rows.reduce(0) { $0 + $1.byteCount }
        guard snapshot.bytes <= settings.snapshotLimit else {
            return answer(.refused("it has more than \(settings.snapshotLimit) bytes"))
        }
        snapshot.rows += chunk.rows
        snapshot.next += 1
        guard chunk.isLast else {
            incoming = snapshot
            return answer(.wants(snapshot.next))
        }
        do {
            let catalog = try Catalog(rows: snapshot.rows)
            arrived = ArrivedSnapshot(
                installation: SnapshotInstallation(metadata: chunk.metadata, rows: snapshot.rows),
                catalog: catalog)
        } catch {
            return answer(.refused("row \(error.key) of \(error.table) is \(error.detail)"))
        }
        answer(.complete)
        effects.append(.tell(.received(request, from: peer)))
    }

    /// What consensus did not want in place at once, it does not want at all.
    mutating func settle() {
        if !isInstalling { arrived = nil }
    }

    // MARK: Installing

    /// What consensus wants in place; nil when it is not what has arrived.
    mutating func install(_ metadata: SnapshotMetadata) -> SnapshotInstallation? {
        guard let arrived, arrived.installation.metadata == metadata else { return nil }
        isInstalling = true
        return arrived.installation
    }

    /// The catalog that is in place from now on; nil when nobody waited for it.
    mutating func installed(_ metadata: SnapshotMetadata) -> Catalog? {
        guard isInstalling, let arrived, arrived.installation.metadata == metadata else { return nil }
        isInstalling = false
        self.arrived = nil
        return arrived.catalog
    }
}
