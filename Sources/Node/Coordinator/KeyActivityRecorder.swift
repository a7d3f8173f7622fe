import ClusterModel
import KeyCatalog
import NodeCore
import Synchronization

// Records exports and denied uses in the audit log and, in batches, in the keys' histories. The audit log's copy is
// stored on disk; the batches are only in memory until a leader accepts them.

final class KeyActivityRecorder: Sendable {
    private struct Name: Hashable {
        var kind: KeyEvent.Kind
        var key: OperationID
        var subject: String
        var actor: String?
    }

    private struct State {
        var pending: [Name: KeyActivity] = [:]
        var isSending = false
        var nextBatch = ContinuousClock.now
    }

    private static let interval = Duration.seconds(5)
    private static let batchSize = 200
    /// Beyond this many entries, activity is counted for its key without details.
    private static let detailedEntries = 10_000

    private let loop: NodeLoop
    private let state = Mutex(State())

    init(loop: NodeLoop) { self.loop = loop }

    /// - Parameter deniedUse: Nil for an export.
    func record(_ key: OperationID, deniedUse: String?, actor: String, source: String?, count: Int = 1) {
        var activity = KeyActivity(
            deniedUse == nil ? .exported : .denied, key: key, subject: deniedUse ?? "", actor: actor,
            at: Clock.wallClockSeconds)
        activity.count = UInt64(clamping: count)
        add(activity)
        loop.queue.async { [loop] in
            guard let record = loop.catalog.keys[key] else { return }
            let subject = loop.catalog.auditName(of: record)
            // Not a `rejection`, so that an application cannot crowd out the API's rejections.
            let event =
                deniedUse.map {
                    AuditEvent(
                        .keyUse, actor: actor, action: "key.denied", subject: subject,
                        outcome: "refused: \($0)",
                        source: source, count: count)
                }
                ?? AuditEvent(
                    .disclosure, actor: actor, action: "key.export", subject: subject, source: source,
                    count: count)
            loop.audit.record(event)
        }
    }

    private func add(_ activity: KeyActivity) {
        state.withLock { state in
            var total = activity
            var name = Name(kind: total.kind, key: total.key, subject: total.subject, actor: total.actor)
            if state.pending[name] == nil, state.pending.count >= Self.detailedEntries {
                (total.subject, total.actor) = ("several", nil)
                (name.subject, name.actor) = (total.subject, total.actor)
            }
            if let known = state.pending[name] {
                total.count &+= known.count
                total.firstAt = min(total.firstAt, known.firstAt)
                total.lastAt = max(total.lastAt, known.lastAt)
            }
            state.pending[name] = total
        }
    }

    /// Sends what is due. Called on the node's queue.
    func flush(_ node: Node) {
        let batch: [KeyActivity] = state.withLock { state in
            guard !state.pending.isEmpty, !state.isSending, state.nextBatch <= .now, node.reachesMajority,
                node.catalog.hasKeySafeguards
            else { return [] }
            state.isSending = true
            let batch = Array(state.pending.keys.prefix(Self.batchSize)).compactMap {
                state.pending.removeValue(forKey: $0)
            }
            state.nextBatch = .now + (state.pending.isEmpty ? Self.interval : .seconds(1))
            return batch.sorted { $0.firstAt < $1.firstAt }
        }
        guard !batch.isEmpty else { return }
        loop.queue.async { [self] in
            let command = CatalogCommand.recovery(.recordKeyActivity(batch), at: Clock.wallClockSeconds)
            _ = loop.ask(.change(command), fresh: .fresh()) { [self] reply in
                // After a timeout this may count twice, which is better than losing an export.
                if case .refused = reply { for activity in batch { add(activity) } }
                state.withLock { $0.isSending = false }
            }
        }
    }
}
