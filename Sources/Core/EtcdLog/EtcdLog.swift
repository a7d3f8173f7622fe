import ClusterModel
import KeyCatalog
import LogModel
import NodeCore

// The replicated log on an external etcd. Like the built-in engine, it is a state machine without I/O. The lease only
// decides when another node may lead. Safety rests on transactions, which compare the leader key and the end of the log
// on every write. See docs/design/etcd.md.

package struct EtcdLog: ReplicatedLog {
    /// Why a call was made.
    enum Purpose: Sendable {
        case poll, watch, grant, renewal, leaseTime, fetch, append, download, upload, trim
        /// A write whose effect the next poll shows.
        case announcement
    }

    let cluster: String
    let settings: NodeSettings
    let controlPlane: ControlPlane
    var local: LocalCopy
    package private(set) var isImpeded = false

    var calls: [UInt64: Purpose] = [:]
    private var lastCall: UInt64
    /// Advances with ticks, so that a node does not blame etcd for its own pause.
    private(set) var clock = Duration.zero
    private var wallClock: Int64 = 0
    var pollDue = Duration.zero
    private var renewalDue = Duration.zero
    private var polledAt = Duration.zero
    /// The end of the local log when the last poll was sent. The watch may overtake the poll's result.
    private(set) var endAtPoll = LogPosition.start
    var lease: Int64?
    /// What etcd granted for the latest leader key. It is read again for each new lease, and after an interruption.
    private(set) var leaseTime = Duration.seconds(EtcdLimits.leaseSeconds)
    private var timedLease: Int64?

    /// The result of the last poll.
    var prefix: PrefixState?
    /// Whether that poll has shown the local log to be a prefix of etcd's.
    var sharesHistory: Bool = false
    var reads: PendingReads = PendingReads()
    var leadership: Leadership?
    var upload: Upload?
    var download: Download?
    var reports: [NodeID: (report: ControlPlaneReport, at: Duration)] = [:]
    /// Since when a leader of an earlier generation has been seen without interruption.
    var occupiedSince: Duration?
    var isOccupied = false

    private var connectionProblem: String?
    private var lastFailure: String?
    var contentProblem: String?
    var writeProblem: String?

    var effects = NodeEffects()
    var events: [LogEvent] = []
    private var reportedRole: RoleChange?
    private var reportedOutage: String?

    package init(cluster: String, _ start: LogStart) {
        self.cluster = cluster
        settings = start.settings
        controlPlane = start.controlPlane
        local = LocalCopy(start)
        // Results of an earlier engine's calls may still arrive.
        var generator = SeededGenerator(seed: start.seed)
        lastCall = generator.next() >> 1
    }

    // MARK: Requests and events

    package mutating func take(_ request: LogRequest, at moment: Moment, into effects: inout NodeEffects) {
        swap(&self.effects, &effects)
        defer { swap(&self.effects, &effects) }
        wallClock = moment.wallClock
        switch request {
        case .propose(let command, let token): propose(.command(command), token)
        case .proposeMembers(let members, let token): propose(.configuration(members), token)
        case .confirmRead(let token): confirmRead(token)
        case .transferLeadership(let target):
            if role == .leader, target != settings.id, configuration.isVoter(target) {
                leadership?.successor = target
            }
        case .maintain: tick()
        case .received(.controlPlane(let report), let peer):
            reports[peer] = (report, clock)
            if role == .leader, report.isFollowing, configuration.learners.contains(peer) {
                events.append(.memberCaughtUp(peer))
            }
        case .linkChanged(let peer, _): reports[peer] = nil
        case .persisted(let token): local.persisted(token)
        case .snapshotTaken(let metadata): local.compacted(metadata)
        case .snapshotInstalled(let metadata): installed(metadata)
        case .storageImpeded(let isFull): isImpeded = isFull
        case .completed(let result):
            if let result = result as? EtcdResult { complete(result) }
        case .stop:
            resign()
            stopWatch()
        case .tick, .poll, .readmit, .received: break
        }
    }

    package mutating func nextEvents(
        catalog: Catalog, appliedIndex: LogIndex, at moment: Moment, into effects: inout NodeEffects
    ) -> [LogEvent] {
        swap(&self.effects, &effects)
        defer { swap(&self.effects, &effects) }
        let durable = local.takeDurable()
        for entry in durable { events.append(.committed(entry)) }
        // The election may have been put off until these entries were applied.
        if !durable.isEmpty, leader == nil { pollDue = clock }
        if events.isEmpty {
            advanceLeadership()
            encodeIfDue(catalog)
        }
        reportChanges()
        defer { events = [] }
        return events
    }

    private mutating func reportChanges() {
        let change = RoleChange(role: role, term: term, leader: leader)
        if change != reportedRole { events.append(.roleChanged(change)) }
        reportedRole = change
        let outage = outage
        guard outage != reportedOutage else { return }
        reportedOutage = outage
        effects.notice(outage == nil ? .info : .warning, outage ?? "the control plane in etcd is available")
    }

    package mutating func beginCompaction() -> SnapshotMetadata? {
        download == nil ? local.beginCompaction() : nil
    }

    package func storedState(appliedIndex: LogIndex) -> RecoveredState? {
        guard local.unapplied.isEmpty, download?.catalog == nil else { return nil }
        return RecoveredState(
            hardState: local.hardState, snapshot: local.isEmpty ? nil : local.applied,
            initialConfiguration: VoterConfiguration(voters: []))
    }

    // MARK: Calls

    private mutating func tick() {
        clock += settings.tick
        if !local.hasWritten, !local.isEmpty { store([]) }
        if clock - polledAt > longestSilence, connectionProblem == nil {
            disconnected(lastFailure ?? "etcd does not respond, or has no quorum")
        }
        if clock >= pollDue { poll() }
        // A renewal does not wait for the previous one, which may have gone to a member that hangs.
        if let lease, clock >= renewalDue {
            renewalDue = clock + EtcdLimits.pollPeriod
            call(.renewLease(lease), for: .renewal)
        }
    }

    mutating func call(_ request: EtcdCall.Request, for purpose: Purpose?) {
        lastCall += 1
        calls[lastCall] = purpose
        effects.logCalls.append(EtcdCall(id: lastCall, request: request))
    }

    mutating func run(_ transaction: EtcdTransaction, for purpose: Purpose?) {
        call(.transaction(transaction), for: purpose)
    }
    func isPending(_ purpose: Purpose) -> Bool { calls.values.contains(purpose) }
    /// Ignores the results of these calls.
    mutating func forget(_ purposes: Purpose...) { calls = calls.filter { !purposes.contains($0.value) } }
    mutating func store(_ entries: [LogEntry]) { effects.persist.append(local.append(entries)) }

    mutating func poll() {
        guard !isPending(.poll), role != .candidate else { return }
        pollDue = clock + EtcdLimits.pollPeriod
        endAtPoll = local.end
        reads.beginConfirmation()
        run(
            EtcdTransaction(
                success: [.read(Key.polled), .read(.key(Key.end(of: endAtPoll.term)))], timeout: .seconds(1)),
            for: .poll)
    }

    /// Polls at once. A poll in flight may predate a change that this node knows of.
    mutating func pollAgain() {
        forget(.poll)
        poll()
    }

    private mutating func complete(_ result: EtcdResult) {
        guard let purpose = calls.removeValue(forKey: result.id) else { return }
        switch (purpose, result.response) {
        case (_, .failed(let failure)): failed(purpose, failure)
        case (.poll, .transaction(_, let revision, let values)):
            // etcd may have elected a leader meanwhile, which extends all leases.
            if clock - polledAt > leaseTime / 2 + EtcdLimits.pollPeriod {
                (occupiedSince, timedLease) = (nil, nil)
            }
            (polledAt, connectionProblem, lastFailure) = (clock, nil, nil)
            guard let state = PrefixState(values, revision: revision) else { return suspend(Problem.invalid) }
            if let held = state.leader?.lease, held != timedLease {
                timedLease = held
                call(.readLeaseTime(held), for: .leaseTime)
            }
            if leadership == nil { follow(state) } else { confirmLeadership(state) }
            if !reads.waiting.isEmpty { poll() }
        case (.watch, .changes(let changes)):
            calls[result.id] = .watch
            watched(changes)
        case (.grant, .lease(let granted?)):
            (lease, renewalDue) = (granted, clock + EtcdLimits.pollPeriod)
            pollAgain()
        case (.leaseTime, let response):
            if case .leaseTime(let granted?) = response { leaseTime = granted }
        case (_, .lease(nil)): resign()
        case (.fetch, .transaction(_, let revision, let values)): fetched(values, revision: revision)
        case (.append, .transaction(let succeeded, _, let values)): appended(succeeded, values)
        case (.download, let response): continueDownload(response)
        case (.upload, let response): continueUpload(response)
        case (.trim, _): trim()
        case (.announcement, _):
            writeProblem = nil
            pollAgain()
        default: break
        }
    }

    private mutating func failed(_ purpose: Purpose, _ failure: EtcdFailure) {
        switch purpose {
        case .poll:
            lastFailure = failure.reason
            if !failure.isTransient || connectionProblem != nil { disconnected(failure.reason) }
        case .append where failure.isTransient: leadership?.retryAt = clock + settings.tick * 4
        case .upload where leadership != nil: abandonUpload(failure.reason)
        case .append, .grant, .announcement, .upload:
            if !failure.isTransient { writeProblem = failure.reason }
            resign()
        case .download:
            download = nil
            if !failure.isTransient { contentProblem = failure.reason }
        case .leaseTime: if failure.isTransient { timedLease = nil }
        case .watch, .renewal, .fetch, .trim: break
        }
    }

    private mutating func disconnected(_ reason: String) {
        (connectionProblem, writeProblem) = (reason, nil)
        resign()
        stopWatch()
    }

    /// Neither leads nor follows until the content of the prefix changes.
    mutating func suspend(_ problem: String) {
        contentProblem = problem
        resign()
        stopWatch()
    }

    /// Returns the lease, or requests one and polls again when it arrives.
    mutating func requireLease() -> Int64? {
        if lease == nil, !isPending(.grant) {
            call(.grantLease(seconds: EtcdLimits.leaseSeconds), for: .grant)
        }
        return lease
    }

    mutating func releaseLease() {
        if let lease { call(.revokeLease(lease), for: nil) }
        lease = nil
        forget(.grant, .renewal)
    }

    /// Longer than an election in etcd, which takes up to twice its election timeout.
    var longestSilence: Duration { leaseTime * 3 / 2 }

    func nextTerm(after term: Term) -> Term { max(term, local.highest.term).next(atSecond: wallClock) }

    // MARK: Status

    var generation: Generation { Generation(lineage: configuration.lineage ?? 0, epoch: controlPlane.epoch) }

    private var outage: String? {
        if let problem = connectionProblem ?? writeProblem ?? contentProblem { return problem }
        return local.isEmpty || configuration.isMember(settings.id) ? nil : Problem.notMember(settings.id)
    }

    package var role: LogRole { leadership.map { $0.isElected ? .leader : .candidate } ?? .follower }
    package var term: Term { local.end.term }
    package var leader: NodeID? {
        if role == .leader { return settings.id }
        guard let record = prefix?.leader, record.kind == .leader, record.node != settings.id, outage == nil
        else { return nil }
        return record.node
    }
    package var commitIndex: LogIndex { local.end.index }
    package var lastIndex: LogIndex { leadership?.lastIndex ?? commitIndex }
    package var configuration: VoterConfiguration { local.applied.configuration }
    package var configurationIndex: LogIndex { local.configurationIndex }
    package var transferTarget: NodeID? { leadership?.successor }

    package var condition: LogCondition {
        var condition = LogCondition()
        condition.outage = outage
        if local.isEmpty, !settings.voters.isEmpty {
            condition.bootstrapAwaits = settings.voters.filter { $0 != settings.id }
        }
        return condition
    }

    package var peers: [PeerStatus] {
        guard role == .leader else { return [] }
        return configuration.members.filter { $0 != settings.id }.map { id in
            let report = reports[id]?.report
            return PeerStatus(
                id: id, matchIndex: report?.appliedIndex ?? .zero,
                flow: report?.isFollowing == true ? .replicate : .probe,
                isVoter: configuration.isVoter(id),
                silentTicks: Int((clock - (reports[id]?.at ?? .zero)) / settings.tick),
                hasAnswered: report?.isFollowing == true, isFull: report?.isFull == true)
        }
    }

    /// etcd extends all leases when it elects a leader of its own.
    package var electionDelay: Duration { leaseTime * 2 }
    package func quorum(of voters: Int) -> Int { 1 }
    package func isResponsive(_ peer: PeerStatus) -> Bool {
        peer.hasAnswered && settings.tick * peer.silentTicks < .seconds(1)
    }
    package func hasAnsweredPoll(_ peer: NodeID) -> Bool { true }
    package func entry(at index: LogIndex) -> LogEntry? { local.unapplied.first { $0.index == index } }
    package func term(at index: LogIndex) -> Term? {
        index == local.applied.lastIndex ? local.applied.lastTerm : entry(at: index)?.term
    }
}
