import ApplicationGateway
import ClusterModel
import ClusterTransport
import Dispatch
import Gossip
import KeyCatalog
import LogModel
import Logging
import ManagementModel
import NodeCore
import OperationWire
import Storage
import Synchronization
import TokenHostLink

// The shell around the pure node: one serial queue on which events go in, one after another, and effects are
// carried out. Nothing on this queue waits for anything: disks, links and token hosts have queues of their
// own and come back with events.

/// Drives one `Node`. Confined to `queue`.
final class NodeLoop: @unchecked Sendable {
    // Safe: every stored variable is touched only by code that runs on `queue`, which is serial; the
    // constants are Sendable themselves.

    let queue: DispatchQueue
    private var node: Node
    let logger: Logger
    let etcd: EtcdRuntime
    let access: AccessBoard
    let audit: AuditSpool
    let serviceGuard: ServiceGuard
    let components = ComponentStore()
    let monitor: ClusterMonitor
    private var outside: Outside?
    private var timer: (any DispatchSourceTimer)?
    private var waiting: [ClientRequestID: Waiting] = [:]
    private var routedCalls: [ClientRequestID: @Sendable (Result<EndpointReply, EndpointFailure>) -> Void] =
        [:]
    private var lastRequest: UInt64 = 0
    /// Runs on `queue` after a tick that has applied entries, whenever `look` is called, and at intervals for the
    /// periodic duties, so that an idle node costs next to nothing. Set before `start`.
    var onLook: (@Sendable (Node, _ isTimeForDuties: Bool) -> Void)?
    /// New HSMs for which an import has waited in vain. An entry ends when no import would wait for its HSM.
    var overdueEnrolments: Set<EndpointName> = []
    private var linkLog = LinkLog()
    private var wakeUps: UInt64 = 0
    private var pacer: TickPacer
    /// The period of `timer`, in ticks.
    private var timerTicks = 0
    /// The line of history that the other nodes are told of.
    private var toldLineage: UInt64?
    /// Writes down that the cluster goes on without this node's state. Set before `start`.
    var onOvertaken: (@Sendable () -> Void)?
    private var appliedAtLook: LogIndex?
    private static let wakeUpsBetweenDuties: UInt64 = 4
    /// Whom `runHere` has to send something when it is done; nil while it does not run.
    private var unflushed: [NodeID]?
    /// How many requests of clients are under way. Read from other threads.
    let requestsUnderWay = Atomic(0)
    /// `Node.isWitness` as of the last tick. Read from other threads.
    let isWitness = Atomic(false)
    private var roleObserver: (@Sendable (RoleSummary) -> Void)?
    /// Why this node has stopped taking part, or nil.
    private(set) var haltReason: String?
    private var isObsolete = false
    /// What the gateway was last told.
    private var toldCondition: NodeCondition?
    private var publishedUnusable: [EndpointName] = []

    /// The last tick, in nanoseconds of the monotonic clock; `Int64.max` once halted. Read from other threads.
    private let lastTick = Atomic<Int64>(.max)
    private static let longestSilence = Duration.seconds(5)

    /// Who waits for an answer of the cluster.
    private struct Waiting {
        var reply: @Sendable (ClientReply) -> Void
        var trace: String?
        var isChange: Bool
    }

    /// What carries out effects.
    struct Outside {
        var writer: DurableWriter
        var transport: ClusterTransport
        var hosts: EndpointHosts
        var gateway: ApplicationGateway
        var publisher: DirectoryPublisher
    }

    init(
        node: Node, etcd: EtcdRuntime, access: AccessBoard, audit: AuditSpool, serviceGuard: ServiceGuard,
        queue: DispatchQueue, logger: Logger
    ) {
        var node = node
        serviceGuard.restore(&node)
        self.node = node
        self.serviceGuard = serviceGuard
        self.etcd = etcd
        monitor = ClusterMonitor(node: node.settings.id)
        pacer = TickPacer(heartbeatTicks: node.settings.heartbeatTicks)
        self.access = access
        self.audit = audit
        access.publish(node.catalog)
        self.queue = queue
        self.logger = logger
        isWitness.store(node.isWitness, ordering: .relaxed)
    }

    // MARK: Life

    func start(_ outside: Outside, onRole: @escaping @Sendable (RoleSummary) -> Void) {
        dispatchPrecondition(condition: .onQueue(queue))
        self.outside = outside
        if node.settings.isWitness {
            outside.gateway.rejectApplications("node \(node.settings.id) is a witness; use another node")
        }
        applyRevocations()
        guardService()
        publishCondition()
        roleObserver = onRole
        let timer = DispatchSource.makeTimerSource(queue: queue)
        self.timer = timer
        scheduleTicks()
        lastTick.store(Clock.moment.now.nanoseconds, ordering: .relaxed)
        timer.setEventHandler { [weak self] in
            self?.lastTick.store(Clock.moment.now.nanoseconds, ordering: .relaxed)
            guard let self else { return }
            wakeUps += 1
            if !waiting.isEmpty || !routedCalls.isEmpty || toldCondition?.isHealthy != true {
                pacer.noteActivity()
            }
            for _ in 0..<pacer.wake() { take(.tick) }
            isWitness.store(node.isWitness, ordering: .relaxed)
            if node.lineage != toldLineage, let transport = self.outside?.transport {
                updatePeers(of: transport)
            }
            if haltReason == nil {
                guardService()
                serviceGuard.consultQuorum(through: self, latestWithdrawal: node.withdrawals.latest)
            }
            publishCondition()
            let isTimeForDuties = wakeUps % Self.wakeUpsBetweenDuties == 0
            guard isTimeForDuties || node.appliedIndex != appliedAtLook else { return }
            look(isTimeForDuties: isTimeForDuties)
        }
        timer.activate()
        etcd.check(self)
    }

    /// Brings the directory up to date, which otherwise follows the log at the next tick.
    func look(isTimeForDuties: Bool = false) {
        appliedAtLook = node.appliedIndex
        onLook?(node, isTimeForDuties)
    }

    private func scheduleTicks() {
        guard let timer, timerTicks != pacer.interval else { return }
        timerTicks = pacer.interval
        let period = DispatchTimeInterval.milliseconds(timerTicks * Int(node.settings.tick.wholeMilliseconds))
        timer.schedule(deadline: .now() + period, repeating: period, leeway: .milliseconds(2))
    }

    /// Takes no further part in the cluster; clients are told why. After a failure, the node also stops serving unless
    /// it is the only member, because it would not learn of withdrawals.
    func halt(_ reason: String, isFailure: Bool = true) {
        dispatchPrecondition(condition: .onQueue(queue))
        guard haltReason == nil else { return }
        haltReason = reason
        logger.log(level: isFailure ? .critical : .info, "this node has halted: \(reason)")
        if isObsolete {
            guardService(failure: .obsolete)
        } else if isFailure, node.log.configuration.members != [node.settings.id] {
            guardService(failure: .halted)
        }
        timer?.cancel()
        timer = nil
        lastTick.store(.max, ordering: .relaxed)
        let error = ClientRefusal.storageFailed(reason)
        for (id, client) in waiting {
            client.reply(
                .refused(client.isChange && !node.isUnsent(id) ? error.afterUnansweredAttempt : error))
        }
        waiting = [:]
        for completion in routedCalls.values {
            completion(.failure(EndpointFailure(.tokenHostLost, detail: reason)))
        }
        routedCalls = [:]
        publishCondition()
        roleObserver?(summary)
        let transport = outside?.transport
        // `stop` waits for descriptors to close, and must not do so on the queue that events are delivered on.
        DispatchQueue.global().async { transport?.stop() }
    }

    /// True while ticks arrive. May be called from any thread.
    var isResponsive: Bool {
        let last = Instant(nanoseconds: lastTick.load(ordering: .relaxed))
        return last.nanoseconds == .max || Clock.moment.now - last < Self.longestSilence
    }

    // MARK: Events

    func take(_ event: NodeEvent) {
        dispatchPrecondition(condition: .onQueue(queue))
        guard haltReason == nil else { return }
        var effects = NodeEffects()
        node.step(event, at: Clock.moment, into: &effects)
        if case .snapshotInstalled = event { access.publish(node.catalog) }
        pacer.note(event, effects)
        scheduleTicks()
        carryOut(effects)
    }

    func take(_ event: TransportEvent) {
        switch event {
        case .linkUp(let peer):
            linkLog.linked(peer)
            logger.info("link up", metadata: ["peer": "\(peer)"])
            outside?.gateway.linkChanged(peer, isUp: true)
            take(.linkChanged(peer, isUp: true))
            share(components.all, with: [peer])
        case .linkDown(let peer, let reason):
            logger.warning("link down: \(reason)", metadata: ["peer": "\(peer)", "reason": "\(reason.name)"])
            outside?.gateway.linkChanged(peer, isUp: false)
            monitor.forget(peer)
            take(.linkChanged(peer, isUp: false))
        case .frame(let frame, let peer) where frame.kind == RelayMessage.kind:
            // A removed node keeps its link, so that it can learn of its removal, but may not use keys.
            if node.sharesSecrets(with: peer) { outside?.gateway.receive(frame.payload, from: peer) }
        case .frame(let frame, let peer) where frame.kind == ComponentStore.frameKind:
            if node.sharesSecrets(with: peer), let held = ComponentStore.Held(payload: frame.payload) {
                components.add(held)
            }
        case .frame(let frame, let peer) where frame.kind == NodeReport.frameKind:
            if node.log.configuration.isMember(peer) { monitor.receive(frame.payload, from: peer) }
        case .frame(let frame, let peer): take(frame, from: peer)
        case .rejected(_, .overtakenLineage), .dialFailed(_, _, .overtakenLineage): overtaken()
        case .rejected(let remote, let reason):
            linkLog.rejected(remote, reason, at: Clock.moment.now, logger)
        case .dialFailed(let peer, let remote, let reason):
            linkLog.failed(peer, at: remote, reason, at: Clock.moment.now, logger)
        }
    }

    /// The other nodes have been recovered without this one, or from a backup: what it would vote for or acknowledge is
    /// of a cluster that was given up.
    private func overtaken() {
        guard haltReason == nil else { return }
        isObsolete = true
        halt(StoppedNode.overtakenText)
        onOvertaken?()
    }

    private func guardService(failure: ServiceOutage? = nil) {
        if let outside { serviceGuard.update(&node, failure: failure, outside) }
    }

    func forgetWithdrawals(after index: LogIndex) { node.forgetWithdrawals(after: index) }

    private func publishRoutes() {
        // A halted node would not notice a recovery, so the health pages decide alone.
        let unusable: [EndpointName] = haltReason == nil ? node.unusableEndpoints : []
        guard unusable != publishedUnusable, let outside else { return }
        publishedUnusable = unusable
        outside.gateway.update(unusableEndpoints: unusable)
    }

    private func publishCondition() {
        publishRoutes()
        var condition = NodeCondition(lineage: outside?.publisher.lineage, isHealthy: health == .healthy)
        // The publisher follows a new lineage a moment later.
        if condition.lineage == node.withdrawals.lineage { condition.policy = serviceGuard.policy }
        guard condition != toldCondition else { return }
        toldCondition = condition
        outside?.gateway.update(condition)
    }

    private func take(_ frame: Frame, from peer: NodeID) {
        do {
            guard let message = try PeerMessage.decode(kind: frame.kind, payload: frame.payload) else {
                return logger.debug("skipped a frame of an unknown kind", metadata: ["peer": "\(peer)"])
            }
            if case .request(let forwarded) = message { log(forwarded, from: peer) }
            take(.received(message, from: peer))
        } catch {
            logger.warning(
                "skipped an invalid frame", metadata: ["peer": "\(peer)", "kind": "\(frame.kind)"])
        }
    }

    /// One line under the trace of the client whose request another node has passed on. Front ends change cards by the
    /// thousand, and the audit has that.
    private func log(_ forwarded: ForwardedRequest, from peer: NodeID) {
        guard let trace = forwarded.trace, Hex.decode(trace)?.count == 16 else { return }
        let isOfCards = if case .credentials = forwarded.request { true } else { false }
        logger.log(
            level: forwarded.request.isWrite && !isOfCards ? .info : .debug,
            "request forwarded by node \(peer)",
            metadata: [
                "peer": "\(peer)", "request-id": "\(forwarded.origin?.requestID?.description ?? "-")",
                "trace-id": "\(trace)",
            ])
    }

    /// Asks the cluster. `reply` is called exactly once.
    func ask(
        _ request: ClientRequest, fresh: Identifier128, origin: RequestOrigin? = nil, trace: String? = nil,
        reply: @escaping @Sendable (ClientReply) -> Void
    ) -> ClientRequestID {
        dispatchPrecondition(condition: .onQueue(queue))
        lastRequest += 1
        let id = ClientRequestID(lastRequest)
        if let haltReason {
            reply(.refused(.storageFailed(haltReason)))
            return id
        }
        waiting[id] = Waiting(reply: reply, trace: trace, isChange: !request.isRead)
        var fresh = fresh
        if case .objects(.generate, let requestID) = request { fresh = requestID.operation(from: fresh) }
        take(.request(request, id: id, freshIdentifier: fresh, origin: origin))
        return id
    }

    func cancel(_ id: ClientRequestID) {
        waiting.removeValue(forKey: id)?.reply(.refused(.timedOut))
        take(.cancelled(id))
    }

    // MARK: Effects

    private func carryOut(_ effects: NodeEffects) {
        guard let outside else { return }
        if let fatal = effects.fatal { return halt(fatal) }
        outside.writer.persist(effects.persist)
        etcd.execute(effects.logCalls, for: self)
        for envelope in effects.send { send(traced(envelope), through: outside.transport) }
        outside.writer.record(effects.applied)
        // Before replies are given: whoever hears that an account was made may use it at once.
        if !effects.applied.isEmpty || effects.installSnapshot != nil, access.publish(node.catalog) {
            applyRevocations()
        }
        if let metadata = effects.takeSnapshot { outside.writer.takeSnapshot(metadata) }
        if let snapshot = effects.installSnapshot { outside.writer.install(snapshot) }
        // Before calls are made: an endpoint may just have come.
        if effects.endpointsChanged { outside.hosts.follow(node.servedEndpoints) }
        for call in effects.calls { make(call) }
        for (id, reply) in effects.replies { waiting.removeValue(forKey: id)?.reply(reply) }
        for (id, result) in effects.callResults { routedCalls.removeValue(forKey: id)?(result) }
        for notice in effects.notices { log(notice) }
        if effects.peersChanged { updatePeers(of: outside.transport) }
        if effects.roleChanged { roleObserver?(summary) }
    }

    private func applyRevocations() {
        outside?.transport.update(revoked: access.revoked)
        outside?.gateway.update(revoked: access.revoked)
    }

    /// Copies key components into the memory of other members, except witnesses; nil means all of them.
    func share(_ held: [ComponentStore.Held], with peers: [NodeID]? = nil) {
        for peer in node.log.configuration.members
        where peer != node.settings.id && peers?.contains(peer) != false && node.mayHoldComponents(peer) {
            for one in held {
                _ = outside?.transport.send(
                    Frame(kind: ComponentStore.frameKind, payload: one.payload), to: peer)
            }
        }
    }

    /// A client's request takes its trace along.
    private func traced(_ envelope: PeerEnvelope) -> PeerEnvelope {
        guard case .request(var forwarded) = envelope.message,
            let trace = waiting[ClientRequestID(forwarded.sequence)]?.trace
        else { return envelope }
        forwarded.trace = trace
        return PeerEnvelope(to: envelope.to, message: .request(forwarded))
    }

    private func updatePeers(of transport: ClusterTransport) {
        do {
            toldLineage = node.lineage
            try transport.updatePeers(PeerAddress.of(node.peerRecords), lineage: toldLineage)
        } catch {
            logger.error("cannot update the peer connections after a membership change: \(error)")
        }
    }

    /// Batches are durable: their messages may leave now, from whatever thread this is.
    /// - Parameter isAlone: Nothing else is going on: they are sent on this thread.
    static func release(_ batches: [NodeEffects.Write], through transport: ClusterTransport, isAlone: Bool) {
        for envelope in batches.flatMap(\.thenSend) {
            let message = PeerEnvelope(envelope)
            guard enqueue(message, in: transport) else { continue }
            if isAlone { transport.flush(envelope.to) } else { transport.flushSoon(envelope.to) }
        }
    }

    /// True when the message has to be flushed.
    private static func enqueue(_ envelope: PeerEnvelope, in transport: ClusterTransport) -> Bool {
        guard let (kind, payload) = try? envelope.message.encoded() else { return false }
        // A full queue or a missing link loses the message; consensus and gossip repeat what matters.
        return transport.enqueue(Frame(kind: kind, payload: payload), to: envelope.to) ?? false
    }

    private func send(_ envelope: PeerEnvelope, through transport: ClusterTransport) {
        guard Self.enqueue(envelope, in: transport) else { return }
        if unflushed == nil { transport.flushSoon(envelope.to) } else { unflushed?.append(envelope.to) }
    }

    /// Does something on the node's queue, but on this thread, and sends on it what comes of that. For what comes
    /// alone: every thread that is woken costs more than the work itself. What comes in numbers waits in the queue and
    /// is done in one go. The queue's work never waits for anything, so this takes as long as a step or two.
    func runHere(_ body: (NodeLoop) -> Void) {
        let (transport, peers) = queue.sync {
            unflushed = []
            body(self)
            defer { unflushed = nil }
            return (outside?.transport, unflushed ?? [])
        }
        for peer in peers { transport?.flush(peer) }
    }

    private func make(_ call: EndpointCall) {
        self.call(call.endpoint, call.request, for: call.peer, deadline: call.deadline) { result in
            self.queue.async { self.take(.answered(call.id, result)) }
        }
    }

    /// The last step of `call`.
    func callHost(
        _ endpoint: EndpointName, _ request: EndpointRequest, pinned: [TransportPublicKey],
        deadline: Duration,
        completion: @escaping @Sendable (Result<EndpointReply, EndpointFailure>) -> Void
    ) {
        dispatchPrecondition(condition: .onQueue(queue))
        guard let outside, haltReason == nil else {
            let failure = EndpointFailure(.tokenHostLost, detail: "this node has halted")
            return queue.async { completion(.failure(failure)) }
        }
        outside.hosts.call(endpoint, request, pinned: pinned, deadline: deadline, completion: completion)
    }

    /// Calls an endpoint through the token host of `via`, or over the best route when that is nil. The vault is always
    /// this node's own. `completion` runs exactly once, on some queue.
    func route(
        _ endpoint: EndpointName, _ request: EndpointRequest, via: NodeID?, deadline: Duration,
        completion: @escaping @Sendable (Result<EndpointReply, EndpointFailure>) -> Void
    ) {
        guard via != node.settings.id, endpoint != .vault, outside != nil, haltReason == nil else {
            return call(endpoint, request, deadline: deadline, completion: completion)
        }
        lastRequest += 1
        let id = ClientRequestID(lastRequest)
        routedCalls[id] = completion
        take(.call(endpoint, request, via: via, deadline: deadline, id: id))
    }

    /// A token host has something to say. What belongs to an earlier life of the endpoint comes too late.
    func take(_ state: TokenHostState, of endpoint: ServedEndpoint) {
        guard node.servedEndpoints.contains(endpoint) else { return }
        take(.tokenHost(endpoint.name, state))
        publishRoutes()
    }

    private func log(_ notice: Notice) {
        let level: Logger.Level =
            switch notice.level {
            case .info: .info
            case .warning: .warning
            case .alarm: .critical
            }
        logger.log(
            level: level, "\(notice.text)",
            metadata: notice.fields.mapValues { Logger.MetadataValue.string($0) })
    }

    // MARK: Views

    /// The node as it is now. A value: it can leave the queue.
    var snapshot: Node {
        dispatchPrecondition(condition: .onQueue(queue))
        return node
    }

    var catalog: Catalog { node.catalog }
    var endpointNames: [EndpointName] {
        node.endpointNames.filter { node.catalog.endpoints[$0]?.takesPart != false }
    }
    var isLeading: Bool { node.isLeader }
    var health: NodeHealth { isObsolete ? .obsolete : haltReason != nil ? .halted : node.health }
    var lacksQuorum: Bool { node.lacksQuorum }
    var isRemoved: Bool { node.isRemoved }

    var summary: RoleSummary {
        RoleSummary(
            role: node.log.role, term: node.log.term, leader: node.log.leader,
            health: health, haltReason: haltReason)
    }
}

/// What a service manager is told of a node.
package struct RoleSummary: Hashable, Sendable {
    /// What the node is.
    package var role: LogRole
    package var term: Term
    /// The leader it knows.
    package var leader: NodeID?
    package var health: NodeHealth
    /// Why the node does not take part any more, if so.
    package var haltReason: String?

    /// One line, for sd_notify's STATUS.
    package var statusLine: String {
        if let haltReason { return "halted: \(haltReason)" }
        if health == .removed { return "removed from the cluster: stop this node" }
        let following = leader.map { role == .leader ? "" : ", leader is node \($0)" } ?? ", no leader"
        let storage =
            switch health {
            case .diskFull: "; disk full: read-only until space is freed"
            case .diskStalled: "; disk stalled: read-only until it completes writes"
            default: ""
            }
        return "\(role.rawValue) in term \(term)\(following)\(storage)"
    }
}
