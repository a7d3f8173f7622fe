import ClusterModel
import KeyCatalog
import NodeCore
import Synchronization
import TokenHostLink

// Passes what the token hosts have counted to the audit log and, in batches, to the catalog. Without a quorum the use
// counts accumulate in memory.

final class ActivityRecorder: Sendable {
    private struct Name: Hashable {
        var key: OperationID
        var user: String
    }

    private struct State {
        var counts: [Name: KeyUseCount] = [:]
        var hasOlderProvider = false
        var isSending = false
        var nextBatch = ContinuousClock.now
    }

    private static let interval = Duration.seconds(10)
    private static let batchSize = 1_000
    private static let apiUser = "(API)"
    private static let anonymousUser = "(no login)"

    private let loop: NodeLoop
    private let state = Mutex(State())

    let results: ResultReporter
    let keys: KeyActivityRecorder

    init(loop: NodeLoop) {
        self.loop = loop
        results = ResultReporter(loop: loop)
        keys = KeyActivityRecorder(loop: loop)
    }

    /// Counts an operation that did not pass through a token host's data path.
    func recordAPIUse(of key: OperationID) { add(1, key, Self.apiUser) }

    func record(_ vitals: TokenHostVitals, on endpoint: EndpointName) {
        loop.monitor.record(vitals, of: endpoint)
        guard let activity = vitals.activity else { return }
        // A token host speaks for its own HSM only.
        results.record((activity.results ?? []).filter { $0.endpoint == endpoint })
        for (use, count) in activity.uses where use.isCheck != true {
            add(count, use.key, use.caller.map { $0.user ?? Self.anonymousUser } ?? Self.apiUser)
        }
        for (event, count) in activity.events ?? [:] {
            keys.record(
                event.key, deniedUse: event.deniedUse, actor: event.caller.actor, source: event.caller.source,
                count: count)
        }
        if activity.hasOlderProvider { state.withLock { $0.hasOlderProvider = true } }
        for (caller, count) in activity.failedLogins {
            loop.audit.record(
                AuditEvent(
                    .failedLogin, actor: caller.user == nil ? AuditEvent.unknownActor : caller.actor,
                    action: "application.login", subject: caller.loginFailure ?? "",
                    outcome: "refused: invalid-credentials", source: caller.source, count: count))
        }
        loop.queue.async { [loop] in
            for (use, count) in activity.uses {
                // The API records its own callers.
                guard let caller = use.caller, let key = loop.catalog.keys[use.key] else { continue }
                // The caller decides what is a repetition, so those are recorded too.
                loop.audit.record(
                    AuditEvent(
                        .keyUse, actor: caller.actor, action: use.isCheck == true ? "key.check" : "key.use",
                        subject: loop.catalog.auditName(of: key), source: caller.source, count: count))
            }
        }
    }

    /// Names the sender of a request that a token host was serving when it crashed.
    func record(_ crash: CrashRecord, on endpoint: EndpointName) {
        let mechanism = crash.mechanism.map { ", mechanism 0x" + String($0, radix: 16, uppercase: true) }
        record(
            .crash(
                "endpoint \(endpoint)\(mechanism ?? "")", by: crash.sender?.actor ?? "node",
                from: crash.sender?.source, isCertain: crash.isCertain))
    }

    func record(_ event: AuditEvent) { loop.audit.record(event) }

    private func add(
        _ count: Int, _ key: OperationID, _ user: String, at time: Int64 = Clock.wallClockSeconds
    ) {
        state.withLock { state in
            let name = Name(key: key, user: user)
            let known = state.counts[name]
            state.counts[name] = KeyUseCount(
                key: key, user: user, count: (known?.count ?? 0) &+ UInt64(clamping: count),
                lastUsedAt: max(time, known?.lastUsedAt ?? 0))
        }
    }

    /// Sends what is due. Called on the node's queue.
    func flush(_ node: Node) {
        results.flush(node)
        keys.flush(node)
        let command: PartitionCommand? = state.withLock { state in
            let isNews = state.hasOlderProvider && !node.catalog.partitions.hasOlderProvider
            guard !state.isSending, isNews || !state.counts.isEmpty && state.nextBatch <= .now,
                node.reachesMajority
            else { return nil }
            (state.isSending, state.hasOlderProvider) = (true, false)
            if isNews { return .noteOlderProvider }
            let batch = Array(state.counts.keys.prefix(Self.batchSize)).compactMap {
                state.counts.removeValue(forKey: $0)
            }
            state.nextBatch = .now + (state.counts.isEmpty ? Self.interval : .seconds(1))
            return .recordUse(batch)
        }
        guard let command else { return }
        loop.queue.async { [self] in
            _ = loop.ask(.change(.partitions(command, .fresh())), fresh: .fresh()) { [self] reply in
                if case .refused = reply, case .recordUse(let batch) = command {
                    for use in batch { add(Int(clamping: use.count), use.key, use.user, at: use.lastUsedAt) }
                }
                state.withLock { $0.isSending = false }
            }
        }
    }
}

extension AuditEvent {
    static func crash(_ subject: String, by actor: String, from source: String?, isCertain: Bool = true)
        -> AuditEvent
    {
        AuditEvent(
            .rejection, actor: actor, action: "token-host.crash", subject: subject,
            outcome: isCertain ? "failed: crashed the module" : "failed: in progress at a crash",
            source: source)
    }
}
