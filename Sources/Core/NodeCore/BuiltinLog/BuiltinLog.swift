import ClusterModel
import KeyCatalog
import Raft

// The default engine: the nodes run Raft among themselves. Only the files in this folder import `Raft`.

package struct BuiltinLog: ReplicatedLog {
    package typealias Message = Raft.Message
    package typealias Envelope = Raft.Envelope

    static let standardSettings = RaftSettings()
    /// For ticks of 25 ms.
    package static let productionSettings = RaftSettings(
        heartbeatTicks: 3, electionTicks: 12, tellsCommitAtOnce: false, gathersCommands: true)

    /// Work that must wait until the node has handled the events reported so far.
    enum Deferred: Sendable {
        case report(LogEvent)
        case step(Consensus.Event)
        case send(SnapshotTransfer)
        case install(SnapshotMetadata)
    }

    package private(set) var raft: Consensus
    private var output = Consensus.Effects()
    private var snapshots: SnapshotExchange
    private var compaction: CompactionSchedule
    /// The last entry that the node has applied.
    private var appliedIndex: LogIndex
    private var hasFoundRollback = false
    var deferred: [Deferred] = []
    var linkedPeers: Set<NodeID> = []
    /// The node's incarnation.
    let life: UInt64
    let rejoinPeriod: Duration
    /// Whether bootstrap was in progress at the last tick.
    var isFounding = false
    var askedToRejoinAt: Instant?

    package init(_ raft: Consensus, settings: NodeSettings, incarnation: UInt64) {
        self.raft = raft
        self.raft.planted = settings.planted
        self.raft.doubtEmptyDisk()
        snapshots = SnapshotExchange(settings: settings)
        compaction = CompactionSchedule(settings)
        appliedIndex = raft.deliveredIndex
        life = incarnation
        rejoinPeriod = settings.rejoinPeriod
    }

    init(_ start: LogStart) {
        let raft = Consensus(
            id: start.settings.id, settings: start.settings.raft, recovered: start.state,
            appliedIndex: start.appliedIndex, seed: start.seed)
        self.init(raft, settings: start.settings, incarnation: start.incarnation)
    }

    package func storedState(appliedIndex: LogIndex) -> RecoveredState? {
        guard !snapshots.hasArrived else { return nil }
        let entries = (appliedIndex.rawValue..<lastIndex.rawValue).compactMap { entry(at: LogIndex($0).next) }
        return RecoveredState(
            hardState: HardState(
                term: term, votedFor: raft.votedFor, commitIndex: commitIndex, lostEnd: raft.lostEnd,
                rejoin: raft.rejoin),
            entries: entries, snapshot: raft.snapshotMetadata(at: appliedIndex),
            initialConfiguration: configuration)
    }

    // MARK: Requests

    package mutating func take(_ request: LogRequest, at moment: Moment, into effects: inout NodeEffects) {
        switch request {
        case .propose(let command, let token): step(.proposed(command, token: token))
        case .proposeMembers(let members, let token): step(.configurationProposed(members, token: token))
        case .confirmRead(let token): step(.readRequested(token: token))
        case .poll: step(.pollRequested)
        case .transferLeadership(let target): step(.transferRequested(to: target))
        case .readmit(let peer, let incarnation):
            let message = RejoinMessage.demoted(life: incarnation, term: term, index: commitIndex)
            effects.send.append(PeerEnvelope(to: peer, message: .rejoin(message)))
        case .tick: step(.tick)
        case .maintain(let isRemoved):
            let links = linkedPeers
            exchange(&effects) { $0.check($1, isLeader: $1.isLeader, links: links, at: moment.now, &$2) }
            askToRejoin(isRemoved: isRemoved, at: moment, &effects)
        case .received(let message, let peer): receive(message, from: peer, at: moment.now, &effects)
        case .linkChanged(let peer, let isUp):
            if isUp { linkedPeers.insert(peer) } else { linkedPeers.remove(peer) }
            step(.linkChanged(peer, isUp: isUp))
            if isUp, raft.founding?.unheard.contains(peer) == true { askWhetherLogIsEmpty(peer, &effects) }
        case .persisted(let token): step(.persisted(through: token))
        case .snapshotTaken(let metadata):
            if compaction.finish(metadata) { step(.snapshotTaken(metadata)) }
        case .snapshotInstalled(let metadata):
            guard let catalog = snapshots.installed(metadata) else { return }
            deferred += [.report(.restored(catalog, metadata)), .step(.snapshotInstalled(metadata))]
        case .storageImpeded(let isFull): step(.storageImpeded(isFull))
        case .completed, .stop: break
        }
    }

    mutating func step(_ event: Consensus.Event) { raft.step(event, into: &output) }

    private mutating func receive(
        _ message: PeerMessage, from peer: NodeID, at now: Instant, _ effects: inout NodeEffects
    ) {
        switch message {
        case .raft(let message):
            let wasUnderRepair = raft.isUnderRepair
            step(.received(message, from: peer))
            hasFoundRollback = !wasUnderRepair && raft.lostEnd != nil
        case .snapshotChunk(let chunk): exchange(&effects) { $0.take(chunk, from: peer, $1, &$2) }
        case .snapshotAnswer(let answer): exchange(&effects) { $0.take(answer, from: peer, at: now, &$2) }
        case .rejoin(let message): take(message, from: peer, &effects)
        default: break
        }
    }

    // MARK: Events

    package mutating func nextEvents(
        catalog: Catalog, appliedIndex: LogIndex, at moment: Moment, into effects: inout NodeEffects
    ) -> [LogEvent] {
        self.appliedIndex = appliedIndex
        while !deferred.isEmpty || !output.isEmpty {
            switch deferred.isEmpty ? nil : deferred.removeFirst() {
            case .report(let event): return [event]
            case .step(let event): step(event)
            case .send(let transfer): send(catalog, transfer, at: moment.now, &effects)
            case .install(let metadata): install(metadata, &effects)
            case nil:
                let events = takeOutput(&effects)
                if !events.isEmpty { return events }
            }
        }
        snapshots.settle()
        if hasFoundRollback {
            hasFoundRollback = false
            effects.notice(
                .alarm, "this node's disk was rolled back: it cannot lead until it has its log entries again")
        }
        return []
    }

    private mutating func takeOutput(_ effects: inout NodeEffects) -> [LogEvent] {
        let done = output
        output = Consensus.Effects()
        effects.persist += done.persist
        for envelope in done.send { effects.send.append(PeerEnvelope(envelope)) }
        var events: [LogEvent] = []
        for (token, outcome) in done.proposals { events.append(.proposed(outcome, token: token)) }
        for entry in done.committed {
            compaction.applied(entry)
            events.append(.committed(entry))
        }
        for (token, outcome) in done.reads { events.append(.confirmed(outcome, token: token)) }
        if let change = done.roleChange { events.append(.roleChanged(change)) }
        for transfer in done.snapshotNeeded { deferred.append(.send(transfer)) }
        if let metadata = done.installSnapshot { deferred.append(.install(metadata)) }
        return events
    }

    // MARK: Snapshots

    package mutating func beginCompaction() -> SnapshotMetadata? {
        guard compaction.isDue(applied: appliedIndex, last: raft.snapshot?.lastIndex), !snapshots.hasArrived,
            let metadata = raft.snapshotMetadata(at: appliedIndex)
        else { return nil }
        compaction.begin(metadata)
        return metadata
    }

    /// Sends the current catalog, which may be newer than the snapshot that Raft asked for.
    private mutating func send(
        _ catalog: Catalog, _ wanted: SnapshotTransfer, at now: Instant, _ effects: inout NodeEffects
    ) {
        guard let metadata = raft.snapshotMetadata(at: appliedIndex),
            metadata.lastIndex >= wanted.request.metadata.lastIndex
        else {
            snapshots.stopSending(to: wanted.to)
            return step(.snapshotSendFailed(to: wanted.to))
        }
        exchange(&effects) {
            $0.send(catalog, metadata, to: wanted.to, in: wanted.request.term, at: now, &$2)
        }
    }

    private mutating func install(_ metadata: SnapshotMetadata, _ effects: inout NodeEffects) {
        guard let installation = snapshots.install(metadata) else {
            return step(.snapshotInstallFailed(metadata))
        }
        compaction.reset()
        effects.installSnapshot = installation
    }

    private mutating func exchange(
        _ effects: inout NodeEffects,
        _ body: (inout SnapshotExchange, Consensus, inout [SnapshotExchange.Effect]) -> Void
    ) {
        var wanted: [SnapshotExchange.Effect] = []
        body(&snapshots, raft, &wanted)
        for effect in wanted {
            switch effect {
            case .send(let message, let peer): effects.send.append(PeerEnvelope(to: peer, message: message))
            case .tell(let event): step(event)
            case .notice(let notice): effects.notices.append(notice)
            }
        }
    }

    // MARK: Status

    package var role: LogRole { raft.role.kind }
    package var term: Term { raft.term }
    package var leader: NodeID? { raft.leader }
    package var commitIndex: LogIndex { raft.commitIndex }
    package var lastIndex: LogIndex { raft.lastIndex }
    package var configuration: VoterConfiguration { raft.configuration }
    package var configurationIndex: LogIndex { raft.configurationIndex }
    package var peers: [PeerStatus] { raft.peers }
    package var transferTarget: NodeID? { raft.transferTarget }
    package var isImpeded: Bool { raft.isImpeded }
    package var condition: LogCondition {
        LogCondition(bootstrapAwaits: raft.founding?.unheard, rejoin: raft.rejoin, lostEnd: raft.lostEnd)
    }

    package var confirmsReadsAsFollower: Bool { false }
    package var electionDelay: Duration { .zero }
    package func quorum(of voters: Int) -> Int { voters / 2 + 1 }
    package func isResponsive(_ peer: PeerStatus) -> Bool {
        peer.hasAnswered && peer.silentTicks < raft.settings.electionTicks
    }
    package func hasAnsweredPoll(_ peer: NodeID) -> Bool { raft.hasAnsweredPoll(peer) }
    package func entry(at index: LogIndex) -> LogEntry? { raft.entry(at: index) }
    package func term(at index: LogIndex) -> Term? { raft.term(at: index) }
}

extension PeerEnvelope {
    package init(_ envelope: BuiltinLog.Envelope) {
        self.init(to: envelope.to, message: .raft(envelope.message))
    }
}

extension PeerMessage {
    /// Whether the sender asks for a vote.
    var isCampaign: Bool {
        switch self {
        case .raft(.preVoteRequest), .raft(.voteRequest): true
        default: false
        }
    }
}

extension NodeSettings {
    /// The ticks between two heartbeats of the built-in engine.
    package var heartbeatTicks: Int { raft.heartbeatTicks }
}
