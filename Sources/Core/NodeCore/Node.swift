import ClusterModel
import Gossip
import KeyCatalog
import LogModel

// A whole node as one pure machine: events in, effects out. It composes consensus, membership, the catalog
// and, on the leader, the work that the cluster owes its endpoints (log in, enrol, generate, copy, repair,
// tidy up). The shell carries out effects and brings back what came of them; the simulator does the same
// with virtual time and faulty parts. Nothing here reads a clock, a socket, a file or a random number.

/// The time at which an event happens, as the shell reads it.
package struct Moment: Hashable, Sendable {
    /// On the monotonic clock: all waiting is measured with it.
    package var now: Instant
    /// Seconds since 1970: only for what people read.
    package var wallClock: Int64
    package init(now: Instant, wallClock: Int64) {
        self.now = now
        self.wallClock = wallClock
    }
}

/// What happens to a node.
package enum NodeEvent: Sendable {
    /// `NodeSettings.tick` has passed.
    case tick
    /// A peer said something.
    case received(PeerMessage, from: NodeID)
    /// A link came up or went down.
    case linkChanged(NodeID, isUp: Bool)
    /// A batch of `NodeEffects.persist` is durable, with all before it.
    case persisted(PersistToken)
    /// A token host's state changed.
    case tokenHost(EndpointName, TokenHostState)
    /// A call of `NodeEffects.calls` ended.
    case answered(CallID, Result<EndpointReply, EndpointFailure>)
    /// A client of this node asks. `freshIdentifier` was never used before.
    case request(
        ClientRequest, id: ClientRequestID, freshIdentifier: Identifier128, origin: RequestOrigin? = nil)
    /// A service of this node calls an endpoint through the token host of `via`, or over the best route when that is
    /// nil. It ends with exactly one entry in `NodeEffects.callResults`.
    indirect case call(EndpointName, EndpointRequest, via: NodeID?, deadline: Duration, id: ClientRequestID)
    /// A client of this node no longer waits.
    case cancelled(ClientRequestID)
    /// What `NodeEffects.takeSnapshot` asked for is done.
    case snapshotTaken(SnapshotMetadata)
    /// What `NodeEffects.installSnapshot` asked for is done.
    case snapshotInstalled(SnapshotMetadata)
    /// A write found no room on the disk and is kept to be tried again, or there is room again.
    case storageImpeded(Bool)
    /// A result of one of `NodeEffects.logCalls`.
    indirect case logCallCompleted(any LogCallResult)
    /// The configured etcd has been checked.
    case migrationTargetChecked(MigrationTarget)
}

/// Numbers a client's request within one node's life.
package struct ClientRequestID: Hashable, Comparable, Sendable {
    package var rawValue: UInt64
    /// Wraps a number.
    package init(_ rawValue: UInt64) { self.rawValue = rawValue }
    /// Orders requests by number.
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

/// Numbers a call to an endpoint within one node's life.
package struct CallID: Hashable, Comparable, Sendable {
    package var rawValue: UInt64
    /// Wraps a number.
    package init(_ rawValue: UInt64) { self.rawValue = rawValue }
    /// Orders calls by number.
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

/// One call that the shell makes to this node's token host of an endpoint. It ends with exactly one
/// `.answered` event, at the latest when `deadline` has passed.
package struct EndpointCall: Hashable, Sendable {
    /// Numbers the call.
    package var id: CallID
    package var endpoint: EndpointName
    /// What is asked.
    package var request: EndpointRequest
    /// How long the caller waits.
    package var deadline: Duration
    /// The member that sent the request, unless this node did.
    package var peer: NodeID?
}

/// The catalog rows that one log entry changed; written with the applied index in one transaction, in order.
package struct AppliedEntry: Hashable, Sendable {
    /// The entry's position.
    package var index: LogIndex
    /// The entry's term.
    package var term: Term
    package var changes: [RowChange]
}

/// Something that people should know; the shell logs it.
package struct Notice: Hashable, Sendable {
    /// How urgent it is.
    package enum Level: Hashable, Sendable {
        /// For the curious.
        case info
        /// Something is not as it should be.
        case warning
        /// An operator has to act.
        case alarm
    }

    /// How urgent.
    package var level: Level
    /// One sentence, without secrets.
    package var text: String
    /// Structured fields.
    package var fields: [String: String]
}

/// What a node wants done. The lists are in order; lists are independent of each other.
package struct NodeEffects: Sendable {
    /// Only the built-in engine has messages that wait for a write.
    package typealias Write = LogWrite<BuiltinLog.Envelope>

    /// Make durable, then send the messages that each batch carries, then report `.persisted`.
    package var persist: [Write] = []
    /// Messages that may leave at once.
    package var send: [PeerEnvelope] = []
    /// Catalog rows to write.
    package var applied: [AppliedEntry] = []
    /// Once all rows of `applied` up to the snapshot's last entry are synced, forget the log up to it, then report
    /// `.snapshotTaken`.
    package var takeSnapshot: SnapshotMetadata?
    /// Once everything that was handed out before is written, replace all catalog rows, together with the
    /// snapshot's description and in one transaction; then the whole log; then report `.snapshotInstalled`. A start
    /// that finds the rows replaced and the log not must finish that first.
    package var installSnapshot: SnapshotInstallation?
    /// True when `Node.peerRecords` may be another list than before.
    package var peersChanged = false
    /// True when `Node.endpointNames` may be another list than before, or one of them is opened in another way.
    package var endpointsChanged = false
    package var calls: [EndpointCall] = []
    package var logCalls: [any LogCall] = []
    /// Results of `NodeEvent.call`.
    package var callResults: [(id: ClientRequestID, result: Result<EndpointReply, EndpointFailure>)] = []
    /// Answers to this node's clients.
    package var replies: [(id: ClientRequestID, reply: ClientReply)] = []
    /// Things to log.
    package var notices: [Notice] = []
    /// True when role, term or leader changed.
    package var roleChanged = false
    /// Set when the node must not go on: its log holds what this version cannot carry out.
    package var fatal: String?
    /// No effects.
    package init() {}

    package mutating func notice(_ level: Notice.Level, _ text: String, _ fields: [String: String] = [:]) {
        notices.append(Notice(level: level, text: text, fields: fields))
    }
}

/// A message and where it goes.
package struct PeerEnvelope: Hashable, Sendable {
    package var to: NodeID
    package var message: PeerMessage
    /// Addresses a message.
    package init(to: NodeID, message: PeerMessage) {
        self.to = to
        self.message = message
    }
}

/// One node of the cluster, without its outside.
package struct Node: Sendable {
    /// What the node was told.
    package let settings: NodeSettings
    package internal(set) var log: any ReplicatedLog
    package internal(set) var controlPlane: ControlPlane
    var migration = MigrationState()
    /// Membership and observations.
    package internal(set) var gossip: GossipMachine
    var known = Knowledge()
    /// The last log entry in the catalog.
    package internal(set) var appliedIndex: LogIndex
    package internal(set) var linkedPeers: Set<NodeID> = []

    var moment: Moment
    /// The effects being collected; outside of a step, empty.
    var effects = NodeEffects()
    var isTakingLogEvents = false
    var gossipEffects = GossipMachine.Effects()
    var ids = Counter()
    var desk: RequestDesk
    /// Reads that this node has confirmed as the leader, until its own catalog has come so far.
    var heldReads: [HeldRead] = []
    /// Who is behind what this leader works on, until it is answered.
    var origins: [Ticket: RequestOrigin] = [:]
    /// Tells this life of the node from earlier ones.
    var life: UInt64 { desk.life }
    var ownEndpoints: OwnEndpoints
    var loginCalls: [CallID: LoginCall] = [:]
    var routeReports = RouteReports()
    var routed = RoutedCalls()
    var leading: LeaderWork?
    /// What another node said of this one's removal.
    var removalNotice: RemovalNotice?
    /// Where the members are, as one of them has told a node that joins.
    var introduced: [NodeRecord] = []
    var monitor = HealthMonitor()
    package internal(set) var withdrawals = WithdrawalTracker()
    /// Whether this node has stopped serving after its removal; nil until the runtime has reported.
    var hasStoppedServing: Bool?
    /// The `storageProblem` that the log engine was last told of.
    var reportedStorageProblem: NodeHealth?
    /// How far a leader that is a witness, or has a full or stalled disk, is in finding a successor.
    var handover: Handover?
    /// When this life of the node last heard of a leader that had a majority behind it.
    var leaderSeenAt: Instant?

    /// A node as it starts: `log`, `catalog` and `appliedIndex` come from its disk.
    package init(
        settings: NodeSettings, log: any ReplicatedLog, controlPlane: ControlPlane = .standard,
        catalog: Catalog, appliedIndex: LogIndex,
        incarnation: Incarnation, seed: UInt64, at moment: Moment
    ) {
        self.settings = settings
        self.log = log
        self.controlPlane = controlPlane
        known.catalog = catalog
        known.catalog.planted = settings.planted
        self.appliedIndex = appliedIndex
        self.moment = moment
        desk = RequestDesk(settings: settings, life: incarnation.rawValue)
        let members = catalog.membership.map { $0.voters + $0.learners } ?? settings.voters
        gossip = GossipMachine(
            id: settings.id, members: members.isEmpty ? settings.nodes.map(\.id) : members,
            incarnation: incarnation, settings: settings.gossip,
            seed: seed)
        gossip.commandVersion = settings.commandVersion
        ownEndpoints = OwnEndpoints(settings: settings, at: moment.now)
        followEndpoints()
        refreshRoutes()
        effects.endpointsChanged = false
    }

    /// Takes one event and appends what has to be done to `effects`.
    package mutating func step(_ event: NodeEvent, at moment: Moment, into effects: inout NodeEffects) {
        self.moment = moment
        swap(&self.effects, &effects)
        let (lastApplied, earlierWrites) = (appliedIndex, self.effects.persist.count)
        switch event {
        case .tick: tick()
        case .received(let message, let peer): receive(message, from: peer)
        case .linkChanged(let peer, let isUp): linkChanged(peer, isUp)
        case .persisted(let token):
            monitor.writeCompleted(token.rawValue)
            followStorage()
            persisted(token)
        case .tokenHost(let name, let state): tokenHostChanged(name, state)
        case .answered(let call, let result): answered(call, result)
        case .request(let request, let id, let fresh, let origin): accept(request, id, fresh, origin)
        case .call(let name, let request, let node, let deadline, let id):
            route(
                request, to: name, scope: node.map { .node($0) } ?? .any, within: deadline, for: .service(id))
        case .cancelled(let id): desk.finish(id)
        case .snapshotTaken(let metadata): ask(.snapshotTaken(metadata))
        case .snapshotInstalled(let metadata): ask(.snapshotInstalled(metadata))
        case .storageImpeded(let isFull): diskSpaceChanged(isFull: isFull)
        case .logCallCompleted(let result): ask(.completed(result))
        case .migrationTargetChecked(let target): migration.target = target
        }
        switchEngineIfDue()
        // Carries on with whatever the event made possible.
        if appliedIndex != lastApplied { answerDueReads() }
        if appliedIndex != lastApplied || event.concernsLogins { advanceLogins() }
        refreshRoutes()
        continueLeading()
        if self.effects.fatal == nil, let metadata = log.beginCompaction() {
            self.effects.takeSnapshot = metadata
        }
        if let write = self.effects.persist[earlierWrites...].last {
            monitor.writeBegan(write.token.rawValue)
        }
        swap(&self.effects, &effects)
    }

    private mutating func tick() {
        // Without ticks there are no campaigns.
        if !isRemoved { ask(.tick) }
        stepGossip(.tick)
        noteLeadership()
        checkHealth()
        checkWithdrawals()
        publishObservations()
        reportRoutes()
        recordTopology()
        checkCalls()
        checkRequests()
        ask(.maintain(isRemoved: isRemoved))
        checkTransfer()
        handOverIfImpeded()
        reportControlPlane()
    }

    private mutating func receive(_ message: PeerMessage, from peer: NodeID) {
        guard peer != settings.id, isHonoured(message, from: peer) else { return }
        monitor.heard(peer)
        switch message {
        case .raft:
            if message.isCampaign { correctRemovedCampaigner(peer) }
            ask(.received(message, from: peer))
            if log.leader == peer { leaderSeenAt = moment.now }
        case .gossip(let message):
            correctFormerMember(peer)
            stepGossip(.received(message, from: peer))
        case .request(let request): serve(request, for: peer)
        case .answer(let answer): takeAnswer(answer, from: peer)
        case .snapshotChunk, .snapshotAnswer: ask(.received(message, from: peer))
        case .removed(let removal): takeRemoval(removal)
        case .introduction(let records): takeIntroduction(records)
        case .controlPlane(let report): take(report, from: peer)
        case .routes(let report): take(report, from: peer)
        case .relayRequest(let request): relay(request, for: peer)
        case .relayResponse(let response): take(response, from: peer)
        case .rejoin:
            correctFormerMember(peer)
            ask(.received(message, from: peer))
        }
    }

    mutating func notice(_ level: Notice.Level, _ text: String, _ fields: [String: String] = [:]) {
        effects.notice(level, text, fields)
    }

    mutating func stepGossip(_ event: GossipMachine.Event) {
        gossip.step(event, at: moment.now, into: &gossipEffects)
        for envelope in gossipEffects.send {
            effects.send.append(PeerEnvelope(to: envelope.to, message: .gossip(envelope.message)))
        }
        gossipEffects = GossipMachine.Effects()
    }

    mutating func call(_ endpoint: EndpointName, _ request: EndpointRequest) -> CallID {
        let id = CallID(ids.next())
        effects.calls.append(
            EndpointCall(id: id, endpoint: endpoint, request: request, deadline: settings.callDeadline))
        return id
    }

    private mutating func answered(_ id: CallID, _ result: Result<EndpointReply, EndpointFailure>) {
        if let login = loginCalls.removeValue(forKey: id) { return loginAnswered(login, result) }
        attemptEnded(id, result)
    }
}

extension NodeEvent {
    /// False for the most frequent events: consensus lets a login go on only by what it commits.
    fileprivate var concernsLogins: Bool {
        switch self {
        case .persisted, .logCallCompleted, .received(.raft, _), .received(.gossip, _): false
        default: true
        }
    }
}

/// Gives out numbers, from 1.
struct Counter: Sendable {
    private var last: UInt64 = 0
    mutating func next() -> UInt64 {
        last += 1
        return last
    }
}
